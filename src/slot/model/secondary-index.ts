/**
 * The interface between a slot (a shard) and the code that defines its secondary indexes (`search/`). The slot
 * stores the index entries, called *postings*, and one internal record that describes the indexes. It does not
 * interpret either. A slot without that record does no indexing work at all.
 *
 * A posting links a *term* to a key. It is a row of the slot, and is checkpointed together with that key:
 *
 *   u32 stateId | u16 0x8800 | term | key | u16 length of the term
 *
 * In memory, a posting's *row* is the part after the area. Rows, terms, keys and values are latin1 strings.
 */
import type { Env } from '../../runtime/env.js';
import type { Reservation } from '../../runtime/memory/account.js';
import { fromLatin1 } from '../../util/bytes.js';
import type { View } from './txn.js';

/** The name of the internal record. */
export const INDEX_RECORD = 'search';
export const POSTING_AREA = 0x8800;
const ROW_OFFSET = 6;

export function postingRow(term: string, name: string): string {
  return term + name + String.fromCharCode(term.length >>> 8, term.length & 0xff);
}

export function termLengthOf(row: string): number {
  return (row.charCodeAt(row.length - 2) << 8) | row.charCodeAt(row.length - 1);
}

export function keyNameOf(row: string): string {
  return row.slice(termLengthOf(row), -2);
}

export function postingKey(stateId: number, row: string): Buffer {
  const out = Buffer.allocUnsafe(ROW_OFFSET + row.length);
  out.writeUInt32BE(stateId, 0);
  out.writeUInt16BE(POSTING_AREA, 4);
  out.write(row, ROW_OFFSET, 'latin1');
  return out;
}

export function postingRange(stateId: number): { readonly from: Buffer; readonly to: Buffer } {
  const to = postingKey(stateId, '');
  to.writeUInt16BE(POSTING_AREA + 1, 4);
  return { from: postingKey(stateId, ''), to };
}

export function parsePostingKey(engineKey: Buffer): string {
  return engineKey.toString('latin1', ROW_OFFSET);
}

export function userKeyOfPosting(engineKey: Buffer): Buffer {
  return fromLatin1(keyNameOf(parsePostingKey(engineKey)));
}

export type Posting = readonly [row: string, value: string];

/** An undefined value means that the posting does not exist. */
export interface PostingChange {
  readonly row: string;
  readonly before: string | undefined;
  readonly after: string | undefined;
  /** True if the previous value is unknown, as during a backfill. `before` is then undefined. */
  readonly isRewrite?: boolean;
}

/** The changes to the postings of one key. */
export interface KeyUpdate {
  readonly name: string;
  readonly changes: readonly PostingChange[];
}

export interface IndexCommandResult<R> {
  readonly reply: R;
  readonly record?: Buffer;
  readonly updates?: readonly KeyUpdate[];
}

/**
 * Computes postings. All methods are deterministic. The views include expired data that has not been removed yet,
 * because its postings still exist. Methods that take a view may throw `PageFault`.
 */
export interface Indexer<R> {
  /** Returns undefined if no index covers the key. A view may be undefined if the key is not a document in it. */
  onWrite(
    record: Buffer,
    name: string,
    before: View | undefined,
    after: View | undefined,
  ): KeyUpdate | undefined;
  /** Returns the record of a slot whose keys and postings have all been removed. */
  onFlush(record: Buffer): Buffer;
  /** Returns the record of a slot whose indexes are dropped, and whose postings have yet to be removed. */
  onDropAll(record: Buffer): Buffer;
  /** Returns the record of the slot that results from a merge. */
  onMerge(target: Buffer | undefined, source: Buffer | undefined): Buffer | undefined;
  /** Applies a logged `index` command. */
  apply(view: View, message: Buffer, ownsKey: (name: string) => boolean): IndexCommandResult<R>;
}

/** An in-memory structure that a leader derives from postings, such as statistics. */
export interface DerivedIndex {
  /** Called immediately before the change is applied. */
  onChange(change: PostingChange): void;
}

/** A batch of postings in row order. `next` is the row at which the next batch starts, if there may be more. */
export interface PostingBatch {
  readonly postings: readonly Posting[];
  readonly next: string | undefined;
}

/** Reads the current postings of one slot. Its methods reject with `StateReplaced` after a split, merge or flush. */
export interface PostingReader {
  /** Reads about `count` postings in [from, to). `onBatch` runs synchronously on the current state. */
  sweep(from: string, to: string, count: number, onBatch: (batch: PostingBatch) => void): Promise<void>;
  getMany(rows: readonly string[]): Promise<readonly (string | undefined)[]>;
  /** Reads the value that a row has at the time of the call. Resolves to undefined if a checkpoint interferes. */
  getCurrent(row: string): Promise<{ readonly value: string | undefined } | undefined>;
  /** Structures that are told about every change. They are discarded with the state, or when leadership ends. */
  readonly derived: Map<string, DerivedIndex>;
  readonly env: Pick<Env, 'jobs' | 'memory' | 'monotonicMs'>;
  /** Resolves when the promise does, or after the delay. */
  waitAtMost(promise: Promise<void>, delayMs: number): Promise<void>;
  /** Lets other clients run if the event loop's time slice is used up. */
  yieldIfDue(): Promise<void> | undefined;
}

/** The access that a query has to its slot. Writes continue while the query runs. */
export interface IndexReader extends PostingReader {
  /** The indexed keys that were written since the query started. The query removes those that it has read again. */
  readonly changedKeys: Set<string>;
  /** Background work counts as a write only if it changes rows with this prefix. */
  rowPrefix: string;
  /** The query's memory, which is released when it ends. */
  readonly reservation: Reservation;
  /** Calls `read` on the current state, and again after each page fault. */
  withView<Result>(read: (view: View) => Result): Promise<Result>;
}

/** A read that takes many steps. It resolves to the reply. */
export type IndexTask = (reader: IndexReader) => Promise<unknown>;

export class StateReplaced extends Error {
  override readonly name = 'StateReplaced';
}
