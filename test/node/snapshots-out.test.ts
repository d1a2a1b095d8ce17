/** What a leader does for members that are behind. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Snapshots } from '../../src/node/replicas/snapshots.js';
import { Checkpointer } from '../../src/slot/checkpoint/checkpointer.js';
import { RangeMappedEngine } from '../../src/slot/engine/range-mapped-engine.js';
import { LogRetention } from '../../src/slot/log-compaction.js';
import type { Slot } from '../../src/slot/slot.js';
import { decodeSnapshotMessage, encodeSnapshotAck, type SnapshotAck } from '../../src/slot/snapshot/codec.js';
import { MemoryEngine } from '../../src/storage/engine/memory-engine.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { SNAPSHOT } from '../slot/group.js';
import { CHECKPOINT } from '../slot/home.js';

const MEMBER = 2;
const CONFIGURATION = {
  voters: [1],
  votersOutgoing: [],
  learners: [MEMBER],
  learnersNext: [],
  autoLeave: false,
};

/** As far as a snapshot looks at it: led here, checkpointed, empty. */
function slotOf(groupId: number): Slot<string> {
  const meta = { appliedIndex: 9, appliedTerm: 1, timeMs: 0, keys: 0, configuration: CONFIGURATION };
  return {
    replicaId: groupId,
    descriptor: { groupId, tableId: 0, slot: groupId, memberId: 1, voters: [1] },
    status: { term: 1, configuration: CONFIGURATION },
    isLeader: true,
    stored: { stateId: groupId, meta },
    reportSnapshot: () => {},
    state: { ownership: {} },
  } as unknown as Slot<string>;
}

interface Begun {
  readonly groupId: number;
  readonly transferId: string;
}

function leaderOf(
  slots: readonly Slot<string>[],
  isToBeSplit = false,
): { clock: VirtualClock; snapshots: Snapshots<string>; begun: readonly Begun[] } {
  const clock = new VirtualClock();
  const { env } = clock.env(1);
  const engine = new RangeMappedEngine(new MemoryEngine());
  const fail = (reason: unknown): void => assert.fail(String(reason));
  const begun: Begun[] = [];
  const snapshots = new Snapshots<string>({
    env,
    engine,
    checkpointer: new Checkpointer(env, engine, CHECKPOINT, 9, fail),
    settings: SNAPSHOT,
    getSlot: (groupId) => slots[groupId - 1],
    send: (_to, lane, bytes) => {
      const message = lane === 'snapshot' ? decodeSnapshotMessage(bytes) : undefined;
      if (message?.kind === 'begin') begun.push(message);
      return true;
    },
    isReachable: () => true,
    hasPendingSplit: () => isToBeSplit,
    diskLow: () => false,
    onInstalled: () => {},
    onCorrupt: (_slot, reason) => fail(reason),
    fatal: fail,
  });
  return { clock, snapshots, begun };
}

test('a place that comes free at a busy node is taken at once, not after the pause of the one that was refused', async () => {
  const slots = [slotOf(1), slotOf(2)];
  const { clock, snapshots, begun } = leaderOf(slots);
  const reply = (ack: SnapshotAck): void => snapshots.onAck(encodeSnapshotAck(ack));
  const groups = (): readonly number[] => begun.map(({ groupId }) => groupId);

  for (const slot of slots) snapshots.onSnapshotNeeded(slot, MEMBER);
  await clock.pass(1);
  assert.deepEqual(groups(), [1, 2]);
  reply({ kind: 'busy', transferId: begun[1]!.transferId });
  await clock.pass(SNAPSHOT.retryMs / 5);
  assert.deepEqual(groups(), [1, 2], 'it rests while nothing changes');
  reply({ kind: 'written', transferId: begun[0]!.transferId, sequence: 0 });
  await clock.pass(1);
  reply({ kind: 'installed', transferId: begun[0]!.transferId });
  await clock.pass(1);
  assert.deepEqual(groups(), [1, 2, 2]);
  await snapshots.close();
});

test('while a slot is split its log is kept, within a bound, for members that are behind: a snapshot would bring them one half', async () => {
  const slot = slotOf(1);
  const keptOf = (isToBeSplit: boolean): number => {
    const tail = new LogRetention(100, () => 1);
    for (let index = 1; index <= 1000; index++) tail.onAppended(index, 84);
    const need = leaderOf([slot], isToBeSplit).snapshots.retentionNeed(slot);
    return 1000 - tail.advanceCompactionIndex(1000, { ...need, bytesMax: Math.min(need.bytesMax, 50_000) });
  };
  assert.deepEqual([keptOf(false), keptOf(true)], [1, 501]);
});
