/**
 * Tests the coordinator side of cross-slot transactions (two-phase commit), including a coordinator that
 * loses leadership.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { CommitResolver } from '../../src/node/mixed-cluster/commit-resolver.js';
import { OrphanLocks } from '../../src/node/mixed-cluster/orphan-locks.js';
import { declaredLocks } from '../../src/node/routing/dist-txn.js';
import type { RouteOutcome } from '../../src/node/routing/route.js';
import type { SessionQueue } from '../../src/node/routing/session-queue.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { TxnCoordinator } from '../../src/node/txn/coordinator.js';
import { DistTxnQueue, type QueuedDistTxn } from '../../src/node/txn/dist-txn-queue.js';
import { OptimisticRead } from '../../src/node/txn/optimistic-read.js';
import { RecordMemory } from '../../src/node/txn/record-memory.js';
import { array, bulk, NULL, OK } from '../../src/resp/reply.js';
import { MemoryAccount } from '../../src/runtime/memory/account.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { keysOfInternalCommand, writeSetKeyCount } from '../../src/slot/model/internal-commands.js';
import type { LockMode } from '../../src/slot/model/lock-table.js';
import type { InternalBatch, RequestBody } from '../../src/slot/model/request-body.js';
import { groupIdOfKey } from '../../src/slot/model/table-layout.js';
import { ScanCursors } from '../../src/slot/state/scan/cursors.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { table } from './session-harness.js';

const TABLE = table(0, 'default', 2);
const COORDINATOR = TABLE.groups[0]!.groupId;
const topology = new TopologyView({ clusterId: 'c', epoch: 1, nodes: [], tables: [TABLE] });
const { env } = new VirtualClock().env(1);

function isLock(body: RequestBody): boolean {
  return body.kind === 'step' && body.command.kind === 'lock';
}

test('a read-only transaction is rejected if a new coordinator leader may have released its locks', async () => {
  const commands = ['a', 'b', 'c', 'd'].map((key) => {
    return { tableId: 0, argv: [Buffer.from('GET'), Buffer.from(key)] };
  });
  const distTxn = { kind: 'distTxn', watched: [], commands } as const;
  const outcomeOf = (coordinatorOutcome: RouteOutcome): Promise<unknown> =>
    new TxnCoordinator({
      memory: new RecordMemory(new MemoryAccount('transactions'), { keys: 0 }),
      proposalBytesMax: 1 << 20,
      ...{ env, stateMachine, id: '1.1.x.1', coordinator: COORDINATOR, topology },
      accessHistories: { of: () => undefined },
      distTxn,
      locks: declaredLocks(distTxn, stateMachine, () => TABLE),
      deadlineMs: 1000,
      nowMs: () => 1,
      readInternal: () => undefined,
      cursorsOf: () => new ScanCursors(0),
      keyspaceEventsEnabled: false,
      publish: () => {},
      send: async (kind, _groupId, body) => {
        if (kind === 'read') return coordinatorOutcome;
        return { kind: 'done', replies: [isLock(body) ? array(commands.map(() => NULL)) : OK] };
      },
      commit: () => assert.fail('there is nothing to commit'),
      resolve: () => assert.fail('there is nothing to finish'),
    }).run();
  const replies = commands.map(() => NULL);
  assert.deepEqual(await outcomeOf({ kind: 'done', replies: [array([])] }), { kind: 'done', replies });
  const rejected = { kind: 'rejected', reason: 'notLeader' } as const;
  assert.deepEqual(await outcomeOf(rejected), rejected);
});

test('a transaction fetches larger batches once the quota is free again', () => {
  const [account, totals] = [new MemoryAccount('transactions', undefined, 200 * 3 * 65_536), { keys: 0 }];
  const locks = new Map([[0, new Map(Array.from({ length: 500 }, (_, at) => [`${at}`, 'shared' as const]))]]);
  const [first, second] = [new RecordMemory(account, totals), new RecordMemory(account, totals)];
  for (const memory of [first, second]) memory.acquire(locks);
  second.charge(100_000);
  assert.deepEqual([first.batchKeys, second.batchKeys], [200, 8]);
  first.release();
  second.charge(100_000);
  assert.equal(second.batchKeys, 200);
  second.release();
  assert.deepEqual([totals.keys, account.usedBytes], [0, 0]);
});

test('a slot checks an expiring watched key again if its record was fetched after the lock', async () => {
  const keys = Array.from({ length: 2000 }, (_, at) => Buffer.from(`key${at}`));
  const groupId = TABLE.groups[1]!.groupId;
  const watchedKey = keys.find((key) => groupIdOfKey(TABLE, key) === groupId)!;
  const distTxn = {
    kind: 'distTxn',
    watched: [{ groupId, keys: [watchedKey], token: '0:0:500' }],
    commands: [{ tableId: 0, argv: [Buffer.from('MGET'), ...keys] }],
  } as const;
  const conflict = { kind: 'rejected', reason: 'watchConflict' } as const;
  let isExpired = false;
  const outcome = await new TxnCoordinator({
    memory: new RecordMemory(new MemoryAccount('transactions'), { keys: 0 }),
    proposalBytesMax: 1 << 20,
    ...{ env, stateMachine, id: '1.1.x.1', coordinator: COORDINATOR, distTxn },
    topology: new TopologyView({ ...topology.topology, featureLevel: FEATURE_LEVEL }),
    accessHistories: { of: () => undefined },
    locks: declaredLocks(distTxn, stateMachine, () => TABLE),
    deadlineMs: 1000,
    // The key expires on the clock of its own slot only.
    nowMs: () => 1,
    readInternal: () => undefined,
    cursorsOf: () => new ScanCursors(0),
    keyspaceEventsEnabled: false,
    publish: () => {},
    send: async (kind, _groupId, body) => {
      if (kind === 'read') isExpired = true;
      return isExpired && body.watched !== undefined ? conflict : { kind: 'done', replies: [array([])] };
    },
    commit: () => assert.fail('there is nothing to commit'),
    resolve: () => assert.fail('there is nothing to finish'),
  }).run();
  assert.deepEqual(outcome, conflict);
});

test('an optimistic read of two slots reads both, and then validates both', async () => {
  const requests: string[] = [];
  const commands = ['a', 'b', 'c', 'd'].map((key) => {
    return { tableId: 0, argv: [Buffer.from('GET'), Buffer.from(key)] };
  });
  const distTxn = { kind: 'distTxn', watched: [], commands } as const;
  const result = await new OptimisticRead({
    memory: new RecordMemory(new MemoryAccount('transactions'), { keys: 0 }),
    accessHistories: { of: () => undefined },
    ...{
      env,
      stateMachine,
      coordinator: COORDINATOR,
      topology,
      distTxn,
      keyspaceEventsEnabled: false,
      mayWrite: false,
    },
    locks: declaredLocks(distTxn, stateMachine, () => TABLE),
    nowMs: () => 1,
    readInternal: () => undefined,
    cursorsOf: () => new ScanCursors(0),
    send: async (_kind, groupId, body) => {
      assert.ok(body.kind === 'step');
      const isFirst = body.command.kind === 'readKeys';
      requests.push(`${groupId === COORDINATOR ? 'home' : 'other'} ${isFirst ? 'read' : 'unchanged?'}`);
      const rows = keysOfInternalCommand(body.command).map(() => NULL);
      return { kind: 'done', replies: [array(isFirst ? [bulk(Buffer.from('mark')), ...rows] : [])] };
    },
  }).run();
  assert.ok(typeof result === 'object' && 'replies' in result);
  assert.deepEqual(
    result.replies,
    commands.map(() => NULL),
  );
  assert.deepEqual(requests, ['other read', 'home read', 'other unchanged?', 'home unchanged?']);
});

test('a key whose slot differs from the declared locks is locked and written in its actual slot', async () => {
  const keys = ['a', 'b', 'c', 'd'];
  const commands = keys.map((key) => ({ tableId: 0, argv: [Buffer.from('INCR'), Buffer.from(key)] }));
  const distTxn = { kind: 'distTxn', watched: [], commands } as const;
  // Simulate a node that learned of a merge from the slots, and then received a topology from before the
  // merge.
  const merged = table(0, 'default', 1);
  const changed: [groupId: number, keys: number][] = [];
  const outcome = await new TxnCoordinator({
    memory: new RecordMemory(new MemoryAccount('transactions'), { keys: 0 }),
    proposalBytesMax: 1 << 20,
    ...{ env, stateMachine, id: '1.1.x.1', coordinator: COORDINATOR, topology },
    accessHistories: { of: () => undefined },
    distTxn,
    locks: declaredLocks(distTxn, stateMachine, () => merged),
    deadlineMs: 1000,
    nowMs: () => 1,
    readInternal: () => undefined,
    cursorsOf: () => new ScanCursors(0),
    keyspaceEventsEnabled: false,
    publish: () => {},
    send: async (_kind, _groupId, body) => {
      return { kind: 'done', replies: [isLock(body) ? array(keys.map(() => NULL)) : OK] };
    },
    commit: async ({ writeSet }) => {
      changed.push([COORDINATOR, writeSetKeyCount(writeSet)]);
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

test('the commit resolver stops retrying once it no longer leads the coordinator', async () => {
  const clock = new VirtualClock();
  let leads = true;
  let requests = 0;
  const session = {
    execute: (_groupId: number, { done }: { done: (outcome: RouteOutcome) => void }) => {
      requests++;
      done({ kind: 'rejected', reason: 'noLeader' });
    },
  } as unknown as SessionQueue;
  const resolver = new CommitResolver(
    clock.env(1).env,
    () => session,
    () => leads,
    () => false,
  );
  resolver.resolve('1.1.x.1', COORDINATOR, [{ groupId: 2, writeSet: Buffer.alloc(0) }]);
  await clock.pass(1000);
  assert.ok(requests > 1, 'the request was not retried');
  leads = false;
  requests = 0;
  await clock.pass(1000);
  assert.equal(requests, 0);
});

test('conflicting transactions queue at the coordinator, and then run as one batch', async () => {
  const runs: string[][] = [];
  const ends: (() => void)[] = [];
  const queue = new DistTxnQueue<QueuedDistTxn & { readonly name: string }>((batch) => {
    runs.push(batch.map(({ name }) => name));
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

test('an orphan lock is released if its coordinator slot is being merged away', async () => {
  const replica = (groupId: number, lockHolders: readonly string[], isMergingAway: boolean): unknown => ({
    ...{ isLeader: true, raft: { term: 1 }, applier: { settledTerm: 1 }, descriptor: { groupId } },
    state: {
      ...{ ownership: { isMergingAway }, internal: { namesWithPrefix: () => [], get: () => undefined } },
      locks: { lockHolders, hasLockHolder: (unit: string) => lockHolders.includes(unit) },
    },
  });
  const slots = [replica(1, ['2.1.x.1'], false), replica(2, [], true)];
  const requests: string[] = [];
  const session = {
    execute: (
      groupId: number,
      { body, done }: { body: InternalBatch; done: (outcome: RouteOutcome) => void },
    ) => {
      requests.push(`${groupId} ${body.command.kind}`);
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
  assert.deepEqual(requests, ['1 finish']);
});
