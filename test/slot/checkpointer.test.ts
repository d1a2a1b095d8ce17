/** Tests how the checkpointer batches and orders slots, and when it stalls writes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { silentLog, withJobs } from '../../src/runtime/env.js';
import { seededRandom } from '../../src/runtime/random.js';
import { Checkpointer, type CheckpointTarget } from '../../src/slot/checkpoint/checkpointer.js';
import { Layer } from '../../src/slot/state/buffer/layer.js';
import { WriteBuffer } from '../../src/slot/state/buffer/write-buffer.js';
import { PagePool } from '../../src/slot/state/pool/page-pool.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { CHECKPOINT } from './state-harness.js';

const BATCH_BYTES = 1000;
const SLOT_BYTES = 1500;

function fakeBuffer(target: FakeTarget): WriteBuffer {
  const buffer = new WriteBuffer(target.replicaId);
  const { records, pages } = buffer.active;
  Object.defineProperty(records, 'bytes', {
    get: () => (target.hasRecordsOnly ? target.state.unfrozenBytes : 0),
  });
  Object.defineProperty(pages, 'bytes', { get: () => target.state.unfrozenBytes - records.bytes });
  return Object.defineProperty(buffer, 'bytes', { get: () => target.state.dirtyBytes });
}

/** A checkpoint target that holds no data and only reports a number of dirty bytes. */
class FakeTarget implements CheckpointTarget {
  readonly hasUncommitted = false;
  readonly state: CheckpointTarget['state'] & { unfrozenBytes: number; dirtyBytes: number };
  freezes = 0;
  rejects = false;
  /** If false, all dirty bytes belong to pages. */
  hasRecordsOnly = false;

  constructor(
    readonly replicaId: number,
    private readonly order: number[],
    bytes: number,
    /** How many times the target is dirty again immediately after it is frozen. */
    private refills = 0,
  ) {
    const buffer = fakeBuffer(this);
    const pages = new PagePool(buffer);
    this.state = { stateId: replicaId, buffer, pages, unfrozenBytes: bytes, dirtyBytes: bytes };
    this.state.pages.mayHaveReclaimRows = false;
  }

  freeze(): ReturnType<CheckpointTarget['freeze']> {
    this.freezes++;
    if (this.rejects) return undefined;
    this.order.push(this.replicaId);
    if (this.refills-- <= 0) this.state.unfrozenBytes = 0;
    const frozen = new Layer(this.replicaId);
    const emptyConfiguration = {
      voters: [],
      votersOutgoing: [],
      learners: [],
      learnersNext: [],
      autoLeave: false,
    };
    return {
      frozen,
      meta: { appliedIndex: 1, appliedTerm: 1, timeMs: 1, keys: 0, configuration: emptyConfiguration },
    };
  }

  onCheckpointed(): void {}

  thaw(): void {
    this.state.dirtyBytes = this.state.unfrozenBytes;
  }
}

class CheckpointerHarness {
  readonly order: number[] = [];
  readonly engine = new MemoryEngine();
  readonly checkpointer: Checkpointer;
  readonly timers: (() => void)[] = [];

  constructor() {
    const env = withJobs({
      monotonicMs: () => 0,
      cachedMonotonicMs: () => 0,
      wallMs: () => 0,
      after: (_delayMs: number, run: () => void) => {
        this.timers.push(run);
        return { cancel: () => {} };
      },
      defer: (run: () => void) => void setImmediate(run),
      loopIterationMs: () => 0,
      random: seededRandom(1),
      log: silentLog,
    });
    const settings = { ...CHECKPOINT, checkpointBytesMax: BATCH_BYTES, slotDirtyBytesMax: SLOT_BYTES };
    this.checkpointer = new Checkpointer(env, this.engine, settings, 0, (reason) =>
      assert.fail(String(reason)),
    );
  }

  add(replicaId: number, bytes: number, refills?: number): FakeTarget {
    const slot = new FakeTarget(replicaId, this.order, bytes, refills);
    this.checkpointer.add(slot);
    return slot;
  }
}

