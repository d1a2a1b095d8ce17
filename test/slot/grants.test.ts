/** Tests a slot's grant, and the parts that are logged under it (`slot/requests/grants.ts`). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { PartCommand } from '../../src/slot/model/internal-commands.js';
import { encodeEntry } from '../../src/slot/model/log-entry.js';
import { GRANT_IDLE_MS_MAX, type GrantRequest } from '../../src/slot/requests/grants.js';
import { encodeWriteSet } from '../../src/slot/state/write-set.js';
import { encodeChanges } from '../../src/slot/txn/part.js';
import { GroupHarness, type Member } from './group-harness.js';

const TWO_SLOTS = [1, 2];

class GrantHarness {
  /** The answers to the requests for the grant, as `txnId outcome`. */
  readonly answers: string[] = [];

  private constructor(
    readonly group: GroupHarness,
    readonly leader: Member,
  ) {}

  static async create(size = 1): Promise<GrantHarness> {
    const group = new GroupHarness(size);
    return new GrantHarness(group, await group.elect());
  }

  get grants() {
    return this.leader.slot.admission.lockQueue.grants;
  }

  get grantee(): string | undefined {
    return this.leader.slot.state.locks.grantee;
  }

  async request(txnId: string, options: Partial<GrantRequest> = {}): Promise<void> {
    this.grants.request({
      txnId,
      startedAtMs: 0,
      isAlone: true,
      countsKeys: false,
      expectedRange: undefined,
      from: undefined,
      ...(options.from === undefined && { isDirect: true }),
      deadlineMs: this.group.nowMs + 5000,
      done: (rejection) => this.answers.push(`${txnId} ${rejection ?? 'granted'}`),
      ...options,
    });
    await this.group.settle();
  }

  async release(txnId: string): Promise<void> {
    this.grants.release(txnId);
    await this.group.settle();
  }

  /** Each command has its own session. Returns the replies that have arrived since the last call. */
  async run(...commands: readonly Parameters<GroupHarness['submit']>[2][]): Promise<string[]> {
    for (const command of commands) {
      const isRead = typeof command === 'string' && command.startsWith('get');
      const session = JSON.stringify(command);
      this.group.submit(this.leader, isRead ? 'read' : 'write', command, { session });
    }
    await this.group.clock.pass(5);
    return this.group.replies.splice(0);
  }

  /** Creates a key that expires in 100 ms. */
  async setExpiring(key: string): Promise<void> {
    await this.run(`set ${key} old`, `expire ${key} ${this.leader.slot.clock.nowMs() + 100}`);
  }

  /** Appends an entry that bypasses the slot's queues, as a change of members does. */
  appendEntry(): void {
    const { slot } = this.leader;
    const header = { featureLevel: FEATURE_LEVEL, timeMs: slot.clock.nextStamp(), seedHigh: 0, seedLow: 0 };
    assert.equal(
      slot.raft.propose(encodeEntry({ ...header, bodies: [] }), this.group.nowMs).kind,
      'accepted',
    );
    slot.wakeToPropose();
  }

  isStored(key: string): boolean {
    return typeof this.leader.slot.state.find(key) === 'object';
  }

  /** Returns a part that sets the key `k` to `new`, and has read `readKeys`. */
  part(txnId: string, groupIds = [1], readKeys: readonly string[] = []): PartCommand {
    const record = { kind: 'string', value: Buffer.from('new'), expireAtMs: undefined } as const;
    const changes = encodeChanges({
      timeMs: this.leader.slot.clock.nowMs(),
      clears: false,
      writeSet: encodeWriteSet({ records: [['k', record]], generations: [] }, 1000)!,
      effects: [],
      readKeys,
      internals: [],
      notices: [],
    });
    return { kind: 'part', txnId, groupIds, changes };
  }
}

