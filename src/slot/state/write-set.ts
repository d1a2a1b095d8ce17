/**
 * Lets a unit over several slots, which runs elsewhere, read and change keys of this slot (docs/units.md).
 *
 * Their records and pages go out as the engine would hold them, and what was done to them comes back as *effects*. A generation that
 * began elsewhere has no entry's index yet: it gets this slot's own when its effects are applied.
 *
 *   effects = varint keys  | per key:  bytes key | u8 there | record, if there (record-codec.ts)
 *           | varint lives | per generation: varint index (0: new) | varint ordinal | home (position.ts) | varint first new page |
 *                            varint pages | per page: varint page | u8 there | page, if there (tree/page.ts)
 */

import { ByteReader, ByteWriter } from '../../util/bytes.js';
import { pushAll } from '../../util/lists.js';
import { writeSetKeyCount } from '../model/internal-commands.js';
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

/** The changes of a run, before they are published. */
export interface WriteSet {
  /** undefined: removed. */
  readonly records: ReadonlyMap<string, KeyRecord | undefined>;
  readonly generations: readonly GenerationChanges[];
}

export interface GenerationChanges {
  readonly generation: Generation;
  readonly newFrom: PageNumber;
  readonly pages: ReadonlyMap<PageNumber, TreePage | undefined>;
}

/** Areas of a state's rows from this one on hold pages; those below hold records. */
const FIRST_PAGE_AREA = 0x4000;
const ANY_STATE = 0;

export function isPageRow(row: Buffer): boolean {
  return row.readUInt16BE() >= FIRST_PAGE_AREA;
}

/** The rows with these names, which are engine keys without their state; undefined where there is no such row. */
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
  // All at once, so that many cost one load.
  if (needs.length > 0) throw new PageFault(needs);
  return rows;
}

function readRow(deps: ReadHandleDeps, name: Buffer): Buffer | undefined {
  if (isPageRow(name.subarray(4)))
    return encodePage(deps.readPage({ generation: generationOfPageKey(name), page: pageNumberOfKey(name) }));
  const record = deps.get(parseRecordKey(name).key);
  return record && encodeRecord(toCompactRecord(record));
}

export function encodeWriteSet({ records, generations }: WriteSet): Buffer {
  const out = new ByteWriter().varint(records.size);
  for (const [name, record] of records) {
    out.latin1(name).u8(record === undefined ? 0 : 1);
    if (record !== undefined) out.bytes(encodeRecord(toCompactRecord(record)));
  }
  out.varint(generations.length);
  for (const { generation, newFrom, pages } of generations) {
    out.varint(generation.index).varint(generation.ordinal);
    encodePosition(out, generation.home);
    out.varint(newFrom).varint(pages.size);
    for (const [page, content] of pages) {
      out.varint(page).u8(content === undefined ? 0 : 1);
      if (content !== undefined) out.bytes(encodePage(content));
    }
  }
  return out.finish();
}

/** Applies a unit's effects. The keys are still as the unit read them, because it has locked them. */
export function applyWriteSet(deps: EditHandleDeps, writeSet: Buffer, nowMs: number): void {
  if (writeSetKeyCount(writeSet) === 0) return;
  const input = new ByteReader(writeSet);
  const localGenerations = new Map<string, Generation>();
  for (let remaining = input.varint(); remaining > 0; remaining--) {
    const key = input.bytes();
    const record = input.u8() === 1 ? decodeRecord(input.bytes()) : undefined;
    if (record === undefined || (record.expireAtMs !== undefined && record.expireAtMs <= nowMs))
      deps.delete(key);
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
}

function applyPageWrites(
  deps: EditHandleDeps,
  input: ByteReader,
  localGenerations: ReadonlyMap<string, Generation>,
): void {
  const encoded = createGeneration(input.varint(), input.varint(), decodePosition(input));
  const generation = localGenerations.get(encoded.name) ?? encoded;
  const newFrom = input.varint();
  for (let remaining = input.varint(); remaining > 0; remaining--) {
    const page = input.varint();
    const content = input.u8() === 1 ? decodePage(Buffer.from(input.bytes())) : undefined;
    deps.writePage({ generation, page }, content, newFrom);
  }
}

function localGenerationFor(
  deps: EditHandleDeps,
  key: Buffer,
  generation: Generation,
  localGenerations: Map<string, Generation>,
): Generation {
  if (generation.index > 0) return generation;
  const local = deps.newGeneration(key);
  localGenerations.set(generation.name, local);
  return local;
}

function withLocalGeneration(record: KeyRecord, toLocal: (generation: Generation) => Generation): KeyRecord {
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
