/** Scripts and functions behave as on one Redis server, whatever databases, slots and nodes they involve. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { Node } from '../../src/node/node.js';
import type { TopologyView } from '../../src/node/topology/topology-view.js';
import { Slot } from '../../src/slot/slot.js';
import { ASYNC_TABLE } from './async-workload.js';
import { plain } from './failover-workload.js';
import { PREVIOUS_LEVEL, raiseLevel } from './mixed-cluster.js';
import { asyncTable, type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

/** The test client separates arguments with spaces. */
const tabs = (code: string): string => code.replaceAll(' ', '\t');
const script = (code: string): string => `EVAL ${tabs(code)} 0`;
const library = (name: string, body: string): string =>
  `FUNCTION LOAD REPLACE ${tabs(`#!lua name=${name}\n${body}`)}`;
const constant = (name: string, value: number, functionName = name): string =>
  library(name, `redis.register_function('${functionName}', function() return ${value} end)`);
const NOT_FOUND = /Function not found/;

async function inDatabase(cluster: ScriptedFailover, database: number | string, machine = 1) {
  const client = cluster.connect(machine);
  assert.deepEqual(await client.run(`SELECT ${database}`), ['OK']);
  await cluster.settle();
  return client;
}

for (const slots of [1, 2])
  test(`the numbered databases share their libraries, with ${slots} slots`, () =>
    withScriptedFailover({ slots, asyncTable: asyncTable(1) }, async (cluster) => {
      const [zero, one] = [cluster.connect(1), await inDatabase(cluster, 1, 2)];
      const named = await inDatabase(cluster, ASYNC_TABLE);
      await cluster.placeLeaders(slots === 1 ? [1, 2, 3] : [1, 2, 3, 3]);
      await zero.run(constant('f', 1));
      assert.deepEqual(await one.run('FCALL f 0', constant('f', 2), 'FCALL f 0'), [1, 'f', 2]);
      assert.deepEqual(await zero.run('FCALL f 1 a', 'FCALL f 1 b'), [2, 2]);
      assert.match(JSON.stringify(await named.run('FCALL f 0')), NOT_FOUND);

      const [called, listed] = [await inDatabase(cluster, 2, 3), await inDatabase(cluster, 3, 3)];
      assert.deepEqual(await called.run('FCALL f 0'), [2]);
      assert.deepEqual(await listed.run('FUNCTION LIST WITHCODE'), await zero.run('FUNCTION LIST WITHCODE'));
      const block = ['MULTI', constant('g', 3), 'SELECT 1', 'FCALL g 0', 'SELECT 2', 'EXEC'];
      assert.deepEqual((await called.run(...block)).at(-1), ['g', 'OK', 3, 'OK']);

      assert.deepEqual(await listed.run('FUNCTION DELETE f'), ['OK']);
      for (const client of [zero, one, called])
        assert.match(JSON.stringify(await client.run('FCALL f 0')), NOT_FOUND);
      await named.run(constant('h', 4));
      assert.deepEqual(await one.run('FUNCTION FLUSH'), ['OK']);
      for (const client of [zero, one, called]) assert.deepEqual(await client.run('FUNCTION LIST'), [[]]);
      assert.deepEqual(await named.run('FCALL h 0'), [4]);
    }));

test('a slot does not run the old code while the resolution of a change is on its way', ({ mock }) =>
  withScriptedFailover({}, async (cluster) => {
    const [zero, one] = [cluster.connect(1), await inDatabase(cluster, 1, 2)];
    await cluster.placeLeaders([1, 2]);
    await zero.run(constant('f', 1));
    assert.deepEqual(await one.run('FCALL f 0'), [1]);
    const { execute } = Slot.prototype;
    const lossy = mock.method(
      Slot.prototype,
      'execute',
      function (this: Slot<unknown>, ...args: Parameters<typeof execute>) {
        const [{ body }] = args;
        if (body.kind === 'step' && body.command.kind === 'resolve') args[0].done({ kind: 'unknown' });
        else execute.apply(this, args);
      },
    );
    await zero.run(constant('f', 2));
    one.send('FCALL f 0');
    await cluster.pass(50);
    lossy.mock.restore();
    assert.deepEqual(await one.replies(), [2]);
  }));

