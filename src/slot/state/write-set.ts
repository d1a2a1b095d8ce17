/**
 * Encodes a *write set*: the rows that a transaction has changed in one slot (docs/internals/transactions.md).
 *
 * A *record* holds a key's type, expiry and value. A large value is stored in separate *pages* under its
 * *generation*: an id that consists of the index of the log entry that created the value, an ordinal within
 * that entry, and the key's hash slot or name (the origin position). A *row* is a record or a page as the
 * storage engine stores it.
 *
 *   write set  = varint keys | per key: bytes key | u8 exists | [record]
 *              | varint generations | per generation: generation | [u8 1: drop the indexes]
 *   generation = varint index (0 if new) | varint ordinal | origin position | varint first new page
 *              | varint pages | per page: varint page | u8 exists | [page]
 *
 * Records are encoded by `slot/state/record-codec.ts`, positions by `slot/model/position.ts`, and pages by
 * `slot/tree/page.ts`.
 *
 * A generation that the transaction has created has no log index yet. It is assigned a generation of this
 * slot when the write set is applied.
 */

import { ByteReader, ByteWriter } from '../../util/bytes.js';
import { pushAll } from '../../util/lists.js';
import { keyInState, parseRecordKey } from '../model/key-encoding.js';
import { generationOfPageKey, pageNumberOfKey } from '../model/page-keys.js';
import { decodePosition, encodePosition } from '../model/position.js';
import { type KeyRecord, PageFault, type PageNeed } from '../model/txn.js';
import { createGeneration, type Generation } from '../model/value-body.js';
import { decodePage, encodePage } from '../tree/page.js';
import type { PageNumber, TreePage } from '../tree/tree.js';
import { generationOf, toCompactRecord } from './pool/cached-record.js';
import { decodeRecord, encodeRecord } from './record-codec.js';
import type { EditHandleDeps, ReadHandleDeps } from './values/handle-deps.js';

/** An undefined record means that the key was deleted. */
export type WrittenRecord = readonly [name: string, record: KeyRecord | undefined];

/** The uncommitted changes of a transaction. */
export interface WriteSet {
  readonly records: readonly WrittenRecord[];
  readonly generations: readonly GenerationChanges[];
  /** True if the transaction has flushed the table. */
  readonly dropsIndexes?: boolean;
}

/**
 * The changed pages of one large value. Pages numbered `newFrom` or higher did not exist before the
 * transaction, and an undefined page was freed.
 */
export interface GenerationChanges {
  readonly generation: Generation;
  readonly newFrom: PageNumber;
  readonly pages: ReadonlyMap<PageNumber, TreePage | undefined>;
}

export interface WriteSetTarget extends Pick<EditHandleDeps, 'put' | 'writePage' | 'newGeneration'> {
  writeDeletion(key: Buffer): void;
}

/**
 * An engine key starts with a u32 state id, which identifies the replica's data, and a u16 *area*. Areas from
 * this one on hold pages, and lower areas hold records.
 */
const FIRST_PAGE_AREA = 0x4000;
/** A placeholder state id, added to a row name only so that the engine key parsers accept it. */
const ANY_STATE = 0;

export function isPageRow(row: Buffer): boolean {
  return row.readUInt16BE() >= FIRST_PAGE_AREA;
}

/**
 * Returns the encoded rows with these names (engine keys without the state id), or undefined for a row that
 * does not exist.
 */
export function readRows(deps: ReadHandleDeps, names: readonly Buffer[]): readonly (Buffer | undefined)[] {
  const needs: PageNeed[] = [];
  const rows = names.map((name) => {
    try {
      return readRow(deps, keyInState(ANY_STATE, name));
    } catch (error) {
      if (!(error instanceof PageFault)) throw error;
      pushAll(needs, error.needs);
      return undefined;
    }
  });
  // Throw a single fault, so that all missing rows are loaded together.
  if (needs.length > 0) throw new PageFault(needs);
  return rows;
}

