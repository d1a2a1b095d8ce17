/**
 * The metadata slot: the Raft-replicated shard in which the built-in placement manager (PM) stores its
 * metadata, so that the cluster needs no external etcd. Like etcd, it holds key-value records with revisions,
 * and changes them with compare-and-write transactions.
 *
 * This file defines those transactions, which are internal commands in the slot's log
 * (`slot/model/internal-commands.ts`), the encoding of records as rows (named entries in the slot's state),
 * and the interface through which the store (`pm/stores/slot.ts`) accesses the local replica.
 *
 * - A transaction returns the new revision, or `COMPARE_FAILED` if a comparison failed and nothing was
 *   written.
 * - A record is stored in the row `metadata/<key>`, as a varint revision followed by the value.
 * - The current revision is stored in the row `metadata`, as a varint.
 *
 * These rows are always in memory, are part of every checkpoint and snapshot, and are invisible to clients.
 */
import { ByteReader, ByteWriter, toLatin1 } from '../util/bytes.js';

export const COMPARE_FAILED = -1;

export interface MetadataCompare {
  readonly key: string;
  readonly revision: number;
}

export type MetadataWrite =
  | { readonly kind: 'put'; readonly key: string; readonly value: string }
  | { readonly kind: 'delete'; readonly key: string };

export interface MetadataTxn {
  /**
   * A lower bound for the transaction's revision. It is at least PM's wall clock time in milliseconds (see
   * `pm/stores/slot.ts`).
   */
  readonly atMs: number;
  readonly compares: readonly MetadataCompare[];
  readonly writes: readonly MetadataWrite[];
}

export interface MetadataRow {
  readonly revision: number;
  readonly value: string;
}

export const REVISION_ROW = 'metadata';
export const RECORD_ROW_PREFIX = 'metadata/';

/**
 * Returns the name of the row that stores a record. Row names are Latin-1 strings, with one character per
 * byte.
 */
export function recordKeyToRowName(key: string): string {
  return RECORD_ROW_PREFIX + toLatin1(Buffer.from(key));
}

export function rowNameToRecordKey(name: string): string {
  return Buffer.from(name.slice(RECORD_ROW_PREFIX.length), 'latin1').toString();
}

export function encodeRow({ revision, value }: MetadataRow): Buffer {
  return Buffer.concat([encodeRevision(revision), Buffer.from(value)]);
}

export function decodeRow(bytes: Buffer): MetadataRow {
  const input = new ByteReader(bytes);
  const revision = input.varint();
  return { revision, value: bytes.subarray(bytes.length - input.remaining).toString() };
}

export function encodeRevision(revision: number): Buffer {
  return new ByteWriter(8).varint(revision).finish();
}

/** Decodes the revision from a record's row or from the revision row. Returns 0 if the row does not exist. */
export function decodeRevision(row: Buffer | undefined): number {
  return row === undefined ? 0 : new ByteReader(row).varint();
}

export type MetadataTxnOutcome =
  | { readonly kind: 'done'; readonly revision: number }
  /**
   * The transaction was not applied and never will be. If `isPermanent` is true, retrying will not help, even
   * at the next leader.
   */
  | { readonly kind: 'rejected'; readonly reason: string; readonly isPermanent: boolean }
  | { readonly kind: 'unknown' };

/** The interface through which a built-in PM accesses the metadata slot on its own node. */
export interface MetadataSlot {
  /**
   * The slot's Raft group id, which changes when lost metadata is recovered. Undefined if the cluster has no
   * metadata slot.
   */
  readonly groupId: number | undefined;
  /**
   * The term in which this node leads the slot, once it has applied all entries from earlier terms. 0
   * otherwise.
   */
  readonly leaderTerm: number;
  /** The `host:port` of the PM on the slot's leader, if the leader is known. */
  readonly leaderAddress: string | undefined;
  /** Returns the rows of the local replica, or undefined if this node has no replica. */
  rows(): MetadataRows | undefined;
  /** Proposes a transaction. This succeeds only if this node is the leader. */
  propose(txn: MetadataTxn): Promise<MetadataTxnOutcome>;
  /** Resolves with true once the local replica has applied every entry that was committed before the call. */
  catchUp(): Promise<boolean>;
  /**
   * Called when the rows, the local replica or the leader may have changed. There is at most one listener.
   */
  onChange: (() => void) | undefined;
}

export interface MetadataRows {
  get(name: string): Buffer | undefined;
  namesWithPrefix(prefix: string): Iterable<string>;
}
