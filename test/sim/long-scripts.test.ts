/**
 * Tests scripts that run for longer than the timeouts, which are one second here. The keys `a` and `b` are in different
 * slots. Code takes no simulated time, so the tests make every time slice of a script last `SLICE_MS`.
 */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Execution } from '../../src/node/txn/execution.js';
import { ASYNC_TABLE } from './async-workload.js';
import { asyncTable, type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

const SLICE_MS = 20;
const THRESHOLD_MS = 500;
const BUSY = /BUSY Redis is busy running a script. You can only call SCRIPT KILL/;
const KILLED = /ERR Script killed by user with SCRIPT KILL/;
const PLACEMENTS = [
  [2, 2],
  [2, 3],
  [1, 2],
] as const;

/** The test client separates arguments with spaces. */
const code = (text: string): string => text.replaceAll(' ', '\t');
const ENDLESS_BODY = `redis.call('INCR', 'a') redis.call('INCR', 'b') while true do pcall(function() while true do end end) end`;
const ENDLESS = `EVAL ${code(ENDLESS_BODY)} 2 a b`;
const SLOW = `EVAL ${code(`redis.call('INCR', 'a') for i = 1, 2.5e6 do end return redis.call('INCR', 'b')`)} 2 a b`;
const text = (replies: unknown): string => JSON.stringify(replies);

function withSlowScripts(
  { mock }: TestContext,
  leaders: readonly number[],
  body: (cluster: ScriptedFailover, sliceCount: () => number) => Promise<void>,
): Promise<void> {
  return withScriptedFailover({ slots: 2, asyncTable: asyncTable(1) }, async (cluster) => {
    await cluster.placeLeaders(leaders);
    const original = Execution.prototype.yield;
    mock.method(Execution.prototype, 'shouldYield', () => true);
    const slices = mock.method(Execution.prototype, 'yield', async function (this: Execution) {
      const { env } = (this as unknown as { deps: ConstructorParameters<typeof Execution>[0] }).deps;
      await new Promise<void>((resolve) => env.after(SLICE_MS, resolve));
      return original.call(this);
    });
    for (const machine of [1, 2, 3])
      await cluster.connect(machine).run(`CONFIG SET lua-time-limit ${THRESHOLD_MS}`);
    await body(cluster, () => slices.mock.callCount());
  });
}

const termsOf = (cluster: ScriptedFailover): number[] => cluster.leaders.map(({ raft }) => raft.term);

for (const leaders of PLACEMENTS) {
  test(`an endless script causes BUSY until it is killed, with leaders on ${leaders}`, (context) =>
    withSlowScripts(context, leaders, async (cluster) => {
      const terms = termsOf(cluster);
      const [runner, early, other] = [cluster.connect(1), cluster.connect(3), cluster.connect(3)];
      await other.run('MSET a 1 b 1', `SELECT ${ASYNC_TABLE}`);
      for (const killer of [1, 2, 3].map((machine) => cluster.connect(machine))) {
        assert.match(text(await killer.run('SCRIPT KILL')), /NOTBUSY/);
        runner.send(ENDLESS);
        await cluster.pass(50);
        assert.match(text(await early.run('SET b 2')), BUSY);
        await cluster.pass(2500);
        for (const client of [1, 2, 3].map((machine) => cluster.connect(machine))) {
          for (const command of [
            'SET a 2',
            'SET b 2',
            'MSET a 2 b 2',
            `EVAL ${code(`return redis.call('DEL', 'b')`)} 1 b`,
          ])
            assert.match(text(await client.run(command)), BUSY, command);
          for (const reply of await client.run('INCR a', 'INCR b', 'INCR a')) assert.match(text(reply), BUSY);
          assert.deepEqual(await client.run('PING', 'GET a', 'GET b'), ['PONG', '1', '1']);
        }
        assert.deepEqual(await other.run('SET a 3'), ['OK']);
        assert.match(text(await other.run('SCRIPT KILL')), /NOTBUSY/, 'it applies to the selected table');
        assert.match(text(await killer.run('FUNCTION KILL')), BUSY);
        assert.deepEqual(await killer.run('SCRIPT KILL'), ['OK']);
        assert.match(text(await runner.replies()), KILLED);
        await cluster.pass(10);
        assert.deepEqual(await killer.run('MGET a b', 'MSET a 1 b 1'), [['1', '1'], 'OK']);
      }
      assert.deepEqual(termsOf(cluster), terms);
    }));

  test(`a script that outlasts the timeouts replies and runs once, with leaders on ${leaders}`, (context) =>
    withSlowScripts(context, leaders, async (cluster) => {
      for (const machine of [1, 2, 3]) {
        const startMs = cluster.sim.scheduler.nowMs;
        assert.deepEqual(await cluster.connect(machine).run(SLOW, 'GET a'), [machine, String(machine)]);
        assert.ok(cluster.sim.scheduler.nowMs - startMs > 2000, 'the script is slow enough for this test');
      }
    }));
}

test('SCRIPT KILL ends a script that has only just started', (context) =>
  withSlowScripts(context, [2, 2], async (cluster) => {
    const runner = cluster.connect(1);
    runner.send(ENDLESS);
    await cluster.pass(30);
    assert.deepEqual(await cluster.connect(3).run('SCRIPT KILL'), ['OK']);
    assert.match(text(await runner.replies()), KILLED);
  }));

test('a forwarded script may run for minutes', (context) =>
  withSlowScripts(context, [2, 2], async (cluster) => {
    const runner = cluster.connect(1);
    runner.send(ENDLESS);
    await cluster.pass(70_000);
    assert.deepEqual(await cluster.connect(3).run('SCRIPT KILL'), ['OK']);
    assert.match(text(await runner.replies()), KILLED);
  }));

test('the commands that precede an endless script in its batch complete', (context) =>
  withSlowScripts(context, [2, 2], async (cluster) => {
    const clients = [0, 1, 2, 3, 4].map(() => cluster.connect(2));
    for (const [at, client] of clients.entries()) client.send(at === 2 ? ENDLESS : 'MSET a 1 b 1');
    for (const client of clients.toSpliced(2, 1)) assert.match(text(await client.replies()), /OK|BUSY/);
    await cluster.pass(1000);
    assert.deepEqual(await clients[0]!.run('SCRIPT KILL'), ['OK']);
    assert.match(text(await clients[2]!.replies()), KILLED);

    clients[2]!.send('SET a 5', 'SET b 5', ENDLESS, 'INCR a');
    await cluster.pass(1000);
    assert.deepEqual(await clients[0]!.run('MGET a b', 'SCRIPT KILL'), [['5', '5'], 'OK']);
    assert.match(text(await clients[2]!.replies()), /^\["OK","OK",.*killed.*,6\]$/);
  }));

test('FUNCTION KILL ends a function, and the rest of its transaction runs', (context) =>
  withSlowScripts(context, [2, 3], async (cluster) => {
    const [runner, killer] = [cluster.connect(1), cluster.connect(3)];
    const library = `#!lua\tname=lib\n${code(`redis.register_function('f', function() ${ENDLESS_BODY} end)`)}`;
    assert.deepEqual(await runner.run(`FUNCTION LOAD ${library}`), ['lib']);
    runner.send('MULTI', 'SET a 7', 'FCALL f 0', 'INCR a', 'EXEC');
    await cluster.pass(2000);
    for (const command of ['SET b 1', 'SCRIPT KILL'])
      assert.match(text(await killer.run(command)), /BUSY .* FUNCTION KILL/);
    assert.deepEqual(await killer.run('FUNCTION KILL'), ['OK']);
    assert.match(text((await runner.replies()).at(-1)), /^\["OK",.*killed.*,8\]$/);
  }));

for (const slot of [0, 1])
  test(`a busy script is not run again after it has lost the grant of slot ${slot}`, (context) =>
    withSlowScripts(context, [2, 3], async (cluster, sliceCount) => {
      const runner = cluster.connect(1);
      runner.send(ENDLESS);
      await cluster.pass(THRESHOLD_MS + 200);
      cluster.leaders[slot]!.transferLeadershipTo(cluster.nodeId(1));
      assert.match(text(await runner.replies()), /TRYAGAIN the script was interrupted/);
      const slices = sliceCount();
      await cluster.pass(1000);
      assert.equal(sliceCount(), slices);
      assert.deepEqual(await runner.run('INCR a', 'INCR b'), [1, 1]);
    }));

test('the script of a client that has disconnected is not sent to the next leader', (context) =>
  withSlowScripts(context, [2, 2], async (cluster) => {
    const runner = cluster.connect(1);
    runner.send(ENDLESS);
    await cluster.pass(200);
    await cluster.connect(1).run('CLIENT KILL TYPE normal');
    await cluster.crash(2);
    await cluster.pass(1000);
    assert.match(text(await cluster.connect(3).run('SCRIPT KILL', 'INCR a')), /NOTBUSY.*,1\]$/);
  }));