function readRow(deps: ReadHandleDeps, name: Buffer): Buffer | undefined {
  if (isPageRow(name.subarray(4)))
    return encodePage(deps.readPage({ generation: generationOfPageKey(name), page: pageNumberOfKey(name) }));
  const record = deps.get(parseRecordKey(name).key);
  return record && encodeRecord(toCompactRecord(record));
}

/** Gives up and returns undefined once the values exceed `bytesMax`. */
export function encodeWriteSet(
  { records, generations, dropsIndexes }: WriteSet,
  bytesMax: number,
): Buffer | undefined {
  const out = new ByteWriter().varint(records.length);
  for (const [name, record] of records) {
    out.latin1(name).u8(record === undefined ? 0 : 1);
    if (record !== undefined) out.bytes(encodeRecord(record));
    if (out.length > bytesMax) return undefined;
  }
  out.varint(generations.length);
  for (const { generation, newFrom, pages } of generations) {
    out.varint(generation.index).varint(generation.ordinal);
    encodePosition(out, generation.originPosition);
    out.varint(newFrom).varint(pages.size);
    for (const [page, content] of pages) {
      out.varint(page).u8(content === undefined ? 0 : 1);
      if (content !== undefined) out.bytes(encodePage(content));
      if (out.length > bytesMax) return undefined;
    }
  }
  if (dropsIndexes) out.u8(1);
  return out.finish();
}

/**
 * Applies a transaction's write set. The keys are unchanged since the transaction read them, because it holds
 * their locks.
 *
 * The records come first. Each new generation among them (index 0) is replaced with one that this slot
 * allocates, and the page writes that follow are redirected to it.
 */
export function applyWriteSet(
  deps: WriteSetTarget,
  writeSet: Buffer,
  nowMs: number,
): { readonly dropsIndexes: boolean } {
  if (writeSet.length === 0) return { dropsIndexes: false };
  const input = new ByteReader(writeSet);
  const localGenerations = new Map<string, Generation>();
  for (let remaining = input.varint(); remaining > 0; remaining--) {
    const key = input.bytes();
    const record = input.u8() === 1 ? decodeRecord(input.bytes()) : undefined;
    if (record === undefined || (record.expireAtMs !== undefined && record.expireAtMs <= nowMs))
      deps.writeDeletion(key);
    else
      deps.put(
        key,
        withLocalGeneration(record, (generation) =>
          localGenerationFor(deps, key, generation, localGenerations),
        ),
      );
  }
  for (let remaining = input.varint(); remaining > 0; remaining--)
    applyPageWrites(deps, input, localGenerations);
  return { dropsIndexes: input.remaining > 0 };
}

function applyPageWrites(
  deps: WriteSetTarget,
  input: ByteReader,
  localGenerations: ReadonlyMap<string, Generation>,
): void {
  const encoded = createGeneration(input.varint(), input.varint(), decodePosition(input));
  const generation = localGenerations.get(encoded.name) ?? encoded;
  const newFrom = input.varint();
  for (let remaining = input.varint(); remaining > 0; remaining--) {
    const page = input.varint();
    const content = input.u8() === 1 ? decodePage(input.bytes()) : undefined;
    deps.writePage({ generation, page }, content, newFrom);
  }
}

function localGenerationFor(
  deps: WriteSetTarget,
  key: Buffer,
  generation: Generation,
  localGenerations: Map<string, Generation>,
): Generation {
  if (generation.index > 0) return generation;
  const local = deps.newGeneration(key);
  localGenerations.set(generation.name, local);
  return local;
}

export function withLocalGeneration(
  record: KeyRecord,
  toLocal: (generation: Generation) => Generation,
): KeyRecord {
  const generation = generationOf(record);
  if (generation === undefined) return record;
  if (record.kind === 'string') {
    if (Buffer.isBuffer(record.value)) return record;
    return { ...record, value: { ...record.value, generation: toLocal(generation) } };
  }
  if ('bytes' in record) {
    if (typeof record.bytes === 'string') return record;
    return { ...record, bytes: { ...record.bytes, generation: toLocal(generation) } };
  }
  return record.body.form === 'paged'
    ? { ...record, body: { ...record.body, generation: toLocal(generation) } }
    : record;
}
