/**
 * Model-based test of the write buffer and its merged cursor. For every kind of row, reads must agree with a plain map
 * while rows are written, the slot is flushed or rolled back, and checkpoints complete, stop halfway or are repeated.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import { stateRange } from '../../src/slot/model/key-encoding.js';
import { createGeneration } from '../../src/slot/model/value-body.js';
import { encodeRows } from '../../src/slot/state/buffer/layer.js';
import { type BatchRange, type RowReader, readMerged } from '../../src/slot/state/buffer/merged-cursor.js';
import {
  EXPIRIES,
  INTERNAL,
  PAGES,
  POSTINGS,
  RECLAIMS,
  RECORDS,
  type RowKind,
} from '../../src/slot/state/buffer/row-kinds.js';
import { WriteBuffer } from '../../src/slot/state/buffer/write-buffer.js';
import {
  type CachedRecord,
  createCachedRecord,
  HASH_UNKNOWN,
  NOT_HASHED,
} from '../../src/slot/state/pool/cached-record.js';
import { SlotState } from '../../src/slot/state/slot-state.js';
import { sweepKeys } from '../../src/slot/state/usage/key-sweep.js';
import { byteListOf } from '../../src/slot/tree/byte-list.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { keyAfter } from '../../src/storage/engine/rows.js';
import { runs } from '../property-runs.js';
import { RandomScheduler } from './state-harness.js';

const IDS = 400;
const STEPS = 400;

type Entry = readonly [key: string, value: string];
/** Creates the row with this id. An undefined value deletes it. */
type MakeRow<Row = object> = (id: number, value: string | undefined) => Row;

/** Names contain the bytes that are escaped, and many are prefixes of others. */
const nameOf = (id: number): string => id.toString(4).replace(/./g, (digit) => '\0\x01a\xff'[Number(digit)]!);
const caseOf = <Row extends object>(kind: RowKind<Row>, make: MakeRow<Row>): [RowKind<object>, MakeRow] => [
  kind,
  make,
];
const pagesAt = (origin: (id: number) => number | string): [RowKind<object>, MakeRow] =>
  caseOf(PAGES, (id, value) => ({
    generation: createGeneration(id % 3, id % 2, origin(id % 7)),
    page: id,
    content:
      value === undefined
        ? undefined
        : ({ kind: 'leaf', width: 1, strings: byteListOf([Buffer.from(value)]) } as const),
    bytes: 100,
    isNew: false,
  }));

const CASES = {
  'records by hash': caseOf(RECORDS, (id, value) => createCachedRecord(nameOf(id), value, HASH_UNKNOWN)),
  'records by name': caseOf(RECORDS, (id, value) => createCachedRecord(nameOf(id), value, NOT_HASHED)),
  'pages by hash': pagesAt((id) => 100 * id),
  'pages by name': pagesAt(nameOf),
  expiries: caseOf(EXPIRIES, (id, value) => ({
    expireAtMs: (id >> 3) * 2 ** 31 + (id % 2),
    name: nameOf(id),
    isDeleted: !value,
  })),
  postings: caseOf(POSTINGS, (id, value) => ({ name: nameOf(id), value })),
  'reclaim rows': caseOf(RECLAIMS, (id) => createGeneration(id % 3, id % 2, nameOf(id))),
  'internal records': caseOf(INTERNAL, (id, value) => ({
    name: nameOf(id),
    value: value ? Buffer.from(value) : undefined,
  })),
};

function readerOf(kind: RowKind<object>): RowReader<object, Entry> {
  const stored = (key: Buffer, value: Buffer): Entry => [key.toString('hex'), value.toString('hex')];
  return { kind, stored, buffered: (row, key) => stored(key, kind.value(row)) };
}

class Scenario {
  private readonly tasks: RandomScheduler;
  readonly engine = new MemoryEngine((_label, run) => this.tasks.schedule(run));
  readonly buffer = new WriteBuffer(1);
  private model = new Map<string, string>();
  private durable = { stateId: 1, model: new Map(this.model) };
  private lastStateId = 1;
  private isRunning = true;