for (const [what, call] of Object.entries({
  records: `'SET', 'k' .. i, 1`,
  pages: `'SETRANGE', 'a', i * 1000, ('x'):rep(1000)`,
  effects: `'INCR', 'a'`,
  messages: `'PUBLISH', 'channel', i`,
  reads: `'GET', 'k' .. i`,
}))
  test(`a script fails without effect once its ${what} fill the memory account`, () =>
    withScriptedFailover({ slots: 2 }, async (cluster) => {
      await cluster.lead(1);
      const account = cluster.sim.machines[0]!.proc!.memory.transactionValues;
      account.limitBytes = 2 << 20;
      const client = cluster.connect();
      const script = code(`redis.call('SET', 'b', 1) for i = 1, math.huge do redis.pcall(${call}) end`);
      assert.match(
        text(await client.run(`EVAL ${script} 0`)),
        /OOM not enough memory on the node for transaction-values/,
      );
      assert.ok(account.peakBytes > 0);
      assert.equal(account.usedBytes, 0);
      assert.deepEqual(await client.run('DBSIZE'), [0]);
    }));

for (const leaders of PLACEMENTS.slice(0, 2))
  test(`a script follows a chain of 7,500 undeclared keys, with leaders on ${leaders}`, () =>
    withScriptedFailover({ slots: 2 }, async (cluster) => {
      await cluster.placeLeaders(leaders);
      const client = cluster.connect();
      const build = `for i = ARGV[1], ARGV[1] + 499 do redis.call('SET', 'k' .. i, 'k' .. i + 1) end`;
      for (let from = 0; from < 7500; from += 500)
        assert.deepEqual(await client.run(`EVAL ${code(build)} 0 ${from}`), [null]);
      const follow = `local key, n = 'k0', -1 while key do key, n = redis.call('GET', key), n + 1 end return redis.call('INCRBY', 'n', n)`;
      assert.deepEqual(await client.run(`EVAL ${code(follow)} 0`, 'GET n'), [7500, '7500']);
    }));
