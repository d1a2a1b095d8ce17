/**
 * Write ids and receipts, on which exactly-once forwarding is built (docs/internals/failover.md).
 *
 * A node gives an id to each client write that it forwards to a leader. The log entry that executes the write
 * contains a *receipt* with that id, so every replica that applies the entry can report the write's reply if
 * the leader fails to deliver it.
 *
 *   receipts = varint count | count x receipt
 *   receipt  = varint (4 x bodyIndex + flags) | if flag 1: varint origin | varint sequence |
 *              varint (sequence - lowWater) | if flag 2: varint count | count x (varint length, bytes)
 *
 * A receipt without flag 1 has the same origin as the previous one.
 */
import { type ByteReader, type ByteWriter, FormatError } from '../../util/bytes.js';
import { decodeArgv, decodeList, encodeArgv } from './list-codec.js';

export interface WriteId {
  /** A random number that identifies the forwarding process. It changes when the node restarts. */
  readonly origin: number;
  /** Increases with every attempt that the origin sends. A retry has a new sequence number. */
  readonly sequence: number;
  /** The origin has completed all of its writes with lower sequence numbers, and will not ask about them. */
  readonly lowWater: number;
}

/** The replies to a write that were computed before its entry was proposed. */
export interface PrecomputedReplies {
  readonly id: WriteId;
  /** Encoded as on the wire between nodes. Empty if the replies are too large to be logged. */
  readonly replies: readonly Buffer[];
}

export interface Receipt {
  readonly id: WriteId;
  /** The request body in the entry that executes the write. */
  readonly bodyIndex: number;
  /** Precomputed replies, or undefined if the write's replies are those of the body. */
  readonly replies: readonly Buffer[] | undefined;
}

const [HAS_ORIGIN, HAS_REPLIES, FLAG_VALUES] = [1, 2, 4] as const;

/** Maximum size of a receipt, excluding its replies. */
export const RECEIPT_BYTES_MAX = 32;

/** Returns an upper bound on the size of a receipt with these replies. */
export function maxReceiptBytes(replies: readonly Buffer[] | undefined): number {
  let bytes = RECEIPT_BYTES_MAX;
  if (replies !== undefined) for (const reply of replies) bytes += reply.length + 5;
  return bytes;
}

export function encodeReceipts(out: ByteWriter, receipts: readonly Receipt[]): void {
  out.varint(receipts.length);
  let previousOrigin = -1;
  for (const { id, bodyIndex, replies } of receipts) {
    const hasOrigin = id.origin !== previousOrigin;
    out.varint(FLAG_VALUES * bodyIndex + (hasOrigin ? HAS_ORIGIN : 0) + (replies ? HAS_REPLIES : 0));
    if (hasOrigin) out.varint(id.origin);
    out.varint(id.sequence).varint(id.sequence - id.lowWater);
    if (replies !== undefined) encodeArgv(out, replies);
    previousOrigin = id.origin;
  }
}

/** Decodes the receipts of an entry that has `bodyCount` request bodies. Throws `FormatError`. */
export function decodeReceipts(input: ByteReader, bodyCount: number): readonly Receipt[] {
  let origin = -1;
  return decodeList(input, () => {
    const header = input.varint();
    const bodyIndex = Math.floor(header / FLAG_VALUES);
    if (header & HAS_ORIGIN) origin = input.varint();
    const sequence = input.varint();
    const lowWater = sequence - input.varint();
    if (bodyIndex >= bodyCount || origin < 0 || lowWater < 0)
      throw new FormatError('invalid receipt in a log entry');
    const replies = header & HAS_REPLIES ? decodeArgv(input) : undefined;
    return { id: { origin, sequence, lowWater }, bodyIndex, replies };
  });
}
