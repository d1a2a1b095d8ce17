/**
 * The wire encoding of Raft messages, for the `control`, `sync` and `ack` streams between nodes.
 *
 * - A frame is a `u8` version, followed by messages until the end.
 * - A message is `varint groupId | u8 head | varint from | varint to | varint term`, followed by the fields
 *   of its kind.
 * - `head` is the kind's code times 2, plus a flag for the kinds that have one (`granted`, `rejected`,
 *   `transfer`, `quiesce` or `quiesced`).
 * - An append has `varint previousIndex | varint previousTerm | varint commit`, followed by a length-prefixed
 *   run of entries. The run uses the binlog's encoding, and is empty if there are no entries.
 *
 * The codec for runs is injected, so that the disk and wire formats cannot diverge and this layer does not
 * depend on storage.
 *
 * Malformed input throws only `FormatError`. Semantic validation, such as the order of terms and indexes, is
 * left to Raft.
 */

import { tagOf } from '../../cluster/peer-messages.js';
import type { Entry, Message } from '../../raft/message.js';
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';
import { bool, list, struct, varint } from '../../util/layout.js';

export interface GroupMessage {
  readonly groupId: number;
  readonly message: Message;
}

/** The binlog's encoding of a run of consecutive entries (`storage/binlog/entry-codec.ts`). */
export interface EntriesCodec {
  /** Returns the number of bytes that `writeEntries` writes. */
  encodedEntriesBytes(entries: readonly Entry[]): number;
  writeEntries(out: ByteWriter, entries: readonly Entry[]): void;
  /** Decodes a run, and throws `FormatError` if it is malformed. The entries' data may alias `run`. */
  decodeEntries(run: Buffer): Entry[];
}

export interface RaftCodec {
  encodeFrames(frames: readonly GroupMessage[]): Buffer;
  /** The entries alias `bytes`. Raft copies those that it keeps (`raft/entry-allocator.ts`). */
  decodeFrames(bytes: Buffer): GroupMessage[];
}

const CODEC_VERSION = tagOf('raft');

/** The position in this list is the kind's wire code. Only append to it; never reorder or reuse codes. */
const KINDS = [
  'preVote',
  'vote',
  'preVoteReply',
  'voteReply',
  'append',
  'appendReply',
  'heartbeat',
  'heartbeatReply',
  'snapshot',
  'timeoutNow',
  'readIndex',
  'readIndexReply',
  'wake',
] as const satisfies readonly Message['kind'][];

const CODE_BY_KIND: ReadonlyMap<Message['kind'], number> = new Map(KINDS.map((kind, code) => [kind, code]));

const MEMBERS = list(varint);
const SNAPSHOT_METADATA = struct({
  index: varint,
  term: varint,
  configuration: struct({
    autoLeave: bool,
    voters: MEMBERS,
    votersOutgoing: MEMBERS,
    learners: MEMBERS,
    learnersNext: MEMBERS,
  }),
});

export function createRaftCodec(entriesCodec: EntriesCodec): RaftCodec {
  return {
    encodeFrames: (frames) => {
      const writer = new ByteWriter(estimateEncodedBytes(frames));
      writer.u8(CODEC_VERSION);
      for (const { groupId, message } of frames) writeMessage(writer, groupId, message, entriesCodec);
      return writer.finish();
    },
    decodeFrames: (bytes) => {
      const reader = new ByteReader(bytes);
      const version = reader.u8();
      if (version !== CODEC_VERSION) throw new FormatError(`unsupported Raft message version ${version}`);
      const frames: GroupMessage[] = [];
      while (reader.remaining > 0) frames.push(readMessage(reader, entriesCodec));
      return frames;
    },
  };
}

function writeMessage(
  writer: ByteWriter,
  groupId: number,
  message: Message,
  entriesCodec: EntriesCodec,
): void {
  const code = CODE_BY_KIND.get(message.kind)!;
  writer.varint(groupId).u8(code * 2 + (messageFlag(message) ? 1 : 0));
  writer.varint(message.from).varint(message.to).varint(message.term);
  switch (message.kind) {
    case 'preVote':
    case 'vote':
      writer.varint(message.lastIndex).varint(message.lastTerm);
      return;
    case 'append':
      writer.varint(message.previousIndex).varint(message.previousTerm).varint(message.commit);
      writeRun(writer, message.entries, entriesCodec);
      return;
    case 'appendReply':
      writer.varint(message.index).varint(message.hintIndex).varint(message.hintTerm);
      return;
    case 'heartbeat':
      writer.varint(message.commit).varint(message.readRound);
      writeFloat(writer, message.sentAtMs);
      return;
    case 'heartbeatReply':
      writer.varint(message.readRound);
      writeFloat(writer, message.sentAtMs);
      return;
    case 'snapshot':
      SNAPSHOT_METADATA.write(writer, message.metadata);
      return;
    case 'readIndex':
      writer.varint(message.context);
      return;
    case 'readIndexReply':
      writer.varint(message.context).varint(message.index);
      return;
    default:
  }
}