test('a node that has not learned of a database does not leave its libraries behind', ({ mock }) =>
  withScriptedFailover({}, async (cluster) => {
    const zero = cluster.connect();
    await cluster.lead(1);
    await zero.run(constant('f', 1));
    const { publishedTopology, topology } = Node.prototype;
    const isOutdated = (node: Node): boolean => node.nodeId === cluster.nodeId(1);
    let outdated: TopologyView | undefined;
    const freeze = (original: typeof topology) =>
      function (this: Node) {
        if (isOutdated(this)) outdated ??= original.call(this);
        return isOutdated(this) ? outdated! : original.call(this);
      };
    mock.method(Node.prototype, 'topology', freeze(topology));
    mock.method(Node.prototype, 'publishedTopology', freeze(publishedTopology));
    await zero.run('GET a');
    const one = cluster.connect(2);
    await one.run('SELECT 1');
    await cluster.pass(500);
    assert.deepEqual(await one.run('FCALL f 0'), [1]);
    assert.match(String(await zero.run(constant('f', 2))), /^TRYAGAIN/);
    mock.restoreAll();
    await zero.run(constant('f', 2));
    assert.deepEqual(await one.run('FCALL f 0'), [2]);
  }));

test('the libraries that each database had before the upgrade are kept', () =>
  withScriptedFailover({ slots: 2, featureLevel: PREVIOUS_LEVEL }, async (cluster) => {
    const [zero, one] = [cluster.connect(), await inDatabase(cluster, 1)];
    await zero.run(constant('a', 1), constant('same', 10), constant('x', 20, 'clash'));
    await one.run(constant('b', 2), constant('same', 11), constant('y', 21, 'clash'));
    raiseLevel(cluster.sim);
    await cluster.sim.wait(
      'the upgrade',
      20_000,
      () => cluster.sim.placement.topology?.featureLevel === FEATURE_LEVEL,
    );
    await cluster.pass(200);

    const clients = [cluster.connect(), await inDatabase(cluster, 1)];
    const callAll = async (name: string) => {
      const replies = [];
      for (const client of clients) replies.push(...(await client.run(`FCALL ${name} 0`)));
      return replies;
    };
    assert.deepEqual(
      [await callAll('a'), await callAll('b')],
      [
        [1, 1],
        [2, 2],
      ],
    );
    await clients[0]!.run(constant('c', 3));
    assert.deepEqual(
      [await callAll('same'), await callAll('clash')],
      [
        [10, 11],
        [20, 21],
      ],
    );
    await clients[0]!.run(constant('same', 12));
    await clients[1]!.run('FUNCTION DELETE y');
    assert.deepEqual(
      [await callAll('same'), await callAll('clash')],
      [
        [12, 12],
        [20, 20],
      ],
    );
  }));

test('FLUSHALL in a script empties all numbered databases', () =>
  withScriptedFailover({ slots: 2, asyncTable: asyncTable(1) }, async (cluster) => {
    const clients = [cluster.connect(), await inDatabase(cluster, 1), await inDatabase(cluster, ASYNC_TABLE)];
    await cluster.placeLeaders([1, 2, 3, 3]);
    const flush = script(`redis.call('FLUSHALL') return redis.call('INCR', 'c')`);
    for (const [at, expected] of [
      [1, 0, 2],
      [0, 1, 2],
      [2, 2, 1],
    ].entries()) {
      for (const client of clients) await client.run('FLUSHDB', 'MSET a 1 b 1');
      assert.deepEqual(await clients[at]!.run('GET a', flush, 'GET a'), ['1', 1, null]);
      for (const [other, client] of clients.entries())
        assert.deepEqual(await client.run('DBSIZE'), [expected[other]]);
    }
  }));

