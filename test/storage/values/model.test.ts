/**
 * Compares the value log with a map while writers, readers and the background work run concurrently, and their
 * I/O completes in random order. A read must match the map at some point between its start and its end.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Random, seededRandom } from '../../../src/runtime/random.js';
import type { Engine, EngineRange, EngineWrite, ReclaimScope } from '../../../src/storage/engine/engine.js';
import type { Schedule } from '../../../src/storage/engine/memory-engine.js';
import { rangeAfter } from '../../../src/storage/engine/rows.js';
import { runs } from '../../property-runs.js';
import {
  HEAD_BYTES,
  keyOf,
  type Model,
  putRows,
  randomValue,
  readModel,
  reclaim,
  rowNumbers,
  STOP_MODES,
  SYNCED,
  TEST_LAYOUT,
  TWO_HEAD_LAYOUT,
  ValueLogDisk,
  withBatch,
} from './harness.js';

const ROWS = 24;
const BATCHES_PER_WRITER = 12;
const SCOPES: readonly ReclaimScope[] = ['scheduled', 'scheduled', 'worthwhile', 'deleted', 'deleted'];

const pick = <Item>(random: Random, items: readonly Item[]): Item => items[random.below(items.length)]!;

/** Delays most operations a little, and a few for long enough that a whole file is collected in the meantime. */
function randomDelays(random: Random): Schedule {
  const pending: { readonly dueAt: number; readonly run: () => void }[] = [];
  let now = 0;
  const runNext = (): void => {
    const { dueAt, run } = pending.sort((a, b) => b.dueAt - a.dueAt).pop()!;
    now = dueAt;
    run();
  };
  return (_label, run) => {
    pending.push({ dueAt: now + 1 + random.below(random.below(30) === 0 ? 400 : 8), run });
    setImmediate(runNext);
  };
}

class ModelRun {
  /** The map after each batch that has been submitted. The engine applies batches in that order. */
  private readonly versions: Model[] = [new Map()];
  private acknowledged = 0;
  private isWriting = false;
  private readonly disk: ValueLogDisk;
  private engine!: Engine;
  collectedBytes = 0;

  constructor(private readonly random: Random) {
    this.disk = new ValueLogDisk(
      {
        valueBytesMin: pick(random, [1, 16, 40]),
        blockBytes: pick(random, [1, 100, 1000]),
        fileBytes: pick(random, [100, 600, 3000]),
        sampleBytes: pick(random, [1, 150]),
        stepBytes: pick(random, [16, 300, 5000]),
      },
      pick(this.random, [TEST_LAYOUT, TWO_HEAD_LAYOUT]),
    );
  }

  async run(): Promise<void> {
    const { disk, random } = this;
    // Values that are already in the tree make the migration run beside the other work.
    const stored = random.below(2) === 0 ? putRows(rowNumbers(ROWS), random) : [];
    await disk.tree.write(stored, SYNCED);
    this.versions[0] = withBatch(new Map(), stored);
    for (let lifetime = 0; lifetime < 3; lifetime++) {
      this.engine = await disk.open();
      assert.deepEqual(await readModel(this.engine), this.versions.at(-1));
      await disk.assertNoOrphanFiles();
      await this.runLifetime();
      this.collectedBytes += this.engine.stats!().collectedBytes;
      disk.stop(pick(random, STOP_MODES), random);
    }
    const engine = await disk.open();
    await reclaim(engine, 'all');
    assert.deepEqual(await readModel(engine), this.versions.at(-1));
  }

  private async runLifetime(): Promise<void> {
    const { random, engine } = this;
    const repeat = async (step: () => Promise<unknown>): Promise<void> => {
      while (this.isWriting) await step();
    };
    const reclaimStep = async (): Promise<void> => {
      const hasMore = await engine.reclaimSpace!(random.below(20) === 0 ? 'all' : pick(random, SCOPES));
      if (!hasMore) await this.get();
    };
    this.disk.schedule = randomDelays(random);
    this.isWriting = true;
    const writing = Promise.all([this.write(), this.write()]).finally(() => {
      this.isWriting = false;
    });
    await Promise.all([writing, repeat(reclaimStep), repeat(() => this.get()), repeat(() => this.scan())]);
  }