test('a transaction with other grants waits only for younger ones, and one without waits for any', async () => {
  const slot = await GrantHarness.create();
  await slot.request('holder', { startedAtMs: 5 });
  await slot.request('younger', { startedAtMs: 6, isAlone: false });
  await slot.request('oldest', { startedAtMs: 1, isAlone: false });
  await slot.request('behind-oldest', { startedAtMs: 2, isAlone: false });
  await slot.request('alone', { startedAtMs: 9 });
  assert.deepEqual(slot.answers.splice(0), ['holder granted', 'younger busy', 'behind-oldest busy']);
  await slot.release('holder');
  assert.deepEqual(slot.answers, ['oldest granted']);
  await slot.release('oldest');
  assert.equal(slot.grantee, 'alone');
});

test('of two transactions of the same age, only one waits for the other', async () => {
  const slot = await GrantHarness.create();
  for (const txnId of ['b', 'c', 'a']) await slot.request(txnId, { isAlone: false });
  assert.deepEqual(slot.answers, ['b granted', 'c busy']);
});

test('a request stops waiting at its deadline, or when it is released', async () => {
  const slot = await GrantHarness.create();
  await slot.request('holder');
  await slot.request('late', { deadlineMs: slot.group.nowMs + 50 });
  await slot.request('released');
  await slot.release('released');
  await slot.group.clock.pass(100);
  assert.deepEqual(slot.answers, ['holder granted', 'released timeout', 'late timeout']);
  assert.equal(slot.grantee, 'holder');
});

test('the grant is given only once the log is applied', async () => {
  const slot = await GrantHarness.create();
  slot.leader.binlog.autoFlush = false;
  await slot.run('set k old');
  await slot.request('txn');
  assert.deepEqual(slot.answers, []);
  slot.leader.binlog.flush();
  assert.deepEqual([await slot.run(), slot.grantee], [['set k old -> ok'], 'txn']);
});

test('writes take turns with the grants, and reads do not wait', async () => {
  const slot = await GrantHarness.create();
  await slot.request('first');
  await slot.request('second');
  assert.deepEqual(await slot.run('set k 1', 'get k'), ['get k -> (none)']);
  await slot.release('first');
  assert.deepEqual([await slot.run('set k 2'), slot.grantee], [['set k 1 -> ok'], 'second']);
  assert.deepEqual(await slot.run(slot.part('second')), ['step part second -> OK', 'set k 2 -> ok']);
  assert.deepEqual([await slot.run('get k'), slot.grantee], [['get k -> 2@never'], undefined]);
});

test('keys do not expire under a grant, but do between two grants', async () => {
  const slot = await GrantHarness.create();
  await slot.setExpiring('lease');
  await slot.request('first');
  await slot.request('second');
  await slot.group.clock.pass(500);
  assert.deepEqual([slot.isStored('lease'), slot.grantee], [true, 'first']);
  await slot.release('first');
  assert.deepEqual([slot.isStored('lease'), slot.grantee], [false, 'second']);
});

test('an entry revokes the grant, and its part is then rejected', async () => {
  const slot = await GrantHarness.create();
  await slot.request('txn');
  slot.appendEntry();
  await slot.group.settle();
  assert.equal(slot.grantee, undefined);
  assert.deepEqual(await slot.run(slot.part('txn'), 'get k'), [
    'step part txn -> timeout',
    'get k -> (none)',
  ]);
});

test('a leader that steps down revokes the grant, and rejects those who wait for it', async () => {
  const slot = await GrantHarness.create(3);
  await slot.request('holder');
  await slot.request('waiting');
  slot.group.isolate(slot.leader);
  await slot.group.clock.pass(3000);
  await slot.request('late');
  assert.deepEqual(slot.answers, ['holder granted', 'waiting notLeader', 'late notLeader']);
  assert.equal(slot.grantee, undefined);
});

test("another node's grant lasts while that node uses it, and is revoked when it falls silent", async () => {
  const slot = await GrantHarness.create();
  await slot.request('remote', { from: 2 });
  await slot.request('local');
  for (let round = 0; round < 4; round++) {
    await slot.group.clock.pass(GRANT_IDLE_MS_MAX / 2);
    slot.group.submit(slot.leader, 'read', {
      kind: 'fetch',
      txnId: 'remote',
      heads: [],
      keys: [],
      pages: [],
    });
  }
  assert.equal(slot.grantee, 'remote');
  await slot.group.clock.pass(3 * GRANT_IDLE_MS_MAX);
  assert.equal(slot.grantee, 'local');
});