function writeRun(writer: ByteWriter, entries: readonly Entry[], entriesCodec: EntriesCodec): void {
  if (entries.length === 0) writer.varint(0);
  else entriesCodec.writeEntries(writer.varint(entriesCodec.encodedEntriesBytes(entries)), entries);
}

function messageFlag(message: Message): boolean {
  switch (message.kind) {
    case 'preVote':
    case 'vote':
      return message.transfer;
    case 'preVoteReply':
    case 'voteReply':
      return message.granted;
    case 'appendReply':
    case 'readIndexReply':
      return message.rejected;
    case 'heartbeat':
      return message.quiesce;
    case 'heartbeatReply':
      return message.quiesced;
    default:
      return false;
  }
}

function readMessage(reader: ByteReader, entriesCodec: EntriesCodec): GroupMessage {
  const groupId = reader.varint();
  const head = reader.u8();
  const kind = KINDS[head >> 1];
  if (kind === undefined) throw new FormatError(`unknown Raft message kind ${head >> 1}`);
  const envelope = { from: reader.varint(), to: reader.varint(), term: reader.varint() };
  return { groupId, message: readBody(reader, kind, (head & 1) === 1, envelope, entriesCodec) };
}

function readBody(
  reader: ByteReader,
  kind: Message['kind'],
  flag: boolean,
  { from, to, term }: Pick<Message, 'from' | 'to' | 'term'>,
  entriesCodec: EntriesCodec,
): Message {
  switch (kind) {
    case 'preVote':
    case 'vote':
      return { kind, from, to, term, lastIndex: reader.varint(), lastTerm: reader.varint(), transfer: flag };
    case 'preVoteReply':
    case 'voteReply':
      return { kind, from, to, term, granted: flag };
    case 'append': {
      const [previousIndex, previousTerm, commit] = [reader.varint(), reader.varint(), reader.varint()];
      const run = reader.bytes();
      const entries = run.length === 0 ? [] : entriesCodec.decodeEntries(run);
      return { kind, from, to, term, previousIndex, previousTerm, commit, entries };
    }
    case 'appendReply': {
      const index = reader.varint();
      const [hintIndex, hintTerm] = [reader.varint(), reader.varint()];
      return { kind, from, to, term, index, rejected: flag, hintIndex, hintTerm };
    }
    case 'heartbeat': {
      const [commit, readRound] = [reader.varint(), reader.varint()];
      return { kind, from, to, term, commit, readRound, sentAtMs: readFloat(reader), quiesce: flag };
    }
    case 'heartbeatReply':
      return {
        kind,
        from,
        to,
        term,
        readRound: reader.varint(),
        sentAtMs: readFloat(reader),
        quiesced: flag,
      };
    case 'snapshot':
      return { kind, from, to, term, metadata: SNAPSHOT_METADATA.read(reader) };
    case 'timeoutNow':
    case 'wake':
      return { kind, from, to, term };
    case 'readIndex':
      return { kind, from, to, term, context: reader.varint() };
    case 'readIndexReply':
      return { kind, from, to, term, context: reader.varint(), index: reader.varint(), rejected: flag };
  }
}

const FLOAT_BYTES = Buffer.alloc(8);

/** Writes all 64 bits, because timestamps are fractional and must be echoed back unchanged. */
function writeFloat(writer: ByteWriter, value: number): void {
  FLOAT_BYTES.writeDoubleBE(value, 0);
  writer.raw(FLOAT_BYTES);
}

function readFloat(reader: ByteReader): number {
  const value = reader.raw(8).readDoubleBE(0);
  if (!Number.isFinite(value)) throw new FormatError(`invalid timestamp ${value}`);
  return value;
}

/** Estimates the encoded size, so that the writer does not have to grow its buffer. */
function estimateEncodedBytes(frames: readonly GroupMessage[]): number {
  let bytes = 1 + frames.length * 64;
  for (const { message } of frames) {
    if (message.kind !== 'append') continue;
    for (const entry of message.entries) bytes += entry.data.length + 16;
  }
  return bytes;
}
