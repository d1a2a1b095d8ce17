/** Tests transactions that have many keys, or that scan the keys that they write. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RemoteParticipant, ROWS_PER_FETCH_MAX } from '../../src/node/txn/remote-participant.js';
import { every } from '../../src/runtime/env.js';
import { seededRandom } from '../../src/runtime/random.js';
import { type Pipeline, withPipeline } from '../search/client.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import { withScriptedFailover } from './scripted-failover.js';

const VALUE_BYTES = 600;
const SLOW_NETWORK = { ...FAULT_FREE_SCENARIO.network, delayUsMin: 5000, delayUsMax: 5000 };
const KEYS = Array.from({ length: 1500 }, (_, at) => `key${at}`);

async function exec(send: Pipeline, lines: readonly string[]): Promise<unknown> {
  return (await send('MULTI', ...lines, 'EXEC')).at(-1);
}

test('a cross-slot transaction fails without effect if the values of its keys do not fit in memory', () =>
  withPipeline(3, async (send, sim) => {
    const account = sim.machines[0]!.proc!.memory.transactionValues;
    const forAll = (command: string) =>
      exec(
        send,
        KEYS.map((key) => command.replace('$', key)),
      );
    const all = (reply: number) => KEYS.map(() => reply);
    await forAll(`SET $ ${'x'.repeat(VALUE_BYTES)}`);
    account.limitBytes = 2.5 * VALUE_BYTES * KEYS.length;
    account.parent!.limitBytes = account.limitBytes;
    for (const command of ['STRLEN $', 'APPEND $ y', 'DEL $'])
      assert.match(String(await forAll(command)), /OOM not enough memory on the node for transaction-values/);
    const leases = KEYS.slice(0, 12).map((key) => `lease:${key}`);
    await send(...leases.map((key) => `SET ${key} 1 EX 3600`), `WATCH ${leases.join(' ')}`);
    assert.match(String(await forAll('STRLEN $')), /OOM not enough memory/);
    assert.equal(account.usedBytes, 0);

    // A transaction that is alone may exceed the limit of its own account.
    account.parent!.limitBytes = Number.POSITIVE_INFINITY;
    assert.match(String(await forAll('SETRANGE $ 2000 y')), /larger than proposal-bytes-max/);
    await send(`WATCH ${leases.join(' ')}`);
    assert.deepEqual(await forAll('STRLEN $'), all(VALUE_BYTES));
    assert.deepEqual(await forAll('APPEND $ y'), all(VALUE_BYTES + 1));
    assert.deepEqual(await forAll('PEXPIRE $ 1'), all(1));
    assert.deepEqual(await forAll('INCR $'), all(1));
    assert.equal(account.usedBytes, 0);
  }));

test('concurrent cross-slot transactions take turns if only one fits in memory', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.lead(1);
    const account = cluster.sim.machines[0]!.proc!.memory.transactionValues;
    const [keyCount, valueBytes] = [130, 4000];
    const clients = [0, 1, 2].map((at) => ({
      ...cluster.connect(),
      keys: KEYS.slice(at * keyCount, (at + 1) * keyCount),
    }));
    for (const { run, keys } of clients)
      await run(...keys.map((key) => `SETRANGE ${key} ${valueBytes - 1} x`));
    account.limitBytes = 4 * keyCount * valueBytes;
    for (const { send, keys } of clients) send('MULTI', ...keys.map((key) => `STRLEN ${key}`), 'EXEC');
    for (const { replies, keys } of clients)
      assert.deepEqual(
        (await replies()).at(-1),
        keys.map(() => valueBytes),
      );
    assert.ok(account.peakBytes > account.limitBytes / 2 && account.peakBytes <= account.limitBytes);
    assert.equal(account.usedBytes, 0);
  }));

test('a transaction may exceed the limit while others hold little memory', () =>
  withPipeline(2, async (send, sim) => {
    const account = sim.machines[0]!.proc!.memory.transactionValues;
    const keys = KEYS.slice(0, 400);
    await send(...keys.map((key) => `SETRANGE ${key} 999 x`));
    account.limitBytes = 300_000;
    account.add(account.guaranteedBytes - 1);
    assert.deepEqual(await exec(send, [`EXISTS ${keys.join(' ')}`, 'INCR n']), [keys.length, 1]);
  }));

test('the values of another node are fetched in batches of a limited size', ({ mock }) =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.lead(1);
    cluster.leaders[0]!.transferLeadershipTo(cluster.nodeId(2));
    await cluster.pass(100);
    await cluster.settle();
    const client = cluster.connect();
    await client.run(`MSET ${KEYS.map((key) => `${key} ${key}`).join(' ')}`);
    const fetches = mock.method(RemoteParticipant.prototype, 'onFetched').mock;
    assert.deepEqual(await client.run(`MGET ${KEYS.join(' ')}`), [KEYS]);
    const sizes = fetches.calls.map(({ arguments: [, { keys, heads }] }) => keys.length + heads.length);
    assert.equal(Math.max(...sizes), ROWS_PER_FETCH_MAX);
  }));

test('transactions that wait for a slot do not keep those of other slots from committing', ({ mock }) =>
  withScriptedFailover({ slots: 4 }, async (cluster) => {
    await cluster.lead(1);
    const client = cluster.connect();
    await client.run('MSET a 0 b 0 c 0');
    const stalled = cluster.leaders.find(({ state }) => state.find('a'))!;
    const { grants } = stalled.admission.lockQueue;
    const requests = mock.method(grants, 'request', () => {}).mock;
    const waiting = [1, 2, 3, 4, 5].map(() => cluster.connect());
    for (const { send } of waiting) send('MULTI', 'INCR b', 'INCR a', 'EXEC');
    await cluster.pass(20);
    assert.ok(requests.callCount() > 0);
    assert.deepEqual((await client.run('MULTI', 'INCR b', 'INCR c', 'EXEC')).at(-1), [1, 1]);
    requests.restore();
    for (const { replies } of waiting) await replies();
    assert.deepEqual(await client.run('MGET a b'), [['5', '6']]);
  }));

test('a transaction aborts if it reads what was written after its watched key had expired', () =>
  withScriptedFailover({ slots: 2, network: SLOW_NETWORK }, async (cluster) => {
    await cluster.lead(1);
    cluster.leaders[0]!.transferLeadershipTo(cluster.nodeId(2));
    await cluster.pass(100);
    await cluster.settle();
    const [watcher, other] = [cluster.connect(), cluster.connect()];
    const links = 10;
    await watcher.run(...Array.from({ length: links }, (_, at) => `SET {b}${at} {b}${at + 1}`));
    await watcher.run('SET a lease PX 100', 'WATCH a');
    // Each key of the chain costs another round trip.
    const lastValue = `${"redis.call('get',".repeat(links + 1)}'{b}0'${')'.repeat(links + 1)}`;
    watcher.send('MULTI', `EVAL return(redis.call('set',KEYS[1],${lastValue})) 1 {a}out`, 'EXEC');
    while ((await other.run('GET a'))[0] !== null) await cluster.pass(1);
    await other.run(`SET {b}${links} late`);
    assert.equal((await watcher.replies()).at(-1), null);
    assert.deepEqual(await other.run('EXISTS {a}out'), [0]);
  }));

test('a large transaction with an expiring watched key commits while a script waits for its locks', () =>
  withScriptedFailover({ slots: 1, network: SLOW_NETWORK }, async (cluster) => {
    const [watcher, other] = [cluster.connect(), cluster.connect()];
    await watcher.run('SET lease 1 EX 3600', 'SELECT 1', 'SET n 0', 'SELECT 0');
    await cluster.lead(1);
    await watcher.run('WATCH lease');
    watcher.send('MULTI', `EXISTS ${KEYS.join(' ')}`, 'SELECT 1', 'INCR n', 'EXEC');
    await cluster.sim.wait('the locks', 1000, () =>
      cluster.leaders.some(({ state }) => !state.locks.isEmpty),
    );
    // In a table with one slot, a script waits for all locks, and no new lock is granted in the meantime.
    assert.deepEqual(await other.run("EVAL return(redis.call('incr',KEYS[1])) 1 unrelated"), [1]);
    assert.deepEqual((await watcher.replies()).at(-1), [0, 'OK', 1]);
  }));

test('a read that follows a write, which a large watching transaction has missed, sees that transaction', () =>
  withScriptedFailover({ slots: 2, network: SLOW_NETWORK }, async (cluster) => {
    await cluster.lead(1);
    const [watcher, other] = [cluster.connect(), cluster.connect()];
    await watcher.run('SET {b}lease 1 EX 3600');
    cluster.leaders.find(({ state }) => state.find('{b}lease'))!.transferLeadershipTo(cluster.nodeId(2));
    await cluster.pass(100);
    await cluster.settle();
    const keys = KEYS.slice(0, 1100).map((key) => `{a}${key}`);
    const missed: number[] = [];
    for (let round = 1; round <= 14; round++) {
      await watcher.run('DEL {a}new', 'WATCH {b}lease');
      watcher.send('MULTI', `EXISTS ${keys.join(' ')}`, 'KEYS *new', `SET {b}x ${round}`, 'EXEC');
      await cluster.pass(5 * round);
      await other.run('SET {a}new 1');
      const [value] = await other.run('GET {b}x');
      const [, listed] = (await watcher.replies()).at(-1) as [number, string[]];
      if (listed.length > 0) continue;
      missed.push(round);
      assert.equal(value, `${round}`);
    }
    assert.ok(missed.length > 0);
  }));

test('a large watching transaction that counts keys commits beside other writers on a very slow network', () =>
  withScriptedFailover(
    { slots: 2, network: { ...SLOW_NETWORK, delayUsMin: 15_000, delayUsMax: 15_000 } },
    async (cluster) => {
      await cluster.lead(1);
      const watcher = cluster.connect();
      await watcher.run('SET {b}lease 1 EX 3600');
      cluster.leaders.find(({ state }) => state.find('{b}lease'))!.transferLeadershipTo(cluster.nodeId(2));
      await cluster.pass(400);
      await cluster.settle();
      const writers = ['a', 'b', 'a', 'b'].map((tag) => ({ ...cluster.connect(), tag }));
      const writes = every(cluster.sim.machines[0]!.proc!, 10, () => {
        writers.push(writers.shift()!);
        writers[0]!.send(`INCR {${writers[0]!.tag}}noise`);
      });
      const keys = KEYS.slice(0, 1100).map((key) => `{a}${key}`);
      await watcher.run('WATCH {b}lease');
      const replies = await watcher.run('MULTI', `EXISTS ${keys.join(' ')}`, 'DBSIZE', 'SET {b}x 1', 'EXEC');
      writes.cancel();
      assert.deepEqual(replies.at(-1), [0, 3, 'OK']);
    },
  ));

test('a transaction that counts keys leaves no grant behind, even in a slot that it has not changed', () =>
  withScriptedFailover({ slots: 2, network: SLOW_NETWORK }, async (cluster) => {
    await cluster.lead(1);
    const { scheduler, machines } = cluster.sim;
    const client = cluster.connect();
    const writers = [1, 2, 3, 4].map((id) => ({ ...cluster.connect(), id }));
    await client.run('MSET {a}1 0 {a}2 0 {a}3 0 {a}4 0 {b}1 0 {b}2 0 {b}3 0 {b}4 0');
    const writes = every(machines[0]!.proc!, 10, () => {
      const writer = writers.shift()!;
      writer.send('MULTI', `INCR {a}${writer.id}`, `INCR {b}${writer.id}`, 'EXEC');
      writers.push(writer);
    });
    await cluster.pass(50);
    assert.deepEqual((await client.run('MULTI', 'DBSIZE', 'SET {b}key 1', 'EXEC')).at(-1), [8, 'OK']);
    writes.cancel();
    const startedMs = scheduler.nowMs;
    await client.run('SET {a}other 1');
    assert.ok(scheduler.nowMs - startedMs < 40, 'the write takes a few simulated round trips');
  }));

const SCAN_ALL = `EVAL 'local cursor, keys = "0", {}
  repeat
    local page = redis.call("SCAN", cursor, "COUNT", ARGV[1])
    cursor = page[1]
    for _, key in ipairs(page[2]) do keys[#keys + 1] = key end
  until cursor == "0"
  table.sort(keys)
  return keys' 0`;
/** Exceeding the memory limit rolls back a write that a scan has already seen. */
const ROLLED_BACK = `EVAL 'redis.call("SET", ARGV[1], 1) redis.call("SCAN", 0) return ("x"):rep(2 ^ 29)' 0`;

for (const slots of [1, 2])
  test(`scans see the earlier writes of their transaction in ${slots} slots`, () =>
    withPipeline(slots, async (send) => {
      const random = seededRandom(slots);
      const live = new Set<string>();
      for (let round = 0; round < 4; round++) {
        const lines: string[] = [];
        const expected: string[][] = [];
        for (let step = 0; step < 150; step++) {
          const [key, choice] = [KEYS[random.below(80)]!, random.below(10)];
          if (step === 20) lines.push(`${ROLLED_BACK} ${key}`);
          else if (step === 100 && round === 2) {
            lines.push('FLUSHDB');
            live.clear();
          } else if (choice === 0) {
            lines.push(`${SCAN_ALL} ${1 + random.below(12)}`);
            expected.push([...live].sort());
          } else {
            lines.push(choice < 4 ? `DEL ${key}` : `SET ${key} 1`);
            live[choice < 4 ? 'delete' : 'add'](key);
          }
        }
        assert.deepEqual(((await exec(send, lines)) as unknown[]).filter(Array.isArray), expected);
      }
    }));
