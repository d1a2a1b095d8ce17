/**
 * Renders a group's state as plain text, both from a model (the expected state after each log entry) and from
 * an engine's rows.
 *
 * The model runs the commands on unpaged records in memory, without a buffer pool or checkpoints. The row
 * reader depends only on the storage formats. It follows each record's roots to every leaf, so it detects
 * missing pages.
 */
import assert from 'node:assert/strict';
import { seededRandom } from '../../src/runtime/random.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { parseExpiryKey, parseRecordKey } from '../../src/slot/model/key-encoding.js';
import { decodeEntry } from '../../src/slot/model/log-entry.js';
import { pageKey } from '../../src/slot/model/page-keys.js';
import type { BytesRecord, KeyRecord } from '../../src/slot/model/txn.js';
import type { Body, Generation, PagedBody } from '../../src/slot/model/value-body.js';
import { nextExpiryOf as dueMsOf } from '../../src/slot/state/pool/cached-record.js';
import { decodeMeta, decodeRecord, type StateMeta } from '../../src/slot/state/record-codec.js';
import { InlineOrdered } from '../../src/slot/state/values/inline-collections.js';
import { InlineScores } from '../../src/slot/state/values/inline-scores.js';
import { FIRST_SPARSE_PAGE } from '../../src/slot/state/values/sparse-pages.js';
import { stringAt } from '../../src/slot/tree/byte-list.js';
import { cellCount, decodePage, type LeafPage } from '../../src/slot/tree/page.js';
import type { BinlogEntry } from '../../src/storage/binlog/binlog.js';
import { FakeSlot } from '../commands/fake-slot.js';

/** One line per key, in key order. */
export type PlainState = readonly string[];

export class PlainModel {
  private readonly groups = new Map<number, { readonly slot: FakeSlot; readonly states: PlainState[] }>();

  /** Records that a replica applied an entry. Only the first report of each index counts. */
  applied(groupId: number, entry: BinlogEntry): void {
    let group = this.groups.get(groupId);
    if (group === undefined) {
      group = { slot: new FakeSlot(0), states: [[]] };
      this.groups.set(groupId, group);
    }
    const { slot, states } = group;
    if (entry.index !== states.length) return;
    if (entry.kind === 'command') applyTo(slot, entry);
    states.push(slot.contents().map(([name, record]) => formatRecord(name, record, inlineElements)));
  }

  /** Returns the state after the entry at `index`, or undefined if no replica has applied it. */
  at(groupId: number, index: number): PlainState | undefined {
    return this.groups.get(groupId)?.states[index] ?? (index === 0 ? [] : undefined);
  }
}

function applyTo(slot: FakeSlot, { index, data }: BinlogEntry): void {
  const entry = decodeEntry(data);
  slot.nowMs = entry.timeMs;
  let position = 0;
  for (const group of entry.bodies) {
    assert.ok(group.kind !== 'step');
    for (const argv of group.commands) {
      const txn = slot.begin();
      const random = seededRandom(entry.seedHigh, entry.seedLow, position++);
      const { failed } = stateMachine.apply(txn, argv, {
        nowMs: entry.timeMs,
        index,
        featureLevel: entry.featureLevel,
        random,
      });
      if (!failed) slot.commit(txn);
    }
  }
}

export interface StoredRows {
  readonly meta: StateMeta;
  readonly state: PlainState;
}

type Row = readonly [key: Buffer, value: Buffer];

/** Decodes and checks all rows of one state. */
export function readRows(stateId: number, rows: readonly Row[]): StoredRows {
  const byKey = new Map(rows.map(([key, value]) => [key.toString('hex'), value]));
  const lines: (readonly [name: string, line: string])[] = [];
  const expiries: string[] = [];
  const expected: string[] = [];
  let meta: StateMeta | undefined;
  for (const [key, value] of rows) {
    const area = key.readUInt16BE(4);
    if (area === META_AREA) meta = decodeMeta(value);
    if (area === EXPIRY_AREA) expiries.push(formatExpiry(parseExpiryKey(key)));
    if (area >= PAGE_AREA) continue;
    const own = parseRecordKey(key).key;
    const name = own.toString('latin1');
    const record = decodeRecord(value);
    const parts = (body: Body): readonly string[][] =>
      body.form === 'paged' ? pagedElements(stateId, byKey, body) : inlineElements(body);
    const pageOfBytes = (generation: Generation, page: number): Buffer | undefined => {
      const row = byKey.get(pageKey(stateId, generation, page).toString('hex'));
      return row && stringAt((decodePage(row) as LeafPage).strings, 0);
    };
    lines.push([name, formatRecord(name, record, parts, pageOfBytes)]);
    const dueMs = dueMsOf(record);
    if (dueMs !== undefined) expected.push(formatExpiry({ key: own, expireAtMs: dueMs }));
  }
  assert.ok(meta !== undefined, `state ${stateId} has no meta`);
  assert.equal(meta.keys, lines.length, `state ${stateId}: keys`);
  assert.deepEqual(expiries.sort(), expected.sort(), `state ${stateId}: its expiry index`);
  return { meta, state: lines.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, line]) => line) };
}

