/** Tests how a leader sends snapshots to lagging members. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Snapshots } from '../../src/node/replicas/snapshots.js';
import { shareOfDebt } from '../../src/runtime/jobs/job.js';
import { Checkpointer } from '../../src/slot/checkpoint/checkpointer.js';
import { RangeMappedEngine } from '../../src/slot/engine/range-mapped-engine.js';
import { LogRetention } from '../../src/slot/log-compaction.js';
import type { Slot } from '../../src/slot/slot.js';
import { decodeSnapshotMessage, encodeSnapshotAck, type SnapshotAck } from '../../src/slot/snapshot/codec.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { SNAPSHOT } from '../slot/group-harness.js';
import { CHECKPOINT } from '../slot/state-harness.js';

const MEMBER = 2;
const CONFIGURATION = {
  voters: [1],
  votersOutgoing: [],
  learners: [MEMBER],
  learnersNext: [],
  autoLeave: false,
};

/** Returns a minimal slot that is the leader, checkpointed and empty. */
function stubSlot(groupId: number): Slot<string> {
  const meta = { appliedIndex: 9, appliedTerm: 1, timeMs: 0, keys: 0, configuration: CONFIGURATION };
  return {
    replicaId: groupId,
    descriptor: { groupId, tableId: 0, slot: groupId, memberId: 1, voters: [1] },
    status: { term: 1, configuration: CONFIGURATION },
    isLeader: true,
    stored: { stateId: groupId, meta },
    logRetention: new LogRetention(100, () => 1),
    reportSnapshot: () => {},
    state: { ownership: {} },
  } as unknown as Slot<string>;
}

interface StartedTransfer {
  readonly groupId: number;
  readonly transferId: string;
}

function createLeader(slots: readonly Slot<string>[], isSplitPending = false) {
  const clock = new VirtualClock();
  const { env } = clock.env(1);
  const engine = new RangeMappedEngine(new MemoryEngine());
  const fail = (reason: unknown): void => assert.fail(String(reason));
  const started: StartedTransfer[] = [];
  const snapshots = new Snapshots<string>({
    env,
    engine,
    checkpointer: new Checkpointer(env, engine, CHECKPOINT, 9, fail),
    settings: SNAPSHOT,
    getSlot: (groupId) => slots[groupId - 1],
    send: (_to, stream, bytes) => {
      const message = stream === 'snapshot' ? decodeSnapshotMessage(bytes) : undefined;
      if (message?.kind === 'begin') started.push(message);
      return true;
    },
    isReachable: () => true,
    hasPendingSplit: () => isSplitPending,
    diskLow: () => false,
    onInstalled: () => {},
    fatal: fail,
  });
  return { clock, env, snapshots, started };
}

test('a transfer rejected as busy is retried as soon as another transfer to that node completes', async () => {
  const slots = [stubSlot(1), stubSlot(2)];
  const { clock, snapshots, started } = createLeader(slots);
  const reply = (ack: SnapshotAck): void => snapshots.onAck(encodeSnapshotAck(ack));
  const groups = (): readonly number[] => started.map(({ groupId }) => groupId);

  for (const slot of slots) snapshots.onSnapshotNeeded(slot, MEMBER);
  await clock.pass(1);
  assert.deepEqual(groups(), [1, 2]);
  reply({ kind: 'busy', transferId: started[1]!.transferId });
  await clock.pass(SNAPSHOT.retryMs / 5);
  assert.deepEqual(groups(), [1, 2], 'the transfer backs off while the receiver is busy');
  reply({ kind: 'written', transferId: started[0]!.transferId, sequence: 0 });
  await clock.pass(1);
  reply({ kind: 'installed', transferId: started[0]!.transferId });
  await clock.pass(1);
  assert.deepEqual(groups(), [1, 2, 2]);
  await snapshots.close();
});

test('during a split the log is retained for lagging members, up to a limit, because a snapshot would cover only one half', async () => {
  const slot = stubSlot(1);
  const retainedEntries = (isSplitPending: boolean): number => {
    const retention = new LogRetention(100, () => 1);
    for (let index = 1; index <= 1000; index++) retention.onAppended(index, 84);
    const need = createLeader([slot], isSplitPending).snapshots.retentionNeed(slot);
    return (
      1000 - retention.advanceCompactionIndex(1000, { ...need, bytesMax: Math.min(need.bytesMax, 50_000) })
    );
  };
  assert.deepEqual([retainedEntries(false), retainedEntries(true)], [1, 501]);
});

test('a snapshot takes a tenth of the time from clients, and more if its group lacks a voter', async () => {
  const slot = stubSlot(1);
  const { clock, env, snapshots } = createLeader([slot]);
  const share = () =>
    shareOfDebt(env.jobs.list().find(({ spec }) => spec.kind === 'snapshot')!.debt).toFixed(2);
  snapshots.onSnapshotNeeded(slot, MEMBER);
  await clock.pass(1);
  assert.equal(share(), '0.10');
  Object.assign(slot.status, { configuration: { ...CONFIGURATION, voters: [1, MEMBER], learners: [] } });
  assert.equal(share(), '0.30');
  await snapshots.close();
});
