/** Tests the two-phase commit of mixed clusters against slots whose replies each test chooses. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { CommitResolver } from '../../src/node/mixed-cluster/commit-resolver.js';
import { LockedSlots } from '../../src/node/mixed-cluster/locked-slots.js';
import { OrphanLocks } from '../../src/node/mixed-cluster/orphan-locks.js';
import type { NodeSlot } from '../../src/node/node-slot.js';
import type { RouteOutcome } from '../../src/node/routing/route.js';
import { SessionQueue } from '../../src/node/routing/session-queue.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { AttemptLost, Blocked, type DeclaredKeys, type Part } from '../../src/node/txn/participant.js';
import type { TxnNode } from '../../src/node/txn/txn-node.js';
import { array, bulk, error, integer, NULL, OK } from '../../src/resp/reply.js';
import { keysOfInternalCommand } from '../../src/slot/model/internal-commands.js';
import type { InternalBatch } from '../../src/slot/model/request-body.js';
import { encodeWriteSet } from '../../src/slot/state/write-set.js';
import { lockRecordName } from '../../src/slot/txn/key-locks.js';
import { VirtualClock } from '../pm/virtual-env.js';
import { table } from './session-harness.js';

const TABLE = table(0, 'default', 2);
const [COORDINATOR, OTHER] = TABLE.groups.map(({ groupId }) => groupId) as [number, number];
const TERM = 7;
const topology = new TopologyView({ clusterId: 'c', epoch: 1, nodes: [], tables: [TABLE] });
const [A, B, C] = ['a', 'b', 'c'].map((key) => Buffer.from(key)) as [Buffer, Buffer, Buffer];
const DECLARED = new Map<number, DeclaredKeys>([
  [OTHER, { keys: [B], heads: [] }],
  [COORDINATOR, { keys: [], heads: [A] }],
]);
const ABORTED = { kind: 'aborted', reason: 'timeout' };

interface Request {
  readonly body: InternalBatch;
  done(outcome: RouteOutcome): void;
}

class Slots {
  readonly requests: string[] = [];
  readonly inProgress = new Set<string>();
  /** Overrides the outcome of a request, which otherwise succeeds. */
  outcomeOf: (request: string) => RouteOutcome | undefined = () => undefined;
  private lastNumber = 0;

  constructor(context: TestContext) {
    // A second mock of the method would outlive the test.
    context.mock.restoreAll();
    context.mock.method(SessionQueue.prototype, 'execute', (groupId: number, request: Request) =>
      this.execute(groupId, request),
    );
  }

  begin(previous?: LockedSlots): LockedSlots {
    const node = {
      ...{ env: new VirtualClock().env(1).env, router: { settings: { requestTimeoutMs: 1000 } } },
      ...{
        fetchBytesMax: 1 << 20,
        nextTxnId: () => `x.${++this.lastNumber}`,
        publishedTopology: () => topology,
      },
    } as unknown as TxnNode;
    const anchor = {
      ...{ descriptor: { groupId: COORDINATOR, tableId: 0 }, clock: { nowMs: () => 1 } },
      execute: (request: Request, term: number) => {
        assert.equal(term, TERM);
        this.execute(COORDINATOR, request);
      },
    } as unknown as NodeSlot;
    const resolver = { resolve: () => void this.requests.push('resolve') };
    const deps = { node, resolver, inProgress: this.inProgress };
    return new LockedSlots(deps, topology, { anchor, term: TERM, tables: '' }, previous);
  }

  private execute(groupId: number, { body: { command, watched }, done }: Request): void {
    const keys = keysOfInternalCommand(command);
    const notes = [command.kind === 'lock' && command.waits && 'waiting', watched && 'watched'];
    const slot = groupId === COORDINATOR ? 'coordinator' : 'other';
    const request = [slot, command.kind, ...keys, ...notes].filter(Boolean).join(' ');
    this.requests.push(request);
    const items =
      command.kind === 'listKeys' ? [bulk(Buffer.from('version')), integer(3), NULL] : keys.map(() => NULL);
    const hasItems = command.kind === 'lock' || command.kind === 'listKeys';
    done(this.outcomeOf(request) ?? { kind: 'done', replies: [hasItems ? array(items) : OK] });
  }
}

function deletion(groupId: number, key: Buffer): Part {
  const writeSet = encodeWriteSet({ records: [[`${key}`, undefined]], generations: [] }, 100)!;
  const changes = {
    timeMs: 1,
    clears: false,
    writeSet,
    effects: [],
    readKeys: [],
    internals: [],
    notices: [],
  };
  return { groupId, changes, receipts: [] };
}

async function joined(slots: Slots): Promise<LockedSlots> {
  const attempt = slots.begin();
  await attempt.join(DECLARED);
  slots.requests.length = 0;
  return attempt;
}