  constructor(
    private readonly random: Random,
    private readonly kind: RowKind<object>,
    private readonly make: MakeRow,
    private readonly seen: Set<string>,
  ) {
    this.tasks = new RandomScheduler(random);
  }

  async run(): Promise<void> {
    const actions = [() => this.checkpoint(), () => this.read(false), () => this.read(true)];
    const actors = actions.map(async (act) => {
      while (this.isRunning) await act();
    });
    await this.tasks.until(Promise.all([this.write(), ...actors]));
  }

  private async pause(turns: number): Promise<void> {
    for (let turn = 0; turn < turns; turn++)
      await new Promise<void>((resolve) => this.tasks.schedule(resolve));
  }

  private async write(): Promise<void> {
    const { random, buffer, kind } = this;
    for (let step = 0; step < STEPS; step++) {
      if (random.below(100) === 0) {
        buffer.clear(++this.lastStateId);
        this.model.clear();
      }
      for (let left = random.below(20); left > 0; left--) {
        const row = this.make(random.below(IDS), random.below(3) === 0 ? undefined : `v${step}`);
        const key = kind.key(buffer.active.stateId, row).toString('hex');
        if (kind === EXPIRIES && kind.isDeleted(row) !== this.model.has(key)) continue;
        this.put(row);
        if (kind.isDeleted(row)) this.model.delete(key);
        else this.model.set(key, kind.value(row).toString('hex'));
      }
      await this.pause(1);
    }
    this.isRunning = false;
  }

  /** A record may be packed if it is the layer's first version of its key. */
  private put(row: object): void {
    const { kind, buffer, random } = this;
    const { packed, records, stateId } = buffer.active;
    const key = kind.key(stateId, row);
    const { name } = row as CachedRecord;
    const isFirst = kind === RECORDS && packed.find(name) === undefined && !records.get(row as CachedRecord);
    if (isFirst && random.below(2) === 0)
      packed.add(name, key, kind.isDeleted(row) ? undefined : kind.value(row));
    else buffer.active.tableOf(kind).put(row);
  }

  private async checkpoint(): Promise<void> {
    const { random, buffer, engine } = this;
    await this.pause(random.below(20));
    const model = new Map(this.model);
    const layer = buffer.freeze();
    await this.pause(random.below(5));
    if (random.below(6) === 0) {
      buffer.thaw();
      buffer.replace(this.durable.stateId);
      this.model = new Map(this.durable.model);
      return void this.seen.add('rollback');
    }
    const writes = layer.tables
      .flatMap((table) => [...encodeRows(layer.stateId, table.kind, table)])
      .map((write) => ({
        ...write,
        key: Buffer.from(write.key),
        ...('value' in write && { value: Buffer.from(write.value) }),
      }));
    // A failed attempt may have written any of the rows.
    while (random.below(2) === 0)
      await engine.write(
        writes.filter(() => random.below(2) === 0),
        { sync: true },
      );
    await engine.write(writes, { sync: true });
    this.durable = { stateId: layer.stateId, model };
    await this.pause(random.below(5));
    buffer.thaw();
  }

  private randomRange(): BatchRange {
    const { random, kind, buffer } = this;
    const bounds = [0, 1].map(() => kind.key(buffer.active.stateId, this.make(random.below(IDS), undefined)));
    const [from, to] = bounds.sort(Buffer.compare) as [Buffer, Buffer];
    return {
      from,
      to,
      count: 1 + random.below(90),
      bytesMax: 4 ** random.below(12),
      isBackwards: random.below(3) === 0,
    };
  }

