/**
 * The kinds of row that the write buffer holds. A buffered row is plain data in the form that commands use, and is
 * encoded only when it is needed (docs/internals/key-layout.md).
 */
import { fromLatin1 } from '../../../util/bytes.js';
import type { Order } from '../../../util/sorted-set.js';
import { borrowKey, expiryKey, internalKey, recordKey } from '../../model/key-encoding.js';
import { pageKey, reclaimKey } from '../../model/page-keys.js';
import { postingKey } from '../../model/secondary-index.js';
import type { Generation } from '../../model/value-body.js';
import { encodePage } from '../../tree/page.js';
import type { PageNumber, TreePage } from '../../tree/tree.js';
import { type CachedRecord, cachedBytes, hashesOfRecord, hashPositionOf } from '../pool/cached-record.js';
import { encodeRecord } from '../record-codec.js';

/** Rows must sort like their engine keys. */
export interface RowKind<Row> extends Order<Row> {
  key(stateId: number, row: Row): Buffer;
  isDeleted(row: Row): boolean;
  /** Encodes the value of a row that is not deleted. */
  value(row: Row): Buffer;
  /** The memory that the row takes. */
  bytes(row: Row): number;
}

/** The changes to the rows of one kind. See `SortedSet` for the methods. A copy serves only for `seek`. */
export interface RowTable<Row> extends Iterable<Row> {
  readonly kind: RowKind<Row>;
  readonly size: number;
  readonly bytes: number;
  seek(isBefore: (row: Row) => boolean, isBackwards?: boolean): Iterable<Row>;
  copyFrom(other: Iterable<Row>): void;
}

/** An undefined value is a deletion. */
export interface NamedRow<Value> {
  readonly name: string;
  readonly value: Value | undefined;
}

export interface ExpiryRow {
  readonly expireAtMs: number;
  readonly name: string;
  readonly isDeleted?: boolean;
}

export interface PageRow {
  readonly generation: Generation;
  readonly page: PageNumber;
  /** Undefined if the page was freed. */
  content: TreePage | undefined;
  bytes: number;
  /** True if the page did not exist at the previous freeze, so that nothing in the engine refers to it. */
  isNew: boolean;
}

const EMPTY = Buffer.alloc(0);
/** The memory that a row takes in addition to its name and value. */
export const ROW_OVERHEAD_BYTES = 96;
const MAP_ENTRY_BYTES = 40;

export const RECORDS: RowKind<CachedRecord> = {
  rank: hashPositionOf,
  compare: compareNames,
  key: (stateId, cached) => recordKey(stateId, hashesOfRecord(cached), borrowKey(cached.name)),
  isDeleted: ({ record }) => record === undefined,
  value: ({ record }) => encodeRecord(record!),
  bytes: cachedBytes,
};

export const PAGES: RowKind<PageRow> = {
  rank: ({ generation: { originPosition } }) => (typeof originPosition === 'number' ? originPosition : 0),
  compare: (a, b) => compareGenerations(a.generation, b.generation) || a.page - b.page,
  key: (stateId, { generation, page }) => pageKey(stateId, generation, page),
  isDeleted: ({ content }) => content === undefined,
  value: ({ content }) => encodePage(content!),
  bytes: ({ bytes }) => bytes,
};

export const EXPIRIES: RowKind<ExpiryRow> = {
  rank: ({ expireAtMs }) => expireAtMs,
  compare: compareNames,
  key: (stateId, { expireAtMs, name }) => expiryKey(stateId, expireAtMs, borrowKey(name)),
  isDeleted: ({ isDeleted }) => isDeleted === true,
  value: () => EMPTY,
  bytes: () => MAP_ENTRY_BYTES,
};

/** A reclaim row schedules the pages of a generation for garbage collection (`slot/checkpoint/page-gc.ts`). */
export const RECLAIMS: RowKind<Generation> = {
  rank: ({ index }) => index,
  compare: (a, b) => a.ordinal - b.ordinal || compareGenerations(a, b),
  key: reclaimKey,
  isDeleted: () => false,
  value: () => EMPTY,
  bytes: () => ROW_OVERHEAD_BYTES,
};

/** The blocks of segments are buffers, and the entries of feature level 7 are strings. */
export const POSTINGS = namedRows(postingKey, (value: string | Buffer) =>
  typeof value === 'string' ? fromLatin1(value) : value,
);
export const INTERNAL = namedRows(internalKey, (value: Buffer) => value);

function namedRows<Value extends string | Buffer>(
  encodeKey: (stateId: number, name: string) => Buffer,
  encodeValue: (value: Value) => Buffer,
): RowKind<NamedRow<Value>> {
  return {
    rank: () => 0,
    compare: compareNames,
    key: (stateId, { name }) => encodeKey(stateId, name),
    isDeleted: ({ value }) => value === undefined,
    value: ({ value }) => encodeValue(value!),
    bytes: ({ name, value }) => ROW_OVERHEAD_BYTES + name.length + (value?.length ?? 0),
  };
}

function compareNames(a: { readonly name: string }, b: { readonly name: string }): number {
  return a.name < b.name ? -1 : Number(a.name !== b.name);
}

export function compareGenerations(a: Generation, b: Generation): number {
  if (a.originPosition !== b.originPosition) return a.originPosition < b.originPosition ? -1 : 1;
  return a.index - b.index || a.ordinal - b.ordinal;
}
