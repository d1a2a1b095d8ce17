/**
 * The manager's metadata in a slot: its transactions, which are steps in the slot's log (slot/model/internal-commands.ts), what a record is among the slot's rows,
 * and how the store (pm/stores/slot.ts) reaches the replica on its own node.
 *
 *   a transaction's reply   the revision after it; REFUSED: a compare did not hold, and nothing was done
 *   row of a record         `metadata/` key: varint revision | value
 *   row of the revision     `metadata`: varint
 *
 * The rows are internal records of the slot's state: all in memory, in every checkpoint and snapshot, and seen by no client.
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
  /** The least revision that the transaction gets: the manager's wall clock in milliseconds, or more (pm/stores/slot.ts). */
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

/** Names of rows hold one character a byte. */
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

/** The revision in a record's row, or in the row of the revision; 0: there is no such row. */
export function decodeRevision(row: Buffer | undefined): number {
  return row === undefined ? 0 : new ByteReader(row).varint();
}

export type MetadataTxnOutcome =
  | { readonly kind: 'done'; readonly revision: number }
  /** Nothing happened, and nothing will. `isPermanent`: asking again, here or at the next leader, won't help. */
  | { readonly kind: 'refused'; readonly reason: string; readonly isPermanent: boolean }
  | { readonly kind: 'unknown' };

/** The manager's slot, as the node that carries the manager reaches it. */
export interface MetadataSlot {
  /** The slot's group; it changes when lost metadata is recovered. Undefined if the cluster has no manager's slot. */
  readonly groupId: number | undefined;
  /** The term in which this node leads the slot, once it has applied all entries of earlier terms; else 0. */
  readonly leaderTerm: number;
  /** `host:port` of the manager on the node that leads, as far as is known. */
  readonly leaderAddress: string | undefined;
  /** Rows of the replica here, by name; undefined: there is none. */
  rows(): MetadataRows | undefined;
  /** Proposes a transaction, if this node leads. */
  propose(txn: MetadataTxn): Promise<MetadataTxnOutcome>;
  /** Resolves with true once the local replica has applied all that was committed before the call. */
  catchUp(): Promise<boolean>;
  /** Called when rows, replica or leader may have changed. At most one listener; undefined: none. */
  onChange: (() => void) | undefined;
}

export interface MetadataRows {
  get(name: string): Buffer | undefined;
  namesWithPrefix(prefix: string): Iterable<string>;
}