  /** Reads a range to its end, and checks each batch against the current rows or those of a snapshot. */
  private async read(isSnapshot: boolean): Promise<void> {
    const snapshot = isSnapshot ? this.buffer.snapshot() : undefined;
    const earlier = snapshot && new Map(this.model);
    const source = { engine: this.engine, buffer: snapshot ?? this.buffer };
    const { stateId } = this.buffer.active;
    for (
      let rest: BatchRange | undefined = this.randomRange();
      rest && stateId === this.buffer.active.stateId;
    ) {
      const range: BatchRange = rest;
      const outcome = await readMerged(source, readerOf(this.kind), range, (entries, next) => {
        rest = next && (range.isBackwards ? { ...range, to: keyAfter(next) } : { ...range, from: next });
        if (snapshot?.isValid() === false) return 'expired';
        assert.notDeepEqual(rest, range, 'a batch makes progress');
        const isCovered = ([key]: Entry): boolean => contains(range, key) && !(rest && contains(rest, key));
        const expected = [...(earlier ?? this.model)].filter(isCovered).sort(([a], [b]) => (a < b ? -1 : 1));
        assert.deepEqual(entries, range.isBackwards ? expected.reverse() : expected);
        return isSnapshot ? 'snapshot' : 'current';
      });
      this.seen.add(outcome ?? 'stale');
      if (outcome === 'expired') return;
    }
  }
}

function contains({ from, to }: BatchRange, key: string): boolean {
  return key >= from.toString('hex') && key < to.toString('hex');
}

for (const [at, [name, [kind, make]]] of Object.entries(CASES).entries())
  test(`the merged cursor agrees with a model in any history: ${name}`, async () => {
    const seen = new Set<string>();
    for (let seed = 1; seed <= runs(3); seed++)
      await new Scenario(seededRandom(seed, at), kind, make, seen).run();
    assert.deepEqual([...seen].sort(), ['current', 'expired', 'rollback', 'snapshot', 'stale']);
  });

test('the first read of a small range touches few rows of a large buffer', async () => {
  for (const [name, [kind, make]] of Object.entries(CASES)) {
    const buffer = new WriteBuffer(1);
    const touched = new Set<object>();
    const spy: ProxyHandler<object> = { get: (row, field) => touched.add(row) && Reflect.get(row, field) };
    for (let id = 0; id < 3000; id++) buffer.active.tableOf(kind).put(new Proxy(make(id, 'v'), spy));
    touched.clear();
    const range = { ...stateRange(1), from: kind.key(1, make(1000, 'v')), count: 10 };
    const source = { engine: new MemoryEngine(), buffer: buffer.snapshot() };
    assert.equal(await readMerged(source, readerOf(kind), range, ({ length }) => length), 10);
    assert.ok(touched.size < 30, `${name}: ${touched.size} rows`);
  }
});

test('renewing an expiry leaves at most two rows, and restoring it leaves none', () => {
  const buffer = new WriteBuffer(1);
  const names = Array.from({ length: 200 }, (_, id) => nameOf(id));
  for (let atMs = 1; atMs < 10; atMs++) for (const name of names) buffer.moveExpiry(name, atMs, atMs + 1);
  const rows = [...buffer.active.expiries];
  assert.equal(rows.length, 2 * names.length);
  const snapshot = buffer.snapshot();
  for (const name of names) buffer.moveExpiry(name, 10, 1);
  assert.deepEqual([...buffer.active.expiries], []);
  assert.deepEqual([...snapshot.layers()[0]!.expiries], rows);
});

test('a batch never separates keys that share a position', async () => {
  const state = new SlotState(new MemoryEngine(), () => 2, 1, undefined);
  for (const [at, hash32] of [1, 2, 2, 2, 2, 2, 3].entries())
    state.buffer.active.records.put({ ...createCachedRecord(String(at), 'v', NOT_HASHED), hash32 });
  const batches: unknown[] = [];
  for (const from of [0, 2])
    await sweepKeys(state, from, 2, ({ keys, next }) => batches.push([keys.length, next]));
  assert.deepEqual(batches, [
    [1, 2],
    [6, undefined],
  ]);
});
