/**
 * A table's *catalog* lists its indexes and aliases. Every slot stores a copy, together with the progress of its
 * own background work, in one internal record. The copy of the table's first slot is authoritative
 * (`search/coordinator.ts`).
 */

import type { ScanPosition } from '../../slot/model/txn.js';
import { copyIfSmallSlice, fromLatin1, toLatin1 } from '../../util/bytes.js';
import { type IndexDefinition, scannedFieldCount, type WordLists } from './definition.js';

export interface Catalog {
  readonly version: number;
  /** From feature level 8, a random number for each change, because the version of a lost change is used again. */
  readonly nonce?: number;
  readonly nextId: number;
  readonly indexes: readonly IndexDefinition[];
  readonly aliases: readonly (readonly [alias: string, indexId: number])[];
  /** The dictionaries of FT.SPELLCHECK. */
  readonly dictionaries?: WordLists;
}

export interface IndexRecord {
  readonly catalog: Catalog;
  /** Changes with every change to the record, so that a background step cannot be applied to the wrong state. */
  readonly revision: number;
  /** The indexes of feature level 7 that may lack postings for the keys at or after `from`. An absent `from` is the first key. */
  readonly backfill?: {
    readonly ids: readonly number[];
    readonly from?: ScanPosition;
    readonly done: number;
  };
  /** The ids of dropped indexes whose postings have yet to be deleted. */
  readonly garbage: readonly number[];
}

const EMPTY_RECORD: IndexRecord = {
  catalog: { version: 0, nextId: 1, indexes: [], aliases: [] },
  revision: 0,
  garbage: [],
};

const decoded = new WeakMap<Buffer, unknown>();

/** Returns the same object for the same buffer. */
export function decodeJsonRecord<Value>(bytes: Buffer | undefined): Value | undefined {
  if (bytes !== undefined && !decoded.has(bytes)) decoded.set(bytes, JSON.parse(toLatin1(bytes)));
  return bytes && (decoded.get(bytes) as Value);
}

/** A slot keeps its records in memory, so they do not share it with short-lived buffers. */
export function encodeJsonRecord(value: unknown): Buffer {
  return copyIfSmallSlice(fromLatin1(JSON.stringify(value)));
}

export function decodeIndexRecord(bytes: Buffer | undefined): IndexRecord {
  return decodeJsonRecord(bytes) ?? EMPTY_RECORD;
}

export function encodeIndexRecord({ catalog, revision, backfill, garbage }: IndexRecord): Buffer {
  return encodeJsonRecord({ catalog, revision, backfill, garbage });
}

/**
 * Equal signatures mean equal catalogs. The version alone is not enough, because a slot also raises it when it is
 * flushed, which leaves no indexes.
 */
export function signatureOf({ version, nonce, indexes }: Catalog): string {
  return `${version}:${indexes.length}${nonce === undefined || indexes.length === 0 ? '' : `:${nonce}`}`;
}

export function findIndex({ indexes, aliases }: Catalog, name: string): IndexDefinition | undefined {
  const aliasedId = aliases.find(([alias]) => alias === name)?.[1];
  return indexes.find((index) => index.name === name) ?? indexes.find(({ id }) => id === aliasedId);
}

export function isBackfilling({ backfill }: IndexRecord, indexId: number): boolean {
  return backfill?.ids.includes(indexId) === true;
}

/** Returns the record of a slot that adopts the catalog. An empty slot needs no backfill. */
export function withCatalog(record: IndexRecord, catalog: Catalog, hasKeys: boolean): IndexRecord {
  const isKept = (id: number): boolean => catalog.indexes.some((index) => index.id === id);
  const scanned = new Map(record.catalog.indexes.map((old) => [old.id, scannedFieldCount(old)]));
  const needsScan = (index: IndexDefinition): boolean =>
    scannedFieldCount(index) !== (scanned.get(index.id) ?? 0);
  const added = catalog.indexes.filter(needsScan).map(({ id }) => id);
  const ids = hasKeys ? union(record.backfill?.ids.filter(isKept) ?? [], added) : [];
  const backfill = added.length > 0 ? { ids, done: 0 } : { done: 0, ...record.backfill, ids };
  const garbage = union(
    record.garbage,
    record.catalog.indexes.map(({ id }) => id),
  ).filter((id) => !isKept(id));
  return { catalog, revision: record.revision + 1, ...(ids.length > 0 && { backfill }), garbage };
}

/** As in Redis, FLUSHDB drops the indexes and dictionaries. */
export function flushed({ catalog, revision }: IndexRecord): IndexRecord {
  const version =
    catalog.version + (catalog.indexes.length > 0 || catalog.dictionaries !== undefined ? 1 : 0);
  return {
    catalog: { version, nextId: catalog.nextId, indexes: [], aliases: [] },
    revision: revision + 1,
    garbage: [],
  };
}

/** The merged slot takes the newer catalog, and restarts any backfill that either half needs. */
export function merged(target: IndexRecord, source: IndexRecord): IndexRecord {
  const newer = source.catalog.version > target.catalog.version ? source.catalog : target.catalog;
  const catalog = { ...newer, nextId: Math.max(target.catalog.nextId, source.catalog.nextId) };
  const [a, b] = [withCatalog(target, catalog, true), withCatalog(source, catalog, true)];
  const ids = union(a.backfill?.ids ?? [], b.backfill?.ids ?? []);
  return {
    catalog,
    revision: Math.max(a.revision, b.revision),
    ...(ids.length > 0 && { backfill: { ids, done: 0 } }),
    garbage: union(a.garbage, b.garbage),
  };
}

function union(a: readonly number[], b: readonly number[]): readonly number[] {
  return [...new Set(a.concat(b))];
}
