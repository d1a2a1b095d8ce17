/**
 * The store of a manager that lives in the nodes keeps the contract of the others, on a real group of three replicas in a simulated world; and what only
 * such a store has to do.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { LEADER_KEY, type MetadataStore, StoreError } from '../../src/pm/store.js';
import { SlotStore } from '../../src/pm/stores/slot.js';
import { eventually } from '../../testkit/wait.js';
import { calmWorld, metadataGroup } from '../sim/calm-world.js';
import type { CarriedPlacement } from '../sim/carried-placement.js';
import type { SimMachine } from '../sim/sim-machine.js';
import type { World } from '../sim/world.js';
import { storeContract } from './store-contract.js';

const SEED = 1;

let world: World;
let groupId: number;
let isOver = false;
let turning: Promise<unknown>;
const stores = new Map<SimMachine, MetadataStore>();

before(async () => {
  world = await calmWorld(SEED);
  groupId = metadataGroup(world);
  // From here on the slot is the test's: no manager writes there.
  await world.scheduler.settle((world.placement as CarriedPlacement).retire(), 10_000_000, 'managers end');
  for (const machine of world.machines)
    stores.set(machine, new SlotStore(machine.node!.manager, machine.life!));
  turning = world.scheduler.runUntil(Number.MAX_SAFE_INTEGER, () => isOver);
});

after(async () => {
  isOver = true;
  await turning;
  for (const machine of world.machines) machine.life?.kill();
});

/** The machine that leads the slot, or one that follows. */
async function machine(leads: boolean): Promise<SimMachine> {
  return eventually('a leader', () => {
    const isLed = world.replicasOf(groupId).some((slot) => slot.isLeader);
    return isLed && world.machines.find(({ node }) => node!.manager.leaderTerm > 0 === leads);
  });
}

storeContract('slot of the nodes', async () => {
  const store = stores.get(await machine(true))!;
  return [store, store];
});

test('a follower tells each change, too, and refuses to write', async () => {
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
  // A lasting refusal would reach a starting node as FAILED_PRECONDITION, which means that its data folder is refused.
  const isPassing = (error: unknown): boolean => error instanceof StoreError && !error.isRejection;
  await assert.rejects(follower.txn([], [{ kind: 'put', key: 'seen/key', value: 'no' }]), isPassing);
  assert.equal(await follower.get('seen/key'), undefined);
});

test('leadership goes with the slot, and the fence of the one before ends', async () => {
  const [before, next] = [await machine(true), await machine(false)];
  const events: string[] = [];
  const fences = [before, next].map((one) => {
    let fence: { key: string; revision: number } | undefined;
    stores.get(one)!.campaign(`machine-${one.number}`, {
      onElected: (elected) => {
        fence = elected;
        events.push(`${one.number} leads`);
      },
      onLost: () => events.push(`${one.number} leads no more`),
      onLeader: () => {},
    });
    return () => fence;
  });
  const old = await eventually('the first is elected', fences[0]!);
  before.node!.replicas.get(groupId)!.transferLeadershipTo(next.nodeId);
  const fence = await eventually('the second is elected', fences[1]!);
  await eventually('the first has heard', () => events.includes(`${before.number} leads no more`));
  const store = stores.get(next)!;
  assert.equal((await store.txn([old], [{ kind: 'put', key: 'late', value: '' }])).kind, 'conflict');
  assert.equal((await store.txn([fence], [{ kind: 'put', key: 'fenced', value: '' }])).kind, 'committed');
  assert.equal((await store.get(LEADER_KEY))?.value, `machine-${next.number}`);
});
