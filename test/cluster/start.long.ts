/**
 * End-to-end tests of `talus start`: its output, common clients, shutdown, and restart with existing data.
 *
 * The tests run in order on one cluster. Its table starts with one slot and is then split. The last tests
 * stop the cluster, restart it and kill its launcher.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Cluster, Redis } from 'ioredis';
import { runTalus } from '../../testkit/admin.js';
import { run } from '../../testkit/child.js';
import { requireDebian } from '../../testkit/debian.js';
import { signal, waitForExit, waitUntil } from '../../testkit/processes.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';

/** The ioredis default of one second is too short for a busy machine. */
const SLOTS_REFRESH_TIMEOUT_MS = 30_000;
let cluster: TalusCluster;
let redisCli: string;

before(async () => {
  redisCli = requireDebian('redis-tools');
  // The launcher's flags override this setting. If its children inherited it, they would all use the same
  // port.
  cluster = await TalusCluster.start({ environment: { TALUS_PORT: '1' } });
});

after(() => cluster?.stop());

async function cli(port: number, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr, code } = await run(redisCli, ['-p', `${port}`, ...args]);
  assert.equal(stderr, '');
  assert.equal(code, 0);
  return stdout.trim();
}

/** Returns a non-cluster client that neither retries nor reconnects. */
function plainClient(node = 1): Redis {
  return new Redis(cluster.respPort(node), { retryStrategy: () => null, maxRetriesPerRequest: 0 });
}

const range = (count: number): readonly number[] => Array.from({ length: count }, (_, i) => i);

test('the launcher prints how to connect and reports that the cluster is ready', () => {
  const { output, port } = cluster;
  assert.match(output, new RegExp(`redis-cli -p ${port}\\b`));
  assert.match(output, new RegExp(`redis-cli -c -p ${port + 100}\\b`));
  assert.match(output, new RegExp(`talus status --pm 127.0.0.1:${cluster.pmPort}`));
  assert.match(output, /ready\n$/);
  assert.deepEqual(cluster.pidFiles(), cluster.names);
});

test('a metric is a counter exactly if its name ends in _total', async () => {
  const text = await (await fetch(`http://127.0.0.1:${cluster.httpPort(1)}/metrics`)).text();
  const types = [...text.matchAll(/^# TYPE (talus_\w+) (\w+)$/gm)].map(([, name, type]) => ({
    name: name!,
    type,
  }));
  const wrong = types.filter(({ name, type }) => (type === 'counter') !== name.endsWith('_total'));
  assert.deepEqual(wrong, []);
  assert.ok(types.length > 30, text);
  assert.match(text, /^talus_binlog_batches_total [1-9]\d*$/m);
});

test('redis-cli sets on one node and gets on another', async () => {
  assert.equal(await cli(cluster.port, 'set', 'a', '1'), 'OK');
  assert.equal(await cli(cluster.port + 1, 'get', 'a'), '1');
  assert.equal(await cli(cluster.port + 2, 'get', 'a'), '1');
});

function clusterClient(): Cluster {
  return new Cluster([{ host: '127.0.0.1', port: cluster.port + 100 }], {
    clusterRetryStrategy: () => null,
    slotsRefreshTimeout: SLOTS_REFRESH_TIMEOUT_MS,
    retryDelayOnFailover: 0,
    retryDelayOnClusterDown: 0,
    maxRedirections: 4,
    redisOptions: { autoResendUnfulfilledCommands: false, maxRetriesPerRequest: 0 },
  });
}

const portsOf = (client: Cluster, role: 'master' | 'slave'): readonly number[] =>
  client
    .nodes(role)
    .map((node) => node.options.port!)
    .sort();

const SCRIPT = "redis.call('set', ARGV[1], redis.call('dbsize')) return #redis.call('keys', '*')";