test('a user that is limited to one database changes no other through a script or a library', () =>
  withScriptedFailover({}, async (cluster) => {
    const [zero, one] = [cluster.connect(), await inDatabase(cluster, 1)];
    assert.deepEqual(
      await zero.run('SET a 1', constant('f', 1), 'ACL SETUSER app on >secret ~* +@all db=1'),
      ['OK', 'f', 'OK'],
    );
    await cluster.pass(200);
    assert.deepEqual(await one.run('AUTH app secret', 'SELECT 1', 'SET a 1', 'FCALL f 0'), [
      'OK',
      'OK',
      'OK',
      1,
    ]);
    assert.deepEqual(await one.run(script(`return redis.call('FLUSHALL')`), 'DBSIZE'), ['OK', 0]);
    assert.match(JSON.stringify(await one.run(constant('f', 2))), /NOPERM/);
    assert.deepEqual(await zero.run('DBSIZE', 'FCALL f 0'), [1, 1]);
  }));

test('PUBLISH in a script counts the receivers on all nodes', () =>
  withScriptedFailover({}, async (cluster) => {
    const subscribers = [1, 2, 2, 2, 3].map((machine) => cluster.connect(machine));
    for (const [at, subscriber] of subscribers.entries()) {
      await subscriber.run('HELLO 3');
      subscriber.send('SUBSCRIBE news', ...(at > 2 ? ['PSUBSCRIBE n*', 'SSUBSCRIBE news'] : []));
    }
    const check = async (expected: readonly number[]) => {
      await cluster.pass(200);
      const commands = ['PUBLISH news x', 'SPUBLISH news x', 'PUBLISH other x'];
      const scripts = commands.map((command) =>
        script(`return redis.call('${command.replaceAll(' ', "','")}')`),
      );
      assert.deepEqual(await cluster.connect().run(...commands, ...scripts), [...expected, ...expected]);
    };
    await cluster.lead(1);
    await check([7, 2, 0]);
    subscribers[1]!.send('UNSUBSCRIBE');
    await check([6, 2, 0]);
    // The node that runs the script learns the numbers again after its restart.
    await cluster.crash(1);
    await cluster.lead(1);
    await check([5, 2, 0]);
  }));

const COUNTER = library(
  'counter',
  `local count, seen = 0, {}
  redis.register_function('next', function() count = count + 1 return count end)
  redis.register_function('store', function(keys) count = count + 1 redis.call('SET', 'b', count) return count end)
  redis.register_function('slow', function() count = count + 1 for i = 1, 3000000 do end return count end)
  redis.register_function('add', function(keys, args) seen[#seen + 1] = args[1] return table.concat(seen) end)`,
);

test("a library's variables persist until it is loaded again", () =>
  withScriptedFailover({ slots: 2, asyncTable: asyncTable(1) }, async (cluster) => {
    const [zero, one] = [cluster.connect(2), await inDatabase(cluster, 1)];
    const named = await inDatabase(cluster, ASYNC_TABLE);
    await cluster.lead(1);
    for (const client of [zero, named]) await client.run(COUNTER);
    // This pipeline is tried as a read first, and the slow function starts over.
    const calls = ['next', 'next', 'store', 'slow', 'next'].map((name) => `FCALL ${name} 0`);
    assert.deepEqual(await zero.run(...calls), [1, 2, 3, 4, 5]);
    assert.deepEqual(await one.run('FCALL next 0', 'FCALL add 0 x', 'FCALL add 0 y'), [6, 'x', 'xy']);
    assert.deepEqual(await named.run('FCALL next 0'), [1]);
    assert.deepEqual(await zero.run(constant('other', 1), 'FCALL next 0'), ['other', 7]);
    assert.deepEqual(await zero.run(COUNTER, 'FCALL next 0'), ['counter', 1]);
  }));

test('concurrent calls never get the same value of a counter', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.lead(1);
    const clients = Array.from({ length: 6 }, (_, at) => cluster.connect(1 + (at % 3)));
    await clients[0]!.run(COUNTER);
    for (let at = 0; at < 300; at++) {
      clients[at % clients.length]!.send(`FCALL ${at % 7 < 3 ? 'store' : 'next'} 0`);
      await cluster.pass(0.2);
    }
    const values = new Set<unknown>();
    for (const client of clients) for (const value of await client.replies()) values.add(value);
    assert.equal(values.size, 300);
  }));

test("a library's variables survive a split, in both halves", () =>
  withScriptedFailover({}, async (cluster) => {
    const client = cluster.connect();
    await cluster.lead(1);
    assert.deepEqual(await client.run(COUNTER, 'FCALL next 0'), ['counter', 1]);
    await cluster.setSlots('default', 2);
    await cluster.lead(1);
    for (const [at, key] of [...'abab'].entries())
      assert.deepEqual(await client.run(`FCALL next 1 ${key}`), [at + 2]);
  }));

