/** The cluster port, as a Redis Cluster client uses it while leaders move and slots split and merge. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ScriptedClient, type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';
import { setSlotCount } from './split-merge-scenario.js';

const KEYS = Array.from({ length: 60 }, (_, at) => `key${at}`).sort();
const MACHINES = [1, 2, 3];
/** Longer than a change affects SCAN. */
const QUIET_MS = 310_000;

/** Returns the machines that CLUSTER SLOTS names as masters. */
async function mastersOf(cluster: ScriptedFailover): Promise<number[]> {
  const names: unknown[] = [];
  for (const machine of MACHINES)
    names.push(...(await cluster.connect(machine, 'cluster').run('CLUSTER MYID')));
  const [ranges] = (await cluster.connect(1, 'cluster').run('CLUSTER SLOTS')) as [
    [number, number, unknown[]][],
  ];
  return MACHINES.filter((machine) => ranges.some(([, , master]) => master[2] === names[machine - 1]));
}

/** Scans one master after another, with a new connection for each call. `beforeCall` gets the number of the call. */
async function scanMasters(
  cluster: ScriptedFailover,
  beforeCall?: (call: number) => unknown,
): Promise<string[]> {
  const found: string[] = [];
  let call = 0;
  for (const machine of await mastersOf(cluster)) {
    let cursor = '0';
    do {
      await beforeCall?.(call++);
      const [reply] = await cluster.connect(machine, 'cluster').run(`SCAN ${cursor} COUNT 12`);
      assert.ok(Array.isArray(reply), String(reply));
      [cursor] = reply;
      assert.ok(Number.isSafeInteger(Number(cursor)));
      found.push(...reply[1]);
    } while (cursor !== '0');
  }
  return found.sort();
}

function withKeys(
  leaders: readonly number[],
  body: (cluster: ScriptedFailover) => Promise<void>,
): Promise<void> {
  return withScriptedFailover({ slots: leaders.length }, async (cluster) => {
    await cluster.connect().run(`MSET ${KEYS.join(' v ')} v`);
    await cluster.placeLeaders(leaders);
    await body(cluster);
  });
}

/** Makes the nodes' record of changes older, because simulating minutes is slow. */
function age(cluster: ScriptedFailover): void {
  for (const { node } of cluster.sim.machines) {
    const { history } = node!.leaders as unknown as {
      history: { groups: Map<number, { changedAtMs: number }> };
    };
    for (const group of history.groups.values()) group.changedAtMs -= QUIET_MS;
  }
}

test('the masters return each key once when the leaders are stable', () =>
  withKeys([1, 2, 3, 2], async (cluster) => {
    await cluster.pass(QUIET_MS);
    assert.deepEqual(await scanMasters(cluster), KEYS);
  }));

test('a single master returns each key once, even if it loses its slots', () =>
  withKeys([1, 1, 1, 1], async (cluster) => {
    assert.deepEqual(
      await scanMasters(cluster, (call) => call === 2 && cluster.placeLeaders([2, 3, 1, 2])),
      KEYS,
    );
  }));

const CHANGES: Readonly<Record<string, (cluster: ScriptedFailover) => Promise<void>>> = {
  'a leader moves to an earlier master': (cluster) => cluster.placeLeaders([1, 1, 1, 2]),
  'two masters swap slots': (cluster) => cluster.placeLeaders([2, 1, 2, 1]),
  'a leader moves to a new master': (cluster) => cluster.placeLeaders([1, 2, 3, 3]),
  'the table gets a new home': (cluster) => cluster.lead(3),
  'a master restarts': (cluster) => cluster.crash(2),
  'the slots split': (cluster) => cluster.setSlots('default', 8),
  'the slots merge': (cluster) => cluster.setSlots('default', 2),
};

