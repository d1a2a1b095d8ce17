/**
 * Wire format of the snapshot transfer protocol. The leader sends messages on the `snapshot` stream, and the
 * receiving member replies on the `snapshotAck` stream.
 *
 *   frame     = u8 version (1) | u8 kind | text transferId | the fields of the kind
 *   begin     = varint groupId | varint from | varint to | varint term | meta (encoded as in the engine)
 *   chunk     = varint sequence, starting at 1 | u32 CRC32C of the bytes | bytes (part of the row stream)
 *   end       = varint sequence of the last chunk | varint rows | u32 CRC32C of all chunks, concatenated
 *   cancel    = no fields; the sender has aborted the transfer
 *   written   = varint sequence; all chunks up to it are on disk (0 requests the first chunk)
 *   busy      = no fields; the receiver has too many incoming snapshots
 *   rejected  = text reason; the receiver has aborted the transfer
 *   installed = no fields; the transfer has succeeded
 *
 * See `slot/state/record-codec.ts` for the meta encoding and `slot/snapshot/row-stream.ts` for the row
 * stream.
 *
 * A transfer id is never reused, even after a node restart, because an acknowledgment may arrive on a later
 * connection than the message that it refers to. Malformed input throws only `FormatError`.
 */
import { crc32c } from '@node-rs/crc32';
import type { MemberId } from '../../raft/message.js';
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';
import { decodeMeta, encodeMeta, type StateMeta } from '../state/record-codec.js';

export interface SnapshotBegin {
  readonly kind: 'begin';
  readonly transferId: string;
  readonly groupId: number;
  readonly from: MemberId;
  readonly to: MemberId;
  readonly term: number;
  /** Describes the state being sent. Its index, term and configuration form the Raft snapshot metadata. */
  readonly meta: StateMeta;
}

export interface SnapshotChunk {
  readonly kind: 'chunk';
  readonly transferId: string;
  readonly sequence: number;
  readonly bytes: Buffer;
}

export interface SnapshotEnd {
  readonly kind: 'end';
  readonly transferId: string;
  readonly sequence: number;
  readonly rows: number;
  readonly checksum: number;
}

export type SnapshotMessage =
  | SnapshotBegin
  | SnapshotChunk
  | SnapshotEnd
  | { readonly kind: 'cancel'; readonly transferId: string };

export type SnapshotAck =
  | { readonly kind: 'written'; readonly transferId: string; readonly sequence: number }
  | { readonly kind: 'busy'; readonly transferId: string }
  | { readonly kind: 'rejected'; readonly transferId: string; readonly reason: string }
  | { readonly kind: 'installed'; readonly transferId: string };

/** Larger chunks are rejected, because they would delay other traffic on the same connection. */
export const SNAPSHOT_CHUNK_BYTES_MAX = 256 * 1024;
const VERSION = 1;
const TRANSFER_ID_BYTES_MAX = 64;
const REASON_BYTES_MAX = 1024;

/** The index of each kind is its wire code, so these lists are append-only. */
const MESSAGE_KINDS: readonly SnapshotMessage['kind'][] = ['begin', 'chunk', 'end', 'cancel'];
const ACK_KINDS: readonly SnapshotAck['kind'][] = ['written', 'rejected', 'installed', 'busy'];

export function encodeSnapshotMessage(message: SnapshotMessage): Buffer {
  const out = new ByteWriter(128 + (message.kind === 'chunk' ? message.bytes.length : 0));
  out.u8(VERSION).u8(MESSAGE_KINDS.indexOf(message.kind)).text(message.transferId);
  switch (message.kind) {
    case 'begin':
      out.varint(message.groupId).varint(message.from).varint(message.to).varint(message.term);
      out.raw(encodeMeta(message.meta));
      break;
    case 'chunk':
      out.varint(message.sequence).u32(crc32c(message.bytes)).raw(message.bytes);
      break;
    case 'end':
      out.varint(message.sequence).varint(message.rows).u32(message.checksum);
      break;
    case 'cancel':
  }
  return out.finish();
}

/** Decodes a message. The bytes of a chunk alias the input. */
export function decodeSnapshotMessage(bytes: Buffer): SnapshotMessage {
  const { input, kind, transferId } = decodeHeader(bytes, MESSAGE_KINDS);
  switch (kind) {
    case 'begin': {
      const [groupId, from, to, term] = [input.varint(), input.varint(), input.varint(), input.varint()];
      return { kind, transferId, groupId, from, to, term, meta: decodeMeta(input.raw(input.remaining)) };
    }
    case 'chunk': {
      const sequence = input.varint();
      const checksum = input.u32();
      const content = input.raw(input.remaining);
      if (content.length > SNAPSHOT_CHUNK_BYTES_MAX)
        throw new FormatError(`snapshot chunk is too large (${content.length} bytes)`);
      if (crc32c(content) !== checksum)
        throw new FormatError(`checksum mismatch in snapshot chunk ${sequence}`);
      return { kind, transferId, sequence, bytes: content };
    }
    case 'end': {
      const [sequence, rows, checksum] = [input.varint(), input.varint(), input.u32()];
      input.end();
      return { kind, transferId, sequence, rows, checksum };
    }
    case 'cancel':
      input.end();
      return { kind, transferId };
  }
}

export function encodeSnapshotAck(ack: SnapshotAck): Buffer {
  const out = new ByteWriter(64);
  out.u8(VERSION).u8(ACK_KINDS.indexOf(ack.kind)).text(ack.transferId);
  if (ack.kind === 'written') out.varint(ack.sequence);
  if (ack.kind === 'rejected') out.text(ack.reason.slice(0, REASON_BYTES_MAX / 4));
  return out.finish();
}

export function decodeSnapshotAck(bytes: Buffer): SnapshotAck {
  const { input, kind, transferId } = decodeHeader(bytes, ACK_KINDS);
  const ack = readAck(input, kind, transferId);
  input.end();
  return ack;
}

function readAck(input: ByteReader, kind: SnapshotAck['kind'], transferId: string): SnapshotAck {
  switch (kind) {
    case 'written':
      return { kind, transferId, sequence: input.varint() };
    case 'rejected': {
      const reason = input.text();
      if (reason.length > REASON_BYTES_MAX)
        throw new FormatError(`snapshot rejection reason is too long (${reason.length} characters)`);
      return { kind, transferId, reason };
    }
    case 'installed':
    case 'busy':
      return { kind, transferId };
  }
}

function decodeHeader<Kind>(
  bytes: Buffer,
  kinds: readonly Kind[],
): { readonly input: ByteReader; readonly kind: Kind; readonly transferId: string } {
  const input = new ByteReader(bytes);
  const version = input.u8();
  if (version !== VERSION)
    throw new FormatError(`unsupported snapshot protocol version ${version}; expected ${VERSION}`);
  const code = input.u8();
  const kind = kinds[code];
  if (kind === undefined) throw new FormatError(`unknown snapshot message kind ${code}`);
  const transferId = input.text();
  if (transferId.length > TRANSFER_ID_BYTES_MAX) throw new FormatError('snapshot transfer id is too long');
  return { input, kind, transferId };
}