test("a run that has only guessed a key's value leaves nothing in large variables", () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.placeLeaders([1, 2]);
    const client = cluster.connect();
    const cache = library(
      'cache',
      `local values, padding = {}, {}
      redis.register_function('pad', function() for i = 1, 90 do padding[i] = i .. string.rep('x', 100000) end end)
      redis.register_function('cached', function(keys, args)
        values[args[1]] = values[args[1]] or redis.call('GET', args[1]) or 'missing'
        return values[args[1]]
      end)`,
    );
    await client.run(cache, 'MSET a 1 b 2', 'FCALL pad 0');
    // The second call fills the journal, and its key is on another node.
    const replies = await client.run('MULTI', 'SET b 2', 'FCALL cached 0 b', 'FCALL cached 0 a', 'EXEC');
    assert.deepEqual(replies.at(-1), ['OK', '2', '1']);
  }));

test("MONITOR reports a script's calls in its own database", () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    const { placement, scheduler } = cluster.sim;
    // A database that has been dropped comes back with another table id.
    await inDatabase(cluster, 2);
    await scheduler.settle(placement.pm!.manager.dropTable('2'), 20_000_000, 'the drop');
    await cluster.pass(500);
    const clients = [await inDatabase(cluster, 1), await inDatabase(cluster, 2)];
    await cluster.setSlots('1', 2);
    await cluster.lead(1);
    const databases: string[] = [];
    const monitor = cluster.sim.connect(1, {
      reply: (reply) => void databases.push(...(/\d+(?= lua\])/.exec(String(plain(reply))) ?? [])),
      closed: () => {},
    })!;
    monitor.send(Buffer.from('MONITOR\r\n'));
    await cluster.pass(50);
    for (const client of clients) {
      await client.run(`EVAL ${tabs(`redis.call('SET', KEYS[1], 1)`)} 2 a b`);
      await client.run(`EVAL ${tabs(`redis.call('GET', KEYS[1])`)} 1 a`);
    }
    await cluster.pass(50);
    assert.deepEqual(databases, ['1', '1', '2', '2']);
  }));

/** Returns the memory that the variables of libraries take on machine 1. */
async function stateBytes(cluster: ScriptedFailover): Promise<number> {
  await cluster.pass(10);
  return cluster.leaders[0]!.env.memory.list().find(({ name }) => name === 'library-state')?.usedBytes ?? 0;
}

test("a library's variables are in a memory account, whose limit evicts them", () =>
  withScriptedFailover({}, async (cluster) => {
    await cluster.lead(1);
    const client = cluster.connect();
    await client.run(COUNTER, `FCALL add 0 ${'x'.repeat(50_000)}`);
    assert.ok((await stateBytes(cluster)) > 50_000);
    cluster.leaders[0]!.env.memory.root.children.find(({ name }) => name === 'library-state')!.limitBytes = 1;
    assert.deepEqual(await client.run('FCALL next 0', 'FCALL next 0'), [1, 1]);
    assert.equal(await stateBytes(cluster), 0);
  }));

test('later calls do not copy the memory that one call has needed for a moment', () =>
  withScriptedFailover({}, async (cluster) => {
    await cluster.lead(1);
    const client = cluster.connect();
    const code = library(
      'report',
      `local kept = {}
      redis.register_function('report', function(keys, args)
        local lines = {}
        for i = 1, tonumber(args[1]) do lines[i] = 'row' .. i end
        kept[#kept + 1] = lines[#lines]
        return table.concat(kept, ',')
      end)`,
    );
    await client.run(code);
    const expected = [];
    for (const rows of [1, 100_000, 2, 30_000, 500, 3]) {
      expected.push(`row${rows}`);
      assert.deepEqual(await client.run(`FCALL report 0 ${rows}`), [expected.join()]);
      const bytes = await stateBytes(cluster);
      assert.ok(bytes > 0 && bytes < 1 << 20, `${bytes} bytes after ${rows} rows`);
    }
  }));