/** See docs/internals/key-layout.md. */
const PAGE_AREA = 0x4000;
const EXPIRY_AREA = 0x8000;
const META_AREA = 0xffff;

function formatExpiry({ key, expireAtMs }: ReturnType<typeof parseExpiryKey>): string {
  return `${key.toString('latin1')} at ${expireAtMs}`;
}

type PageOfBytes = (generation: Generation, page: number) => Buffer | undefined;

/** Formats the non-zero bytes of a sparse value. */
function formatSparse({ head, bytes }: BytesRecord, pageAt: PageOfBytes): string {
  const parts: string[] = [hexOf(head)];
  const add = (start: number, chunk: Buffer): void => {
    chunk.forEach((byte, at) => {
      if (byte !== 0) parts.push(`${start + at}:${byte}`);
    });
  };
  if (typeof bytes === 'string') add(0, Buffer.from(bytes, 'latin1'));
  else
    for (let at = 0; at * bytes.chunkBytes < bytes.bytes; at++)
      add(at * bytes.chunkBytes, pageAt(bytes.generation, FIRST_SPARSE_PAGE + at) ?? Buffer.alloc(0));
  return parts.join(' ');
}

function formatRecord(
  name: string,
  record: KeyRecord,
  elementsOf: (body: Body) => readonly string[][],
  pageAt: PageOfBytes = () => undefined,
): string {
  const head = `${JSON.stringify(name)} ${record.kind} ${record.expireAtMs ?? 'never'} `;
  if (record.kind === 'string') return head + record.value.toString('latin1');
  if ('bytes' in record) return head + formatSparse(record, pageAt);
  return (
    head +
    elementsOf(record.body)
      .map((part) => part.join(','))
      .join(' | ')
  );
}

/** Returns the elements of each of the body's trees. */
function inlineElements(body: Body): readonly string[][] {
  assert.ok(body.form !== 'paged', 'a model holds everything inline');
  if (body.form === 'items') return [body.list.items.map(hexOf)];
  const members = new InlineOrdered(body.members);
  const trees = body.form === 'sorted' ? [members, new InlineScores(body, members)] : [members];
  return trees.map((tree) =>
    [...tree.iterateFrom(0, 'up')].map(({ key, value }) => `${hex(key)}=${hex(value)}`),
  );
}

function pagedElements(
  stateId: number,
  rows: ReadonlyMap<string, Buffer>,
  { generation, roots }: PagedBody,
): readonly string[][] {
  const collect = (number: number): string[] => {
    const bytes = rows.get(pageKey(stateId, generation, number).toString('hex'));
    assert.ok(
      bytes !== undefined,
      `state ${stateId}: page ${number} of generation ${generation.name} is missing`,
    );
    const page = decodePage(bytes);
    if (page.kind === 'inner') return page.children.flatMap(collect);
    return Array.from({ length: cellCount(page) }, (_, row) => {
      const first = hex(stringAt(page.strings, row * page.width));
      return page.width === 1 ? first : `${first}=${hex(stringAt(page.strings, row * 2 + 1))}`;
    });
  };
  return roots.map(({ page, count }) => {
    const elements = page === 0 ? [] : collect(page);
    assert.equal(elements.length, count, `state ${stateId}: elements of generation ${generation.name}`);
    return elements;
  });
}

function hexOf(text: string): string {
  return hex(Buffer.from(text, 'latin1'));
}

function hex(bytes: Buffer): string {
  return bytes.toString('hex');
}
