/**
 * The interface between a slot (a shard) and the code that defines its secondary indexes (`search/`). The slot
 * stores their rows, called *postings*, and some internal records that describe them. It does not interpret either. A slot
 * without the main record does no indexing work at all.
 *
 * A posting has a *term*, and a key with which it stays in a split. A term that starts with four zero bytes is a block of a
 * segment, and any other is an index entry of feature level 7:
 *
 *   u32 stateId | u16 0x8800 | term | key | u16 length of the term
 *
 * In memory, a posting's *row* is the part after the area. Rows, terms, keys and values are latin1 strings.
 */

import type { Env } from '../../runtime/env.js';
import type { Reservation } from '../../runtime/memory/account.js';
import { fromLatin1 } from '../../util/bytes.js';
import type { Interval, Position } from './position.js';
import type { ScanPosition, Txn, View } from './txn.js';

/** The name of the main record. The names of the others start with it and a slash. */
export const INDEX_RECORD = 'search';
export const POSTING_AREA = 0x8800;
const ROW_OFFSET = 6;

export function isIndexRecord(name: string): boolean {
  return name === INDEX_RECORD || name.startsWith(`${INDEX_RECORD}/`);
}

export function isIndexBlock(engineKey: Buffer): boolean {
  return (
    engineKey.length > ROW_OFFSET + 4 &&
    engineKey.readUInt16BE(4) === POSTING_AREA &&
    engineKey.readUInt32BE(ROW_OFFSET) === 0
  );
}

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

export type IndexRecords = Pick<Txn, 'internal' | 'internalNames' | 'putInternal'>;

/** Lets the indexer work on records that are not those of a running slot. */
export function recordsIn(values: Map<string, Buffer>): IndexRecords {
  return {
    internal: (name) => values.get(name),
    internalNames: (prefix) => [...values.keys()].filter((name) => name.startsWith(prefix)).sort(),
    putInternal: (name, value) => void (value === undefined ? values.delete(name) : values.set(name, value)),
  };
}

/** A slot that is applying an entry. Changes take effect at once, so none may precede a page fault. */
export interface IndexedState extends IndexRecords, Pick<PostingReader, 'derived'> {
  /** The state before the current command. It may be undefined if the key was not a document. At time 0, nothing has expired. */
  viewBeforeWrite(name: string, nowMs: number): View | undefined;
  /** The size of a written key before the current command. */
  sizeOf(name: string): number;
  ownsKey(name: string): boolean;
  putRow(row: string, value: Buffer | undefined): void;
  /** Like `putRow`, and also tells the derived structures and the running queries. */
  updatePostings(update: KeyUpdate, isBackground?: boolean): void;
}

/**
 * The changes that these methods make to records and rows are deterministic. The views include expired data that has not
 * been removed yet, because it is still indexed. Methods that take a view may throw `PageFault`.
 */
export interface Indexer<R> {
  /** Adds to `effects` what must be done once the write can no longer be restarted. */
  onWrite(slot: IndexedState, name: string, after: View | undefined, effects: (() => void)[]): void;
  /** All keys and postings have been removed. */
  onFlush(records: IndexRecords): void;
  /** The indexes are dropped, and their postings have yet to be removed. */
  onDropAll(records: IndexRecords): void;
  /** Turns a copy of a slot's records into those of one half. */
  onSplit(records: IndexRecords, half: Interval): void;
  /** Turns a copy of the target's records into those of the merged slot. It may also change those of the source. */
  onMerge(target: IndexRecords, source: IndexRecords): void;
  /** Applies a logged `index` command. */
  apply(slot: IndexedState, view: View, message: Buffer, featureLevel: number): R;
}

/** A structure that only the leader has, such as the writer of an index. */
export interface DerivedIndex {
  /** Called immediately before `updatePostings` applies the change. */
  onChange?(change: PostingChange): void;
  close?(): void;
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

/** Only tests change these. */
export interface IndexSettings {
  readonly blockBytes: number;
  /** The changed documents of an index are committed once they have this size, or after the delay. */
  readonly batchBytes: number;
  readonly commitDelayMs: number;
  /** A run with fewer vectors is searched exactly. */
  readonly clusteredVectorsMin: number;
}

export interface KeyListing {
  readonly keys: readonly { readonly name: string; readonly bytes: number }[];
  /** Undefined at the end of the slot. */
  readonly next: ScanPosition | undefined;
}

/** The slot as the leader's index writers see it. */
export interface IndexHost extends PostingReader {
  readonly env: Env;
  /** For reading only. */
  readonly records: IndexRecords;
  readonly settings: IndexSettings | undefined;
  readonly entryBytesTarget: number;
  readonly requestTimeoutMs: number;
  /** Names the slot in the list of jobs. */
  readonly subject: string;
  readonly tableId: number;
  readonly keyCount: number;
  readonly isDiskLow: boolean;
  readonly positionOf: (name: string) => Position;
  /** Reports corruption and a `RangeError`, ignores `StateReplaced`, and treats any other error as fatal. */
  readonly onFailed: (error: unknown) => void;
  /** Throws `StateReplaced` if `derived` has been discarded. */
  checkState(): void;
  hasExpiredData(nowMs: number): boolean;
  /** Reads a row that exists and does not change. */
  read(row: string): Promise<Buffer>;
  /** Reads rows that may be needed soon. Any that are not in the engine, or cannot be read, are undefined. */
  readAhead?(rows: readonly string[]): Promise<readonly (Buffer | undefined)[]>;
  /** Like `read`. Returns undefined if that might block the event loop. */
  readNow(row: string): Buffer | undefined;
  /** Calls `read` on the current state, and again after each page fault. `names` are keys that it is going to read. */
  withViewAt<Result>(nowMs: number, read: (view: View) => Result, names?: readonly string[]): Promise<Result>;
  /** Lists about `count` keys. Resolves to undefined if it must be called again. */
  listKeys(from: ScanPosition | undefined, count: number): Promise<KeyListing | undefined>;
  /** Logs an `index` command ahead of the clients' writes, which may be slowed down for its sake. Returns false to be called again later. */
  propose(message: Buffer): boolean;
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

export interface TaskReader extends IndexReader {
  readonly host: IndexHost;
  /** The slot time at which the read takes effect. */
  readonly nowMs: number;
}

/** A read that takes many steps. It resolves to the reply. */
export type IndexTask = (reader: TaskReader) => Promise<unknown>;

export class StateReplaced extends Error {
  override readonly name = 'StateReplaced';
}