for (const [name, change] of Object.entries(CHANGES))
  test(`SCAN misses no key if ${name}`, async () => {
    for (let at = 0; at < 7; at++)
      await withKeys([1, 2, 1, 2], async (cluster) => {
        age(cluster);
        const found = await scanMasters(cluster, (call) => call === at && change(cluster));
        assert.deepEqual([...new Set(found)], KEYS, `before call ${at}`);
      });
  });

test('SCAN and KEYS wait for a slot that has no leader', () =>
  withKeys([1, 2, 1, 3], async (cluster) => {
    age(cluster);
    cluster.sim.stopMachine(cluster.sim.machines[2]!, 'kill');
    await cluster.sim.wait('the failure', 5000, () =>
      [0, 1].every((at) =>
        cluster.sim.groupIds().some((id) => !cluster.sim.machines[at]!.node!.leaders.get(id)),
      ),
    );
    const clients = ['SCAN 0 COUNT 1000', 'KEYS *'].map((command) =>
      [1, 2].map((machine) => {
        const client = cluster.connect(machine, 'cluster');
        client.send(command);
        return client;
      }),
    );
    const found = new Set<unknown>();
    for (const client of clients[1]!) for (const key of (await client.replies()).flat()) found.add(key);
    assert.deepEqual([...found].sort(), KEYS);
    assert.deepEqual([...new Set(await finishScan(clients[0]![0]!))].sort(), KEYS);
  }));

async function finishScan(client: ScriptedClient): Promise<string[]> {
  const found: string[] = [];
  for (;;) {
    const [[cursor, keys]] = (await client.replies()) as [[string, string[]]];
    found.push(...keys);
    if (cursor === '0') return found;
    client.send(`SCAN ${cursor} COUNT 1000`);
  }
}

/** Sends the commands to the node that does not redirect the key. */
async function runOnMaster(
  cluster: ScriptedFailover,
  key: string,
  ...commands: string[]
): Promise<unknown[]> {
  return (await connectToMaster(cluster, key)).run(...commands);
}

async function connectToMaster(cluster: ScriptedFailover, key: string): Promise<ScriptedClient> {
  for (const machine of MACHINES) {
    const client = cluster.connect(machine, 'cluster');
    if (typeof (await client.run(`EXISTS ${key}`))[0] === 'number') return client;
  }
  return assert.fail(`no node serves ${key}`);
}

const script = (body: string): string => `EVAL ${body.replaceAll(' ', '\t')}`;
const CROSS_SLOT = "CROSSSLOT Keys in request don't hash to the same slot";

for (const leaders of [[1], [1, 1], [1, 2]])
  test(`commands, transactions and scripts follow the rules of Redis Cluster (leaders ${leaders})`, () =>
    withKeys(leaders, async (cluster) => {
      const run = (...commands: string[]) => runOnMaster(cluster, 'a', ...commands);
      assert.deepEqual(await run('MSET a 1 {a}x 2', 'MGET a {a}x', 'MSET a 3 b 3', 'DEL a b', 'GET a'), [
        'OK',
        ['1', '2'],
        CROSS_SLOT,
        CROSS_SLOT,
        '1',
      ]);
      const undeclared = `${script("return redis.call('INCR', '{a}x')")} 1 a`;
      assert.deepEqual((await run('WATCH a', 'MULTI', 'INCR a', undeclared, 'EXEC')).at(-1), [2, 3]);
      assert.deepEqual(await run(`${script('return 1')} 2 a b`), [CROSS_SLOT]);
      const watcher = await connectToMaster(cluster, 'a');
      await watcher.run('WATCH {a}x');
      await run(undeclared);
      assert.deepEqual((await watcher.run('MULTI', 'INCR a', undeclared, 'EXEC')).at(-1), null);
      if (leaders.length === 1) return;
      assert.match(String((await run('MULTI', 'INCR a', 'INCR b', 'EXEC')).at(-1)), /^EXECABORT/);
      const stray = `${script("redis.call('INCR', 'a') redis.call('SET', 'b', 1)")} 1 a`;
      const [rejected, ...rest] = await run(stray, 'GET a');
      assert.match(String(rejected), /non local key|CROSSSLOT/);
      assert.deepEqual([rest, await cluster.connect().run('EXISTS b')], [['2'], [0]]);
    }));

