/** One unit over several slots, and a home that is not led from here any more. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { declaredLocks } from '../../src/node/routing/dist-txn.js';
import type { RouteOutcome } from '../../src/node/routing/route.js';
import type { SessionQueue } from '../../src/node/routing/session-queue.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { CommitResolver } from '../../src/node/txn/commit-resolver.js';
import { TxnCoordinator } from '../../src/node/txn/coordinator.js';
import { DistTxnQueue, type QueuedDistTxn } from '../../src/node/txn/dist-txn-queue.js';
import { OptimisticRead } from '../../src/node/txn/optimistic-read.js';
import { OrphanLocks } from '../../src/node/txn/orphan-locks.js';
import { array, bulk, NULL, OK } from '../../src/resp/reply.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { keysOfInternalCommand, writeSetKeyCount } from '../../src/slot/model/internal-commands.js';
import type { LockMode } from '../../src/slot/model/lock-table.js';
import type { InternalBatch, RequestBody } from '../../src/slot/model/request-body.js';
import { groupIdOfKey } from '../../src/slot/model/table-layout.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { table } from './session-world.js';

const TABLE = table(0, 'default', 2);
const HOME = TABLE.groups[0]!.groupId;
const topology = new TopologyView({ clusterId: 'c', epoch: 1, nodes: [], tables: [TABLE] });
const { env } = new VirtualClock().env(1);

function isLock(group: RequestBody): boolean {
  return group.kind === 'step' && group.command.kind === 'lock';
}

test('what only reads is no answer where another leader of the home may have let go of its locks meanwhile', async () => {
  const commands = ['a', 'b', 'c', 'd'].map((key) => {
    return { tableId: 0, argv: [Buffer.from('GET'), Buffer.from(key)] };
  });
  const distTxn = { kind: 'distTxn', watched: [], commands } as const;
  const outcomeOf = (homeSays: RouteOutcome): Promise<unknown> =>
    new TxnCoordinator({
      ...{ env, stateMachine, id: '1.1.x.1', coordinator: HOME, topology },
      distTxn,
      locks: declaredLocks(distTxn, stateMachine, () => TABLE, true),
      deadlineMs: 1000,
      nowMs: () => 1,
      readInternal: () => undefined,
      keyspaceEventsEnabled: false,
      publish: () => {},
      send: async (kind, _groupId, group) => {
        if (kind === 'read') return homeSays;
        return { kind: 'done', replies: [isLock(group) ? array(commands.map(() => NULL)) : OK] };
      },
      commit: () => assert.fail('there is nothing to commit'),
      resolve: () => assert.fail('there is nothing to finish'),
    }).run();
  const replies = commands.map(() => NULL);
  assert.deepEqual(await outcomeOf({ kind: 'done', replies: [array([])] }), { kind: 'done', replies });
  const rejected = { kind: 'rejected', reason: 'notLeader' } as const;
  assert.deepEqual(await outcomeOf(rejected), rejected);
});

test('what only reads in two slots goes to the other one once, after the home, and then looks whether the home is unchanged', async () => {
  const asked: string[] = [];
  const commands = ['a', 'b', 'c', 'd'].map((key) => {
    return { tableId: 0, argv: [Buffer.from('GET'), Buffer.from(key)] };
  });
  const distTxn = { kind: 'distTxn', watched: [], commands } as const;
  const ran = await new OptimisticRead({
    ...{
      env,
      stateMachine,
      coordinator: HOME,
      topology,
      distTxn,
      keyspaceEventsEnabled: false,
      mayWrite: false,
    },
    locks: declaredLocks(distTxn, stateMachine, () => TABLE, true),
    nowMs: () => 1,
    readInternal: () => undefined,
    send: async (_kind, groupId, group) => {
      assert.ok(group.kind === 'step');
      const isFirst = group.command.kind === 'readKeys';
      asked.push(`${groupId === HOME ? 'home' : 'other'} ${isFirst ? 'read' : 'unchanged?'}`);
      const rows = keysOfInternalCommand(group.command).map(() => NULL);
      return { kind: 'done', replies: [array(isFirst ? [bulk(Buffer.from('mark')), ...rows] : [])] };
    },
  }).run();
  assert.ok(typeof ran === 'object' && 'replies' in ran);
  assert.deepEqual(
    ran.replies,
    commands.map(() => NULL),
  );
  assert.deepEqual(asked, ['home read', 'other read', 'home unchanged?']);
});

test('a key that has another slot than its locks say is locked there, and changed there', async () => {
  const keys = ['a', 'b', 'c', 'd'];
  const commands = keys.map((key) => ({ tableId: 0, argv: [Buffer.from('INCR'), Buffer.from(key)] }));
  const distTxn = { kind: 'distTxn', watched: [], commands } as const;
  // As at a node that has heard of a merge from the slots, and then of a topology from before it.
  const merged = table(0, 'default', 1);
  const changed: [groupId: number, keys: number][] = [];
  const outcome = await new TxnCoordinator({
    ...{ env, stateMachine, id: '1.1.x.1', coordinator: HOME, topology },
    distTxn,
    locks: declaredLocks(distTxn, stateMachine, () => merged, true),
    deadlineMs: 1000,
    nowMs: () => 1,
    readInternal: () => undefined,
    keyspaceEventsEnabled: false,
    publish: () => {},
    send: async (_kind, _groupId, group) => {
      return { kind: 'done', replies: [isLock(group) ? array(keys.map(() => NULL)) : OK] };
    },
    commit: async ({ writeSet }) => {
      changed.push([HOME, writeSetKeyCount(writeSet)]);
      return { kind: 'done', replies: [OK] };
    },
    resolve: (others) => {
      for (const { groupId, writeSet } of others) changed.push([groupId, writeSetKeyCount(writeSet)]);
    },
  }).run();
  assert.equal(outcome.kind, 'done');
  const expected = TABLE.groups.map(({ groupId }): [number, number] => {
    return [groupId, keys.filter((key) => groupIdOfKey(TABLE, Buffer.from(key)) === groupId).length];
  });
  assert.ok(expected.every(([, count]) => count > 0));
  assert.deepEqual(changed.sort(), expected);
});

test('who leads the home no more leaves the rest to whoever does, though a slot never answers', async () => {
  const clock = new VirtualClock();
  let leads = true;
  let asked = 0;
  const session = {
    execute: (_groupId: number, { done }: { done: (outcome: RouteOutcome) => void }) => {
      asked++;
      done({ kind: 'rejected', reason: 'noLeader' });
    },
  } as unknown as SessionQueue;
  const finisher = new CommitResolver(
    clock.env(1).env,
    () => session,
    () => leads,
    () => false,
  );
  finisher.resolve('1.1.x.1', HOME, [{ groupId: 2, writeSet: Buffer.alloc(0) }]);
  await clock.pass(1000);
  assert.ok(asked > 1, 'it is not said again');
  leads = false;
  asked = 0;
  await clock.pass(1000);
  assert.equal(asked, 0);
});

test('units that want the same keys wait for each other at their home, and then run together', async () => {
  const runs: string[][] = [];
  const ends: (() => void)[] = [];
  const queue = new DistTxnQueue<QueuedDistTxn & { readonly name: string }>((units) => {
    runs.push(units.map(({ name }) => name));
    return new Promise((resolve) => ends.push(resolve));
  });
  const add = (name: string, keys: string, mode: LockMode = 'exclusive', isUnbatchable = false): void => {
    const lock = new Map([...keys].map((key) => [key, mode]));
    queue.add({ name, locks: new Map([[1, lock]]), isUnbatchable });
  };
  add('first', 'ab');
  add('apart', 'c');
  add('reader', 'a', 'shared');
  add('behind the reader', 'ad');
  add('watcher', 'b', 'shared', true);
  assert.deepEqual(runs, [['first'], ['apart'], ['watcher']]);
  ends[0]!();
  await new Promise(setImmediate);
  assert.deepEqual(runs.slice(3), [['reader', 'behind the reader']]);
  add('late', 'd');
  assert.deepEqual(
    queue.takeWaiting(() => true).map(({ name }) => name),
    ['late'],
  );
});

test('a lock goes whose unit had its home in a slot that is being merged and answers nobody', async () => {
  const replica = (groupId: number, unitsHere: readonly string[], isLeaving: boolean): unknown => ({
    ...{ isLeader: true, raft: { term: 1 }, appliedTo: { term: 1 }, descriptor: { groupId } },
    state: {
      ...{ own: { isLeaving }, internal: { namesFrom: () => [], get: () => undefined } },
      locks: { unitsHere, hasUnit: (unit: string) => unitsHere.includes(unit) },
    },
  });
  const slots = [replica(1, ['2.1.x.1'], false), replica(2, [], true)];
  const asked: string[] = [];
  const session = {
    execute: (
      groupId: number,
      { body, done }: { body: InternalBatch; done: (outcome: RouteOutcome) => void },
    ) => {
      asked.push(`${groupId} ${body.command.kind}`);
      done({ kind: 'done', replies: [OK] });
    },
  } as unknown as SessionQueue;
  const replicas = { all: slots, get: (groupId: number) => slots[groupId - 1] };
  const orphans = new OrphanLocks(
    replicas as unknown as ConstructorParameters<typeof OrphanLocks>[0],
    { take: () => replicas.all, markActive: () => {} } as unknown as ConstructorParameters<
      typeof OrphanLocks
    >[1],
    {} as CommitResolver,
    () => session,
    () => false,
    () => false,
  );
  orphans.sweep();
  orphans.sweep();
  await new Promise(setImmediate);
  assert.deepEqual(asked, ['1 finish']);
});
