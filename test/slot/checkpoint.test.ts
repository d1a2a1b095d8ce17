/** Which slots a checkpoint takes together, in which order, and who waits for it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { silentLog } from '../../src/runtime/env.js';
import { seededRandom } from '../../src/runtime/random.js';
import { Checkpointer, type CheckpointTarget } from '../../src/slot/checkpoint/checkpointer.js';
import { DirtyRecords } from '../../src/slot/state/pool/dirty-records.js';
import { PagePool } from '../../src/slot/state/pool/page-pool.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { CHECKPOINT } from './home.js';

const BATCH_BYTES = 1000;
const SLOT_BYTES = 1500;

function numberPages(bytesNow: () => number): PagePool {
  return Object.defineProperty(new PagePool(), 'unfrozenBytes', { get: bytesNow });
}

/** Its bytes are a number: what counts is when they are asked for. */
class NumberSlot implements CheckpointTarget {
  readonly hasUncommitted = false;
  readonly state: CheckpointTarget['state'] & { unfrozenBytes: number; dirtyBytes: number };
  freezes = 0;
  rejects = false;
  /** Else all of it is of pages. */
  hasRecordsOnly = false;

  constructor(
    readonly replicaId: number,
    private readonly order: number[],
    bytes: number,
    /** It has so much again as soon as it is frozen, so many times. */
    private refills = 0,
  ) {
    const pages = numberPages(() => (this.hasRecordsOnly ? 0 : this.state.unfrozenBytes));
    this.state = { stateId: replicaId, pages, unfrozenBytes: bytes, dirtyBytes: bytes };
    this.state.pages.mayHaveReclaimRows = false;
  }

  freeze(): ReturnType<CheckpointTarget['freeze']> {
    this.freezes++;
    if (this.rejects) return undefined;
    this.order.push(this.replicaId);
    if (this.refills-- <= 0) this.state.unfrozenBytes = 0;
    const pages = { pageTables: new Map(), retired: [], bytes: 0 };
    const cachedRecords = new DirtyRecords();
    const frozen = {
      stateId: this.replicaId,
      abandonedStateIds: [],
      cachedRecords,
      pages,
      internal: new Map(),
    };
    const nobody = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
    return { frozen, meta: { appliedIndex: 1, appliedTerm: 1, timeMs: 1, keys: 0, configuration: nobody } };
  }

  onCheckpointed(): void {}

  thaw(): void {
    this.state.dirtyBytes = this.state.unfrozenBytes;
  }
}

class Desk {
  readonly order: number[] = [];
  readonly engine = new MemoryEngine();
  readonly checkpointer: Checkpointer;

  constructor() {
    const env = {
      monotonicMs: () => 0,
      cachedMonotonicMs: () => 0,
      wallMs: () => 0,
      after: () => ({ cancel: () => {} }),
      defer: (run: () => void) => void setImmediate(run),
      loopIterationMs: () => 0,
      random: seededRandom(1),
      log: silentLog,
    };
    const settings = { ...CHECKPOINT, checkpointBytesMax: BATCH_BYTES, slotDirtyBytesMax: SLOT_BYTES };
    this.checkpointer = new Checkpointer(env, this.engine, settings, 0, (reason) =>
      assert.fail(String(reason)),
    );
  }

  add(replicaId: number, bytes: number, refills?: number): NumberSlot {
    const slot = new NumberSlot(replicaId, this.order, bytes, refills);
    this.checkpointer.add(slot);
    return slot;
  }
}

test('a batch that holds more than one slot is no larger than its bound', async () => {
  const desk = new Desk();
  const batches: number[] = [];
  const write = desk.engine.write.bind(desk.engine);
  desk.engine.write = (batch, options) => {
    batches.push(desk.order.length);
    return write(batch, options);
  };
  for (let replicaId = 1; replicaId <= 9; replicaId++) desk.add(replicaId, replicaId === 5 ? 990 : 400);
  await desk.checkpointer.runRound();
  const sizes = batches.map((frozen, i) => frozen - (batches[i - 1] ?? 0));
  // By two where they fit, and the large one alone.
  assert.deepEqual(sizes, [2, 2, 1, 2, 2]);
});

test('slots that are full go first, and again in the same round, and the others have their turns', async () => {
  const desk = new Desk();
  for (const replicaId of [1, 2, 3, 4]) desk.add(replicaId, 600);
  const hot = desk.add(9, SLOT_BYTES, 6);
  await desk.checkpointer.runRound();
  assert.equal(desk.order[0], 9);
  assert.deepEqual([...new Set(desk.order)].sort(), [1, 2, 3, 4, 9]);
  assert.ok(hot.freezes >= 4, desk.order.join());
});

test('applying waits while its slot alone has as much to be written as it may, and no longer than until that is frozen', async () => {
  const desk = new Desk();
  const idle = desk.add(1, 10);
  const busy = desk.add(3, SLOT_BYTES - 1);
  const full = desk.add(2, SLOT_BYTES);
  assert.equal(desk.checkpointer.shouldStallWrites(idle), false);
  assert.equal(
    desk.checkpointer.shouldStallWrites(busy),
    false,
    'more than a batch of several slots may hold',
  );
  const records = desk.add(4, BATCH_BYTES);
  records.hasRecordsOnly = true;
  assert.equal(desk.checkpointer.shouldStallWrites(records), true, 'of records less');
  assert.equal(desk.checkpointer.shouldStallWrites(full), true);
  for (let turns = 0; full.freezes === 0; turns++) {
    assert.ok(turns < 100, 'nobody began a round');
    await turn();
  }
  assert.equal(desk.checkpointer.shouldStallWrites(full), false);
  await desk.checkpointer.close();
});

test('a slot that each round finds in the middle of an entry is frozen between two', async () => {
  const desk = new Desk();
  const busy = desk.add(1, 10);
  busy.rejects = true;
  for (let rounds = 0; rounds < 3; rounds++) {
    assert.equal(desk.checkpointer.shouldStallWrites(busy), false);
    assert.equal(busy.freezes, rounds, 'only rounds ask');
    await desk.checkpointer.runRound();
  }
  busy.rejects = false;
  assert.equal(desk.checkpointer.shouldStallWrites(busy), false, 'nobody waits for it');
  assert.deepEqual(desk.order, [1]);
  await desk.checkpointer.close();
});

test('a slot that is full and may not be frozen now makes no rounds without end', async () => {
  const desk = new Desk();
  const full = desk.add(1, SLOT_BYTES);
  full.rejects = true;
  assert.equal(desk.checkpointer.shouldStallWrites(full), true);
  for (let turns = 0; turns < 200; turns++) await turn();
  assert.ok(full.freezes > 0 && full.freezes < 10, `${full.freezes} tries`);
  full.rejects = false;
  assert.equal(desk.checkpointer.shouldStallWrites(full), true);
  await desk.checkpointer.close();
  assert.equal(full.state.unfrozenBytes, 0);
});
