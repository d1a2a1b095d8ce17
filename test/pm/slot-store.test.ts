/**
 * Runs the store contract against the built-in PM's store, on a three-replica Raft group in the simulator.
 * Also tests the behavior that is specific to this store.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { LEADER_KEY, type MetadataStore, StoreError } from '../../src/pm/store.js';
import { SlotStore } from '../../src/pm/stores/slot.js';
import { eventually } from '../../testkit/wait.js';
import type { BuiltInPlacement } from '../sim/built-in-placement.js';
import { metadataGroup, startBuiltInPmCluster } from '../sim/built-in-pm-cluster.js';
import type { SimCluster } from '../sim/sim-cluster.js';
import type { SimMachine } from '../sim/sim-machine.js';
import { storeContract } from './store-contract.js';

const SEED = 1;

let world: SimCluster;
let groupId: number;
let isDone = false;
let simulation: Promise<unknown>;
const stores = new Map<SimMachine, MetadataStore>();

before(async () => {
  world = await startBuiltInPmCluster(SEED);
  groupId = metadataGroup(world);
  // Stop the built-in PMs, so that only the test writes to the slot.
  await world.scheduler.settle((world.placement as BuiltInPlacement).retire(), 10_000_000, 'managers end');
  for (const machine of world.machines)
    stores.set(machine, new SlotStore(machine.node!.manager, machine.proc!));
  simulation = world.scheduler.runUntil(Number.MAX_SAFE_INTEGER, () => isDone);
});

after(async () => {
  isDone = true;
  await simulation;
  for (const machine of world.machines) machine.proc?.kill();
});

/** Returns the machine that leads the slot, or one of the followers. */
async function machine(leads: boolean): Promise<SimMachine> {
  return eventually('a leader', () => {
    const hasLeader = world.replicasOf(groupId).some((slot) => slot.isLeader);
    return hasLeader && world.machines.find(({ node }) => node!.manager.leaderTerm > 0 === leads);
  });
}

storeContract('built-in store', async () => {
  const store = stores.get(await machine(true))!;
  return [store, store];
});

test('a follower reports every change to watchers and rejects writes', async () => {
  const [leader, follower] = [stores.get(await machine(true))!, stores.get(await machine(false))!];
  const seen: string[] = [];
  follower.watch('seen/', {
    onSnapshot: () => {},
    onChanges: (changes) =>
      seen.push(...changes.map((change) => (change.kind === 'put' ? change.record.value : 'gone'))),
  });
  for (const value of ['1', '2', '3']) await leader.txn([], [{ kind: 'put', key: 'seen/key', value }]);
  await leader.txn([], [{ kind: 'delete', key: 'seen/key' }]);
  await eventually('all changes', () => seen.at(-1) === 'gone');
  assert.deepEqual(seen, ['1', '2', '3', 'gone']);
  // A permanent rejection would reach a starting node as FAILED_PRECONDITION, which means that its data
  // directory is rejected.
  const isTransient = (error: unknown): boolean => error instanceof StoreError && !error.isRejection;
  await assert.rejects(follower.txn([], [{ kind: 'put', key: 'seen/key', value: 'no' }]), isTransient);
  assert.equal(await follower.get('seen/key'), undefined);
});

test("PM leadership follows the slot's Raft leader, and the previous leader's fence becomes invalid", async () => {
  const [before, next] = [await machine(true), await machine(false)];
  const events: string[] = [];
  const fences = [before, next].map((candidate) => {
    let fence: { key: string; revision: number } | undefined;
    stores.get(candidate)!.campaign(`machine-${candidate.number}`, {
      onElected: (elected) => {
        fence = elected;
        events.push(`${candidate.number} leads`);
      },
      onLost: () => events.push(`${candidate.number} lost leadership`),
      onLeader: () => {},
    });
    return () => fence;
  });
  const old = await eventually('the first is elected', fences[0]!);
  before.node!.replicas.get(groupId)!.transferLeadershipTo(next.nodeId);
  const fence = await eventually('the second is elected', fences[1]!);
  await eventually('the first has lost leadership', () =>
    events.includes(`${before.number} lost leadership`),
  );
  const store = stores.get(next)!;
  assert.equal((await store.txn([old], [{ kind: 'put', key: 'late', value: '' }])).kind, 'conflict');
  assert.equal((await store.txn([fence], [{ kind: 'put', key: 'fenced', value: '' }])).kind, 'committed');
  assert.equal((await store.get(LEADER_KEY))?.value, `machine-${next.number}`);
});