test('a script without keys gives the same result alone, in a pipeline and in a transaction', () =>
  withKeys([1, 1], async (cluster) => {
    const client = cluster.connect(1, 'cluster');
    for (const key of ['a', 'b']) {
      const call = `${script(`return redis.call('EXISTS', '{${key}}absent')`)} 0`;
      const [alone] = await client.run(call);
      for (const other of ['a', 'b']) {
        assert.equal((await client.run(`INCR ${other}`, call)).at(-1), alone);
        assert.equal((await client.run('MULTI', `INCR ${other}`, call, 'EXEC')).flat().at(-1), alone);
      }
    }
  }));

/** Unlike `placeLeaders`, this does not wait for the slots to be idle, which they never are under load. */
async function moveLeaders(cluster: ScriptedFailover, machines: readonly number[]): Promise<void> {
  const nodeIds = machines.map((machine) => cluster.nodeId(machine));
  for (const [at, slot] of cluster.leaders.entries()) slot.transferLeadershipTo(nodeIds[at]!);
  const haveMoved = () => cluster.leaders.map(({ leaderNodeId }) => leaderNodeId).join() === nodeIds.join();
  await cluster.sim.wait('the leaders to move', 5000, haveMoved);
  await cluster.pass(100);
}

const FAULTS: Readonly<Record<string, (cluster: ScriptedFailover) => Promise<void>>> = {
  'a leadership transfer': (cluster) => moveLeaders(cluster, [1, 2]),
  'a new home': (cluster) => moveLeaders(cluster, [2, 2]),
  'a partition': async (cluster) => {
    cluster.clog(1, 2, 3);
    await cluster.pass(700);
    for (const to of [2, 3]) cluster.sim.network.heal(cluster.nodeId(1), cluster.nodeId(to));
  },
  'a split': (cluster) => setSlotCount(cluster.sim, 4),
  'a merge': (cluster) => setSlotCount(cluster.sim, 1),
};

/** Each unit increments a key and its twin, and its last reply is the new count. */
function unitsFor(key: string): string[][] {
  const twin = `{${key}}twin`;
  return [
    ['MULTI', `INCR ${twin}`, `INCR ${key}`, 'EXEC'],
    [`${script(`redis.call('INCR', '${twin}') return redis.call('INCR', KEYS[1])`)} 1 ${key}`],
  ];
}

for (const [name, fault] of Object.entries(FAULTS))
  test(`each unit of a pipeline runs once and in order, or is rejected, during ${name}`, () =>
    withKeys([1, 1], async (cluster) => {
      const counts = { a: 0, b: 0 };
      const client = cluster.connect(1, 'cluster');
      const sent: { key: 'a' | 'b'; size: number }[] = [];
      let isOver = false;
      const sendMore = (): void => {
        if (isOver) return;
        for (const key of ['a', 'b'] as const)
          for (const unit of unitsFor(key)) {
            client.send(...unit);
            sent.push({ key, size: unit.length });
          }
        cluster.sim.scheduler.after(sent.length < 200 ? 700 : 10_000, 'pipeline', undefined, sendMore);
      };
      sendMore();
      await cluster.pass(10);
      await fault(cluster);
      await cluster.pass(50);
      isOver = true;
      const replies = await client.replies();
      for (const { key, size } of sent) {
        const reply = [replies.splice(0, size).at(-1)].flat().at(-1);
        if (typeof reply === 'number') assert.equal(reply, ++counts[key]);
        else assert.match(String(reply), /^(MOVED|EXECABORT) /);
      }
      const { a, b } = counts;
      assert.ok(a > 0 && b > 0);
      assert.deepEqual(await cluster.connect(3).run('MGET a {a}twin b {b}twin'), [[a, a, b, b].map(String)]);
    }));