  private async write(): Promise<void> {
    const { random, versions } = this;
    for (let count = 0; count < BATCHES_PER_WRITER; count++) {
      const batch = rowNumbers(random.below(8)).map(() => this.randomWrite(this.randomKey()));
      if (batch.length > 0 && random.below(3) === 0) batch.push(this.randomWrite(pick(random, batch).key));
      const version = versions.push(withBatch(versions.at(-1)!, batch)) - 1;
      await this.engine.write(batch, { sync: random.below(2) === 0 });
      this.acknowledged = Math.max(this.acknowledged, version);
      for (let reads = random.below(4); reads > 0; reads--) await this.get();
    }
  }

  private async get(): Promise<void> {
    const keys = rowNumbers(1 + this.random.below(4)).map(() => this.randomKey());
    const oldest = this.acknowledged;
    const values = keys.length === 1 ? [await this.engine.get(keys[0]!)] : await this.engine.getMany(keys);
    const matches = (model: Model): boolean =>
      keys.every((key, at) => model.get(key.toString()) === values[at]?.toString('latin1'));
    assert.ok(this.versions.slice(oldest).some(matches), `wrong values for ${keys}`);
  }

  private async scan(): Promise<void> {
    const { random } = this;
    const first = random.below(ROWS);
    let unread: EngineRange = {
      from: keyOf(first),
      to: keyOf(first + 1 + random.below(ROWS)),
      ...(random.below(2) === 0 && { isBackwards: true }),
      ...(random.below(3) === 0 && { headsOnly: true }),
    };
    const iterator = this.engine.iterate(unread);
    for (;;) {
      const [oldest, count] = [this.acknowledged, 1 + random.below(10)];
      const rows = await iterator.next(count);
      assert.ok(rows.length <= count);
      const isCorrect = this.versions.slice(oldest).some((model) => isFirstStep(rows, unread, model));
      assert.ok(isCorrect, `wrong rows from ${unread.from} to ${unread.to}`);
      if (rows.length === 0) return iterator.close();
      unread = rangeAfter(unread, rows.at(-1)![0]);
    }
  }

  private randomKey(): Buffer {
    const row = this.random.below(ROWS);
    return row % 8 === 7 ? Buffer.from(`${keyOf(row)}!`) : keyOf(row);
  }

  private randomWrite(key: Buffer): EngineWrite {
    const { random } = this;
    if (random.below(5) === 0) return { kind: 'delete', key };
    const value = randomValue(random, random.below(pick(random, [4, 40, 120, 400])));
    if (random.below(4) === 0) value.fill('compressible', value.length >> 1);
    // These values look like a pointer or an escaped value.
    if (random.below(4) === 0) value.set([0xff, random.below(3)].slice(0, value.length));
    return { kind: 'put', key, value };
  }
}

/** Returns true if `rows` are the first rows of the range in the map, and are empty only if the range is. */
function isFirstStep(
  rows: readonly (readonly [Buffer, Buffer, number?])[],
  range: EngineRange,
  model: Model,
): boolean {
  const [from, to] = [range.from.toString(), range.to.toString()];
  const keys = [...model.keys()].filter((key) => key >= from && key < to).sort();
  if (range.isBackwards) keys.reverse();
  if (rows.length === 0) return keys.length === 0;
  return rows.every(([key, value], at) => {
    if (key.toString() !== keys[at]) return false;
    const [found, expected] = [value.toString('latin1'), model.get(keys[at])!];
    return found === expected || (range.headsOnly === true && found === expected.slice(0, HEAD_BYTES));
  });
}

test('concurrent reads, writes and background work agree with a map, across crashes', async () => {
  let collectedBytes = 0;
  for (let seed = 1; seed <= runs(8); seed++) {
    const run = new ModelRun(seededRandom(seed));
    await run.run().catch((cause) => {
      throw new Error(`seed ${seed} failed`, { cause });
    });
    collectedBytes += run.collectedBytes;
  }
  assert.ok(collectedBytes > 0, 'no file was garbage collected');
});