test('a new table has one slot, so whole-keyspace commands work in transactions and scripts', async () => {
  assert.match(cluster.output, /^table default: 1 slot, 3 replicas, every slot has a leader: ready$/m);
  const client = plainClient();
  try {
    await client.mset('b', '2', 'c', '3');
    assert.deepEqual(await client.multi().set('d', 4).dbsize().keys('[bc]').exec(), [
      [null, 'OK'],
      [null, 4],
      [null, ['b', 'c']],
    ]);
    assert.equal(await client.eval(SCRIPT, 0, 'seen'), 5);
    assert.equal(await client.get('seen'), '4');
  } finally {
    client.disconnect();
  }
});

test('a cluster client sees one master with two replicas, and can read from the replicas', async () => {
  const client = clusterClient();
  const reader = new Cluster([{ host: '127.0.0.1', port: cluster.port + 101 }], {
    scaleReads: 'slave',
    slotsRefreshTimeout: SLOTS_REFRESH_TIMEOUT_MS,
  });
  try {
    await client.set('master', 'writes');
    assert.deepEqual([portsOf(client, 'master').length, portsOf(client, 'slave').length], [1, 2]);
    for (const _ of range(20)) assert.equal(await reader.get('master'), 'writes');
    const replicas = new Set(portsOf(client, 'slave'));
    const served = async (port: number): Promise<number> => {
      const stats = await cli(port, 'info', 'commandstats');
      return Number(/cmdstat_get:calls=(\d+)/.exec(stats)?.[1] ?? 0);
    };
    for (const port of replicas) assert.ok((await served(port)) > 0, `port ${port} served no reads`);
  } finally {
    client.disconnect();
    reader.disconnect();
  }
});

test('a table is split into the requested number of slots', async () => {
  const args = ['table', 'slots', 'default', '4', '--wait', '--pm', cluster.pmAddress];
  const { code, stdout, stderr } = await runTalus(...args);
  assert.equal(code, 0, stdout + stderr);
  const isSpread = async (): Promise<boolean> => {
    const led = await Promise.all([1, 2, 3].map((node) => cluster.metric(node, 'talus_slots_led')));
    return led.every((count) => count > 0);
  };
  assert.ok(await waitUntil(isSpread, 60_000), 'each node leads at least one slot');
});

test('redis-cli -c follows MOVED on the cluster ports', async () => {
  const redirected = await run(redisCli, ['-c', '-p', `${cluster.port + 100}`], {
    input: range(20)
      .map((i) => `set moved:${i} ${i}\nget moved:${i}\n`)
      .join(''),
  });
  const replies = redirected.stdout
    .trim()
    .split('\n')
    .filter((line) => !line.startsWith('->'));
  assert.deepEqual(
    replies,
    range(20).flatMap((i) => ['OK', `${i}`]),
  );
  const { stdout } = await run(redisCli, ['-p', `${cluster.port + 100}`], {
    input: range(20)
      .map((i) => `get moved:${i}\n`)
      .join(''),
  });
  assert.match(
    stdout,
    /^MOVED \d+ 127\.0\.0\.1:\d+$/m,
    'without -c, a key with another leader returns MOVED',
  );
});

test('a cluster client finds all nodes from one seed', async () => {
  const client = clusterClient();
  try {
    const sets = await Promise.all(range(500).map((i) => client.set(`cluster:${i}`, `value ${i}`)));
    assert.ok(sets.every((reply) => reply === 'OK'));
    const values = await Promise.all(range(500).map((i) => client.get(`cluster:${i}`)));
    assert.deepEqual(
      values,
      range(500).map((i) => `value ${i}`),
    );
    assert.deepEqual(
      portsOf(client, 'master'),
      [100, 101, 102].map((offset) => cluster.port + offset),
    );
  } finally {
    client.disconnect();
  }
});