test('a batch of several slots stays within the size limit', async () => {
  const harness = new CheckpointerHarness();
  const batches: number[] = [];
  const write = harness.engine.write.bind(harness.engine);
  harness.engine.write = (batch, options) => {
    batches.push(harness.order.length);
    return write(batch, options);
  };
  for (let replicaId = 1; replicaId <= 9; replicaId++) harness.add(replicaId, replicaId === 5 ? 990 : 400);
  await harness.checkpointer.runRound();
  const sizes = batches.map((frozen, i) => frozen - (batches[i - 1] ?? 0));
  // Slots are paired where they fit, and the large slot gets its own batch. It is due, so it goes first.
  assert.deepEqual(sizes, [1, 2, 2, 2, 2]);
});

test('full slots are checkpointed first and repeatedly in a round, without starving the others', async () => {
  const harness = new CheckpointerHarness();
  for (const replicaId of [1, 2, 3, 4]) harness.add(replicaId, 600);
  const hot = harness.add(9, SLOT_BYTES, 6);
  await harness.checkpointer.runRound();
  assert.equal(harness.order[0], 9);
  assert.deepEqual([...new Set(harness.order)].sort(), [1, 2, 3, 4, 9]);
  assert.ok(hot.freezes >= 4, harness.order.join());
});

test('writes stall while a slot is at its dirty limit, and resume once it is frozen', async () => {
  const harness = new CheckpointerHarness();
  const idle = harness.add(1, 10);
  const busy = harness.add(3, SLOT_BYTES - 1);
  const full = harness.add(2, SLOT_BYTES);
  assert.equal(harness.checkpointer.shouldStallWrites(idle), false);
  assert.equal(
    harness.checkpointer.shouldStallWrites(busy),
    false,
    'one slot may have more dirty bytes than a batch of several slots',
  );
  const records = harness.add(4, BATCH_BYTES);
  records.hasRecordsOnly = true;
  assert.equal(harness.checkpointer.shouldStallWrites(records), true, 'the limit for records is lower');
  assert.equal(harness.checkpointer.shouldStallWrites(full), true);
  for (let iterations = 0; full.freezes === 0; iterations++) {
    assert.ok(iterations < 100, 'no checkpoint round started');
    await turn();
  }
  assert.equal(harness.checkpointer.shouldStallWrites(full), false);
  await harness.checkpointer.close();
});

test('a slot that is in the middle of an entry in every round is frozen between entries', async () => {
  const harness = new CheckpointerHarness();
  const busy = harness.add(1, 10);
  busy.rejects = true;
  for (let rounds = 0; rounds < 3; rounds++) {
    assert.equal(harness.checkpointer.shouldStallWrites(busy), false);
    assert.equal(busy.freezes, rounds, 'only rounds try to freeze the slot');
    await harness.checkpointer.runRound();
  }
  busy.rejects = false;
  assert.equal(harness.checkpointer.shouldStallWrites(busy), false, 'writes do not stall');
  assert.deepEqual(harness.order, [1]);
  await harness.checkpointer.close();
});

test('a full slot that cannot be frozen does not trigger endless rounds', async () => {
  const harness = new CheckpointerHarness();
  const full = harness.add(1, SLOT_BYTES);
  full.rejects = true;
  assert.equal(harness.checkpointer.shouldStallWrites(full), true);
  for (let iterations = 0; iterations < 200; iterations++) await turn();
  assert.ok(full.freezes > 0 && full.freezes < 10, `${full.freezes} attempts`);
  full.rejects = false;
  // The slot has missed a round, so it is frozen before its next entry and need not stall.
  assert.equal(harness.checkpointer.shouldStallWrites(full), false);
  await harness.checkpointer.close();
  assert.equal(full.state.unfrozenBytes, 0);
});

test('an idle node with many slots omits periodic rounds, but not after it has applied an entry', async () => {
  const harness = new CheckpointerHarness();
  const slots = Array.from({ length: 512 }, (_, at) => harness.add(at + 1, 0));
  for (const slot of slots) slot.rejects = true;
  harness.checkpointer.start();
  let [onInterval] = harness.timers;
  const roundsIn = async (intervals: number): Promise<number> => {
    const before = slots[0]!.freezes;
    for (let left = intervals; left > 0; left--) {
      onInterval!();
      onInterval = harness.timers.at(-1);
      await turn();
    }
    return slots[0]!.freezes - before;
  };
  assert.equal(await roundsIn(7), 3);
  harness.checkpointer.shouldStallWrites(slots[1]!);
  assert.equal(await roundsIn(1), 1);
});
