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
 * depend on storage. A leader sends the same run to every follower, so encoded runs are cached until
 * `clearRunCache`, up to `RUN_CACHE_BYTES_MAX`.
 *
 * Malformed input throws only `FormatError`. Semantic validation, such as the order of terms and indexes, is
 * left to Raft.
 */

import { tagOf } from '../../cluster/peer-messages.js';
import type { Entry, Message } from '../../raft/message.js';
import { ByteReader, ByteWriter, copyIfSmallSlice, FormatError } from '../../util/bytes.js';
import { bool, list, struct, varint } from '../../util/layout.js';

export interface GroupMessage {
  readonly groupId: number;
  readonly message: Message;
}

/** The binlog's encoding of a run of consecutive entries (`storage/binlog/entry-codec.ts`). */
export interface EntriesCodec {
  encodeEntries(entries: readonly Entry[]): Uint8Array;
  /** Decodes a run, and throws `FormatError` if it is malformed. The entries' data may alias `run`. */
  decodeEntries(run: Buffer): Entry[];
}

export interface RaftCodec {
  encodeFrames(frames: readonly GroupMessage[]): Buffer;
  /**
   * Clears the cache of encoded runs. Called once the pending messages to all followers have been encoded, so
   * that no run is retained longer than needed.
   */
  clearRunCache(): void;
  decodeFrames(bytes: Buffer): GroupMessage[];
}

const CODEC_VERSION = tagOf('raft');

/** Size of the cache of encoded runs. It is enough for what one iteration of the Raft scheduler sends. */
const RUN_CACHE_BYTES_MAX = 2 * 1024 * 1024;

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
  const runs = new RunCache(entriesCodec);
  return {
    encodeFrames: (frames) => {
      const writer = new ByteWriter(estimateEncodedBytes(frames));
      writer.u8(CODEC_VERSION);
      for (const { groupId, message } of frames) writeMessage(writer, groupId, message, runs);
      return writer.finish();
    },
    clearRunCache: () => runs.clear(),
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

function writeMessage(writer: ByteWriter, groupId: number, message: Message, runs: RunCache): void {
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
      writer.bytes(runs.encode(message.entries));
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
  envelope: Pick<Message, 'from' | 'to' | 'term'>,
  entriesCodec: EntriesCodec,
): Message {
  switch (kind) {
    case 'preVote':
    case 'vote':
      return { kind, ...envelope, lastIndex: reader.varint(), lastTerm: reader.varint(), transfer: flag };
    case 'preVoteReply':
    case 'voteReply':
      return { kind, ...envelope, granted: flag };
    case 'append':
      return { kind, ...envelope, ...readAppend(reader, entriesCodec) };
    case 'appendReply': {
      const index = reader.varint();
      const [hintIndex, hintTerm] = [reader.varint(), reader.varint()];
      return { kind, ...envelope, index, rejected: flag, hintIndex, hintTerm };
    }
    case 'heartbeat': {
      const [commit, readRound] = [reader.varint(), reader.varint()];
      return { kind, ...envelope, commit, readRound, sentAtMs: readFloat(reader), quiesce: flag };
    }
    case 'heartbeatReply':
      return {
        kind,
        ...envelope,
        readRound: reader.varint(),
        sentAtMs: readFloat(reader),
        quiesced: flag,
      };
    case 'snapshot':
      return { kind, ...envelope, metadata: SNAPSHOT_METADATA.read(reader) };
    case 'timeoutNow':
    case 'wake':
      return { kind, ...envelope };
    case 'readIndex':
      return { kind, ...envelope, context: reader.varint() };
    case 'readIndexReply':
      return { kind, ...envelope, context: reader.varint(), index: reader.varint(), rejected: flag };
  }
}

function readAppend(reader: ByteReader, entriesCodec: EntriesCodec) {
  const previousIndex = reader.varint();
  const previousTerm = reader.varint();
  const commit = reader.varint();
  const run = reader.bytes();
  // Entries alias their run and outlive the message, which carries the runs of many groups.
  const entries = run.length === 0 ? [] : entriesCodec.decodeEntries(copyIfSmallSlice(run));
  return { previousIndex, previousTerm, commit, entries };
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

interface CachedRun {
  readonly count: number;
  readonly last: Entry;
  readonly bytes: Uint8Array;
}

/**
 * Caches encoded runs by the identity of their entries. Entries are immutable, and the log uses the same
 * objects in the messages to all followers, so two runs with the same first entry, last entry and count are
 * equal. A full cache is cleared entirely. Evicting runs one by one would be slow, because finding a `Map`'s
 * first key scans the holes left by deleted keys. A run larger than half of the limit is not cached.
 */
class RunCache {
  private readonly entriesCodec: EntriesCodec;
  /**
   * Replaced rather than cleared, because the backing tables of a long-lived map are in the old generation,
   * and only a full garbage collection frees them.
   */
  private runs = new Map<Entry, CachedRun>();
  private cachedBytes = 0;

  constructor(entriesCodec: EntriesCodec) {
    this.entriesCodec = entriesCodec;
  }

  encode(entries: readonly Entry[]): Uint8Array {
    const first = entries[0];
    if (first === undefined) return NO_BYTES;
    const last = entries[entries.length - 1]!;
    const cached = this.runs.get(first);
    if (cached !== undefined && cached.last === last && cached.count === entries.length) return cached.bytes;
    const bytes = this.entriesCodec.encodeEntries(entries);
    this.store(first, { count: entries.length, last, bytes });
    return bytes;
  }

  clear(): void {
    if (this.cachedBytes === 0) return;
    this.runs = new Map();
    this.cachedBytes = 0;
  }

  private store(first: Entry, run: CachedRun): void {
    if (run.bytes.length * 2 > RUN_CACHE_BYTES_MAX) return;
    if (this.cachedBytes + run.bytes.length > RUN_CACHE_BYTES_MAX) this.clear();
    // If this replaces a run of a different length, that run's bytes stay counted until the cache is cleared.
    this.runs.set(first, run);
    this.cachedBytes += run.bytes.length;
  }
}

const NO_BYTES = Buffer.alloc(0);