test('a non-cluster client can run pipelines and multi-slot commands', async () => {
  const client = plainClient(1);
  const other = plainClient(2);
  try {
    await client.flushall();
    assert.equal(await other.dbsize(), 0);
    const pipeline = client.pipeline();
    for (const i of range(300)) pipeline.set(`p:${i}`, i).incr(`p:${i}`);
    const replies = await pipeline.exec();
    assert.deepEqual(
      replies,
      range(300).flatMap((i) => [
        [null, 'OK'],
        [null, i + 1],
      ]),
    );
    await client.mset(Object.fromEntries(range(50).map((i) => [`m:${i}`, `${i}`])));
    assert.deepEqual(await other.mget(range(51).map((i) => `m:${i}`)), [...range(50).map(String), null]);
    assert.equal(await other.exists('m:1', 'm:2', 'm:2', 'm:none'), 3);
    assert.equal(await client.dbsize(), 350);
    assert.equal((await client.keys('m:*')).length, 50);
    assert.deepEqual(
      await scanAll(other, 'p:*'),
      range(300)
        .map((i) => `p:${i}`)
        .sort(),
    );
    assert.equal(await other.del(...range(60).map((i) => `m:${i}`)), 50);
    assert.equal(await client.dbsize(), 300);
    assert.equal(await client.flushall(), 'OK');
    assert.equal(await other.dbsize(), 0);
    assert.deepEqual(await other.keys('*'), []);
  } finally {
    client.disconnect();
    other.disconnect();
  }
});

async function scanAll(client: Redis, match: string): Promise<readonly string[]> {
  const found = new Set<string>();
  for await (const keys of client.scanStream({ match, count: 50 })) for (const key of keys) found.add(key);
  return [...found].sort();
}

test('keys expire consistently on every node', async () => {
  const [first, second] = [plainClient(1), plainClient(3)];
  try {
    await first.set('short', 'life', 'PX', 300);
    assert.equal(await second.set('long', 'life', 'EX', 100), 'OK');
    assert.ok((await first.ttl('long')) > 90);
    assert.equal(await second.ttl('none'), -2);
    assert.equal(await first.persist('long'), 1);
    assert.equal(await second.ttl('long'), -1);
    assert.ok(await waitUntil(async () => (await second.get('short')) === null, 30_000));
    assert.equal(await first.exists('short'), 0, 'a key that was seen as expired stays expired');
    assert.equal(await first.dbsize(), 1);
  } finally {
    first.disconnect();
    second.disconnect();
  }
});

test('redis-benchmark completes without errors', async () => {
  const args = ['-p', `${cluster.port}`, '-t', 'set,get', '-c', '50', '-r', '100000', '-q'];
  for (const load of [
    ['-n', '5000'],
    ['-n', '50000', '-P', '16'],
  ]) {
    const { code, stdout, stderr } = await run('redis-benchmark', [...args, ...load]);
    assert.equal(code, 0, stderr);
    assert.doesNotMatch(stdout + stderr, /error/i);
    assert.match(stdout, /SET: [\d.]+ requests per second/);
    assert.match(stdout, /GET: [\d.]+ requests per second/);
  }
});

test('Ctrl-C stops everything, and the next start finds the data', async () => {
  await cli(cluster.port, 'set', 'kept', 'through the night');
  cluster.interrupt();
  assert.deepEqual(await cluster.launcherExit(), { code: 0, signal: null });
  assert.deepEqual(cluster.processes(), []);
  assert.deepEqual(cluster.pidFiles(), []);
  await cluster.launch();
  assert.equal(await cli(cluster.port + 2, 'get', 'kept'), 'through the night');
});

test('a second Ctrl-C terminates the launcher, and its children still shut down cleanly', async () => {
  const pids = Object.values(cluster.pids());
  cluster.interrupt();
  assert.ok(await waitUntil(async () => !(await cluster.isReady(1)), 30_000, 5), 'node-1 does not stop');
  signal(cluster.launcherPid, 'SIGINT');
  for (const pid of pids) assert.ok(await waitForExit(pid, 30_000), `process ${pid} is still running`);
  assert.deepEqual(cluster.pidFiles(), []);
  await cluster.launch();
  assert.equal(await cli(cluster.port, 'get', 'kept'), 'through the night');
});

test('the child processes exit when the launcher is killed', async () => {
  const pids = Object.values(cluster.pids());
  signal(cluster.launcherPid, 'SIGKILL');
  for (const pid of pids) assert.ok(await waitForExit(pid, 30_000), `process ${pid} is still running`);
  assert.deepEqual(cluster.pidFiles(), []);
  await cluster.launch();
  assert.equal(await cli(cluster.port, 'get', 'kept'), 'through the night');
});