test('a read-only transaction is lost if a new coordinator leader may have released its locks', async (context) => {
  const slots = new Slots(context);
  await (await joined(slots)).confirm();
  const attempt = await joined(slots);
  slots.outcomeOf = () => ({ kind: 'rejected', reason: 'notLeader' });
  await assert.rejects(attempt.confirm(), AttemptLost);
});

test('after a conflict, the next attempt waits for all known keys in the order of the slots', async (context) => {
  const slots = new Slots(context);
  const first = await joined(slots);
  assert.deepEqual([...slots.inProgress], [`${COORDINATOR}.${TERM}.x.1`]);
  slots.outcomeOf = (request) =>
    request === 'other lock c' ? { kind: 'rejected', reason: 'busy' } : undefined;
  await assert.rejects(first.find(OTHER)!.load([{ kind: 'record', key: C }]), AttemptLost);
  first.release();
  assert.equal(slots.inProgress.size, 0);
  await slots.begin(first).join(DECLARED);
  assert.deepEqual(slots.requests, [
    ...['other lock c', 'coordinator finish', 'other finish'],
    ...['coordinator lock a waiting', 'other lock b c waiting'],
  ]);
});

test('a slot whose lock has an unknown outcome takes no part in the commit', async (context) => {
  const slots = new Slots(context);
  slots.outcomeOf = (request) => (request.startsWith('other lock') ? { kind: 'unknown' } : undefined);
  const attempt = await joined(slots);
  await assert.rejects(attempt.require([OTHER]), Blocked);
  assert.equal((await attempt.commit([deletion(COORDINATOR, A)])).kind, 'committed');
  assert.deepEqual(slots.requests, ['coordinator commit', 'other finish', 'resolve']);
});

test('a commit with an unknown outcome keeps its locks, and a rejected one releases them', async (context) => {
  for (const [outcome, expected, released] of [
    [{ kind: 'unknown' }, { kind: 'unknown' }, []],
    [{ kind: 'rejected', reason: 'timeout' }, ABORTED, ['coordinator finish', 'other finish']],
  ] as const) {
    const slots = new Slots(context);
    const attempt = await joined(slots);
    slots.outcomeOf = () => outcome;
    const committing = attempt.commit([deletion(COORDINATOR, A), deletion(OTHER, B)]);
    attempt.release();
    assert.deepEqual(await committing, expected);
    assert.deepEqual(slots.requests, ['coordinator commit', ...released]);
    assert.equal(slots.inProgress.size, 0);
  }
});

test('a key is never changed in a slot in which it is not locked', async (context) => {
  const attempt = await joined(new Slots(context));
  await assert.rejects(attempt.commit([deletion(COORDINATOR, B)]), /has not locked/);
});

test('a slot checks an expiring watched key again before the commit', async (context) => {
  const slots = new Slots(context);
  const attempt = await joined(slots);
  assert.ok(await attempt.find(OTHER)!.isUntouched({ keys: [C], token: '0:0:500' }));
  // The key expires on the clock of its own slot only.
  slots.outcomeOf = () => ({ kind: 'rejected', reason: 'watchConflict' });
  assert.deepEqual(await attempt.commit([deletion(COORDINATOR, A)]), ABORTED);
  assert.deepEqual(slots.requests, [
    'other lock c watched',
    'other lock watched',
    'coordinator finish',
    'other finish',
  ]);
});

test('a transaction that has counted a slot does not commit if the slot has changed', async (context) => {
  const slots = new Slots(context);
  const attempt = await joined(slots);
  await attempt.find(OTHER)!.load([{ kind: 'range', scanRange: { from: 0, count: 0 } }]);
  assert.equal(attempt.find(OTHER)!.keyCount, 3);
  slots.outcomeOf = () => ({ kind: 'done', replies: [error('TRYAGAIN')] });
  assert.deepEqual(await attempt.commit([deletion(COORDINATOR, A)]), ABORTED);
  assert.deepEqual(slots.requests, [
    'other listKeys',
    'other compareSlot',
    'coordinator finish',
    'other finish',
  ]);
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

test('an orphan lock is released if its coordinator slot is being merged away', async () => {
  const replica = (groupId: number, lockHolders: readonly string[], isMergingAway: boolean): unknown => ({
    ...{ isLeader: true, raft: { term: 1 }, applier: { settledTerm: 1 }, descriptor: { groupId } },
    state: {
      ...{
        ownership: { isMergingAway },
        internal: {
          namesWithPrefix: () => [],
          get: (name: string) =>
            lockHolders.map(lockRecordName).includes(name) ? Buffer.alloc(1) : undefined,
        },
      },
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
