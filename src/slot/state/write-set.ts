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
import { keysIn } from '../model/internal-commands.js';
import { keyInState, parseRecordKey } from '../model/key-encoding.js';
import { generationOfPageKey, pageOfKey } from '../model/page-keys.js';
import { decodePosition, encodePosition } from '../model/position.js';
import { type KeyRecord, PageFault, type PageNeed } from '../model/txn.js';
import { type Generation, generationOfNumbers } from '../model/value-body.js';
import { decodePage, encodePage } from '../tree/page.js';
import type { PageNumber, TreePage } from '../tree/tree.js';
import { generationOf, keep } from './pool/cached-record.js';
import { decodeRecord, encodeRecord } from './record-codec.js';
import type { EditHost, ReadHost } from './values/handle-deps.js';

/** The changes of a run, before they are published. */
export interface Changes {
  /** undefined: removed. */
  readonly records: ReadonlyMap<string, KeyRecord | undefined>;
  readonly lives: readonly GenerationChanges[];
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
export function rowsAt(host: ReadHost, names: readonly Buffer[]): readonly (Buffer | undefined)[] {
  const needs: PageNeed[] = [];
  const rows = names.map((name) => {
    try {
      return rowAt(host, keyInState(ANY_STATE, name));
    } catch (thrown) {
      if (!(thrown instanceof PageFault)) throw thrown;
      pushAll(needs, thrown.needs);
      return undefined;
    }
  });
  // All at once, so that many cost one load.
  if (needs.length > 0) throw new PageFault(needs);
  return rows;
}

function rowAt(host: ReadHost, name: Buffer): Buffer | undefined {
  if (isPageRow(name.subarray(4)))
    return encodePage(host.readPage({ generation: generationOfPageKey(name), page: pageOfKey(name) }));
  const record = host.get(parseRecordKey(name).key);
  return record && encodeRecord(keep(record));
}

export function encodeEffects({ records, lives }: Changes): Buffer {
  const out = new ByteWriter().varint(records.size);
  for (const [name, record] of records) {
    out.latin1(name).u8(record === undefined ? 0 : 1);
    if (record !== undefined) out.bytes(encodeRecord(keep(record)));
  }
  out.varint(lives.length);
  for (const { generation, newFrom, pages } of lives) {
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
export function takeOver(host: EditHost, effects: Buffer, nowMs: number): void {
  if (keysIn(effects) === 0) return;
  const input = new ByteReader(effects);
  const ownGenerations = new Map<string, Generation>();
  for (let left = input.varint(); left > 0; left--) {
    const key = input.bytes();
    const record = input.u8() === 1 ? decodeRecord(input.bytes()) : undefined;
    if (record === undefined || (record.expireAtMs !== undefined && record.expireAtMs <= nowMs))
      host.delete(key);
    else
      host.put(
        key,
        withOwnGeneration(record, (generation) => ownGenerationFor(host, key, generation, ownGenerations)),
      );
  }
  for (let left = input.varint(); left > 0; left--) takeOverPages(host, input, ownGenerations);
}

function takeOverPages(
  host: EditHost,
  input: ByteReader,
  ownGenerations: ReadonlyMap<string, Generation>,
): void {
  const named = generationOfNumbers(input.varint(), input.varint(), decodePosition(input));
  const generation = ownGenerations.get(named.name) ?? named;
  const newFrom = input.varint();
  for (let left = input.varint(); left > 0; left--) {
    const page = input.varint();
    const content = input.u8() === 1 ? decodePage(Buffer.from(input.bytes())) : undefined;
    host.writePage({ generation, page }, content, newFrom);
  }
}

function ownGenerationFor(
  host: EditHost,
  key: Buffer,
  generation: Generation,
  ownGenerations: Map<string, Generation>,
): Generation {
  if (generation.index > 0) return generation;
  const own = host.newGeneration(key);
  ownGenerations.set(generation.name, own);
  return own;
}

function withOwnGeneration(record: KeyRecord, own: (generation: Generation) => Generation): KeyRecord {
  const generation = generationOf(record);
  if (generation === undefined) return record;
  if (record.kind === 'string') {
    if (Buffer.isBuffer(record.value)) return record;
    return { ...record, value: { ...record.value, generation: own(generation) } };
  }
  if ('bytes' in record) {
    if (typeof record.bytes === 'string') return record;
    return { ...record, bytes: { ...record.bytes, generation: own(generation) } };
  }
  return record.body.form === 'paged'
    ? { ...record, body: { ...record.body, generation: own(generation) } }
    : record;
}
