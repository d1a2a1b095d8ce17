/**
 * Wire format of the snapshot transfer protocol. The leader sends messages on the `snapshot` stream, and the
 * receiving member replies on the `snapshotAck` stream.
 *
 * A transfer id is never reused, even after a node restart, because an acknowledgment may arrive on a later
 * connection than the message that it refers to. Malformed input throws only `FormatError`.
 */
import { messageCodec } from '../../cluster/peer-messages.js';
import { FormatError } from '../../util/bytes.js';
import {
  convert,
  type Layout,
  rest,
  struct,
  text,
  u32,
  union,
  type ValueOf,
  varint,
} from '../../util/layout.js';
import { decodeMeta, encodeMeta } from '../state/record-codec.js';
import { checksumOfChunk } from './chunk-checksums.js';

/** Larger chunks are rejected, because they would delay other traffic on the same connection. */
export const SNAPSHOT_CHUNK_BYTES_MAX = 256 * 1024;
const TRANSFER_ID_BYTES_MAX = 64;
const REASON_BYTES_MAX = 1024;

function limit<T extends { length: number }>(what: string, max: number, value: T): T {
  if (value.length > max) throw new FormatError(`snapshot ${what} is too long (${value.length} bytes)`);
  return value;
}

const transferId = convert<string, string>(text, String, (id) =>
  limit('transfer id', TRANSFER_ID_BYTES_MAX, id),
);
const reason = convert(
  text,
  (full: string) => full.slice(0, REASON_BYTES_MAX / 4),
  (sent) => limit('rejection reason', REASON_BYTES_MAX, sent),
);
/** Describes the state being sent. Its index, term and configuration form the Raft snapshot metadata. */
const meta = convert(rest, encodeMeta, decodeMeta);

const checkedBytes: Layout<Buffer> = {
  write: (out, bytes) => out.u32(checksumOfChunk(bytes)).raw(bytes),
  read(input) {
    const checksum = input.u32();
    const bytes = limit('chunk', SNAPSHOT_CHUNK_BYTES_MAX, rest.read(input));
    if (checksumOfChunk(bytes) !== checksum) throw new FormatError('checksum mismatch in snapshot chunk');
    return bytes;
  },
};

const MESSAGE = union({
  begin: struct({ transferId, groupId: varint, from: varint, to: varint, term: varint, meta }),
  /** A part of the row stream (`slot/snapshot/row-stream.ts`). The sequence starts at 1. */
  chunk: struct({ transferId, sequence: varint, bytes: checkedBytes }),
  /** Has the sequence of the last chunk, and the CRC32C of all chunks, concatenated. */
  end: struct({ transferId, sequence: varint, rows: varint, checksum: u32 }),
  cancel: struct({ transferId }),
});

const ACK = union({
  /** All chunks up to `sequence` are on disk. 0 requests the first chunk. */
  written: struct({ transferId, sequence: varint }),
  /** The receiver has aborted the transfer. */
  rejected: struct({ transferId, reason }),
  installed: struct({ transferId }),
  /** The receiver has too many incoming snapshots. */
  busy: struct({ transferId }),
});

export type SnapshotMessage = ValueOf<typeof MESSAGE>;
export type SnapshotBegin = SnapshotMessage & { kind: 'begin' };
export type SnapshotAck = ValueOf<typeof ACK>;

export const [encodeSnapshotAck, decodeSnapshotAck] = messageCodec('snapshotAck', ACK);
export const [encodeSnapshotMessage, decodeSnapshotMessage] = messageCodec('snapshot', MESSAGE, {
  capacity: (message) => 128 + (message.kind === 'chunk' ? message.bytes.length : 0),
});