test('a grant that this node was routed to is revoked when its transaction falls silent', async () => {
  const slot = await GrantHarness.create();
  const command = { txnId: 'routed', startedAtMs: 0, isAlone: true, countsKeys: false, heads: [], keys: [] };
  slot.group.submit(slot.leader, 'write', { kind: 'grant', ...command });
  await slot.group.settle();
  assert.equal(slot.grantee, 'routed');
  await slot.group.clock.pass(3 * GRANT_IDLE_MS_MAX);
  assert.equal(slot.grantee, undefined);
});

test('a node that is down loses its grant and its requests', async () => {
  const slot = await GrantHarness.create();
  for (const txnId of ['holder', 'waiting']) await slot.request(txnId, { from: 2 });
  await slot.request('other', { from: 3 });
  slot.grants.onNodeDown(2);
  await slot.group.settle();
  assert.deepEqual(slot.answers, ['holder granted', 'waiting timeout', 'other granted']);
});

test("a part is rejected under another transaction's grant", async () => {
  const slot = await GrantHarness.create();
  await slot.request('holder');
  assert.deepEqual(
    [await slot.run(slot.part('other')), slot.grantee],
    [['step part other -> timeout'], 'holder'],
  );
});

test('a part is rejected if an entry that is not applied yet has followed its grant', async () => {
  const slot = await GrantHarness.create();
  await slot.request('txn');
  slot.appendEntry();
  assert.equal(slot.grantee, 'txn');
  assert.deepEqual(await slot.run(slot.part('txn', TWO_SLOTS)), ['step part txn -> timeout']);
  assert.deepEqual(await slot.run('get k'), ['get k -> (none)']);
});

test('an inquiry is answered only after the grant has ended, so its answer is final', async () => {
  const slot = await GrantHarness.create();
  await slot.request('late');
  assert.deepEqual(await slot.run({ kind: 'inquire', txnId: 'late' }), []);
  await slot.release('late');
  assert.deepEqual(await slot.run(slot.part('late', TWO_SLOTS)), [
    'step inquire late -> 0',
    'step part late -> timeout',
  ]);
  await slot.request('txn');
  const replies = await slot.run({ kind: 'inquire', txnId: 'txn' }, slot.part('txn', TWO_SLOTS));
  assert.deepEqual(replies.sort(), ['step inquire txn -> 1', 'step part txn -> OK']);
});

for (const commits of [true, false])
  test(`a part locks its keys until it is ${commits ? 'committed' : 'aborted'}`, async () => {
    const slot = await GrantHarness.create();
    await slot.request('txn');
    await slot.run(slot.part('txn', TWO_SLOTS, ['read']));
    assert.deepEqual((await slot.run('get k', 'get read', 'set read 1', 'set free 1')).sort(), [
      'get read -> (none)',
      'set free 1 -> ok',
    ]);
    assert.deepEqual((await slot.run({ kind: 'resolve', txnId: 'txn', commits })).sort(), [
      `get k -> ${commits ? 'new@never' : '(none)'}`,
      'set read 1 -> ok',
      'step resolve txn -> 1',
    ]);
  });

test("a part's entry removes no expired keys, and those that it locks expire after its resolution", async () => {
  const slot = await GrantHarness.create();
  const keys = ['k', 'read', 'free'];
  for (const key of keys) await slot.setExpiring(key);
  await slot.request('txn');
  await slot.group.clock.pass(500);
  await slot.run(slot.part('txn', TWO_SLOTS, ['read']));
  await slot.group.clock.pass(500);
  const stored = () => keys.filter((key) => slot.isStored(key));
  assert.deepEqual(stored(), ['k', 'read']);
  await slot.run({ kind: 'resolve', txnId: 'txn', commits: false });
  await slot.group.clock.pass(500);
  assert.deepEqual(stored(), []);
});

test('a grant waits for an unresolved part only briefly', async () => {
  const slot = await GrantHarness.create();
  await slot.request('first');
  await slot.run(slot.part('first', TWO_SLOTS));
  await slot.request('second');
  assert.equal(slot.grantee, undefined);
  await slot.group.clock.pass(500);
  assert.equal(slot.grantee, 'second');
});
