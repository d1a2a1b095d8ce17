/**
 * End-to-end tests of a range-partitioned table. To clients it is a single Redis whose keys are sorted by
 * name, regardless of the number of slots.
 */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { Cluster } from 'ioredis';
import { signal } from '../../testkit/processes.js';
import type { PlainValue, RespClient } from '../../testkit/resp-client.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';

const TABLE = 'events';
const PASSWORD = 'eleven';
const NAMES = Array.from({ length: 3000 }, (_, at) => `event:${String(at).padStart(5, '0')}`);
/** The first slot holds none of the test's keys. */
const SPLIT_KEYS = ['event:', 'event:00700', 'event:01500', 'event:02999'];

let cluster: TalusCluster;
let client: RespClient;

before(async () => {
  cluster = await TalusCluster.start({ args: ['--slots', '3'] });
  const file = join(cluster.dataDir, 'password');
  await writeFile(file, PASSWORD);
  await cluster.talusOutput('table', 'create', TABLE, '--by', 'range', '--password-file', file);
  client = await connect(1);
  for (let at = 0; at < NAMES.length; at += 500)
    await client.call('MSET', ...NAMES.slice(at, at + 500).flatMap((name) => [name, `of ${name}`]));
  await client.call('SADD', 'event:00001:set', ...NAMES);
  for (const [slot, at] of SPLIT_KEYS.entries()) await changeSlots('split', TABLE, `${slot}`, '--at', at);
});

after(async () => {
  client?.close();
  await cluster?.stop();
});

function changeSlots(...args: readonly string[]): Promise<string> {
  return cluster.talusOutput('slot', ...args, '--wait', '--timeout', '60');
}

async function connect(node: number): Promise<RespClient> {
  const connection = await cluster.connect(node, 20_000);
  assert.equal(await connection.valueOrError('AUTH', TABLE, PASSWORD), 'OK');
  return connection;
}

/** Runs a full SCAN and sends each call to a different node, as a load balancer would. */
async function scanAll(
  clients: readonly RespClient[],
  ...options: readonly string[]
): Promise<readonly string[]> {
  const found: string[] = [];
  let cursor = '0';
  for (let call = 0; call === 0 || cursor !== '0'; call++) {
    const reply = await clients[call % clients.length]!.valueOrError(
      'SCAN',
      cursor,
      'COUNT',
      '100',
      ...options,
    );
    const [next, keys] = reply as readonly [string, readonly string[]];
    assert.match(next, /^\d{1,16}$/);
    found.push(...keys);
    cursor = next;
  }
  return found;
}

test('SCAN and KEYS return keys in sorted order across all slots, through any node', async () => {
  const clients = [client, await connect(2), await connect(3)];
  const all = [...NAMES, 'event:00001:set'].sort();
  assert.deepEqual(await scanAll(clients), all);
  assert.deepEqual(await client.valueOrError('KEYS', '*'), all);
  const few = NAMES.slice(690, 710);
  assert.deepEqual(await scanAll(clients, 'MATCH', 'event:0069*'), few.slice(0, 10));
  assert.deepEqual(
    await client.valueOrError('KEYS', 'event:007?[0-4]'),
    await scanAll(clients, 'MATCH', 'event:007?[0-4]'),
  );
  assert.deepEqual(await scanAll(clients, 'TYPE', 'set'), ['event:00001:set']);
  assert.equal(await client.valueOrError('DBSIZE'), all.length);
  assert.ok(all.includes((await client.valueOrError('RANDOMKEY')) as string));
  for (const other of clients.slice(1)) other.close();
});

test('TALUS.RANGE reads a range with its values, forwards and backwards, a page at a time', async () => {
  const pages = async (
    low: string,
    high: string,
    ...options: readonly string[]
  ): Promise<readonly PlainValue[]> => {
    const isBackwards = options.includes('REV');
    const found: PlainValue[] = [];
    let [from, to]: readonly (string | null)[] = [low, high];
    while (from !== null && to !== null) {
      const reply = await client.valueOrError('TALUS.RANGE', from!, to!, ...options);
      const [next, items] = reply as readonly [string | null, readonly PlainValue[]];
      found.push(...items);
      if (isBackwards) to = next;
      else from = next;
    }
    return found;
  };
  const wanted = NAMES.slice(650, 1600).map((name) => [name, `of ${name}`]);
  const [low, high] = ['[event:00650', '(event:01600'];
  assert.deepEqual(await pages(low, high), wanted);
  assert.deepEqual(await pages(low, high, 'REV', 'COUNT', '77'), wanted.toReversed());
  assert.deepEqual(await pages('[nothing', '+'), []);
  assert.deepEqual(await pages('+', '-'), []);
  assert.match(
    (await client.valueOrError('TALUS.RANGE', 'event', '+')) as string,
    /not valid string range item/,
  );
  const other = await cluster.connect(1, 20_000);
  assert.match((await other.valueOrError('TALUS.RANGE', '-', '+')) as string, /order of their hashes/);
  other.close();
});

test("Pika's key scans return the keys of one type in order, across slots", async () => {
  const pages = async (
    command: string,
    type: string,
    first: string,
    ...rest: readonly string[]
  ): Promise<string[]> => {
    const found: string[] = [];
    let start = first;
    do {
      const [next, items] = (await client.query(command, type, start, ...rest)) as [string, string[]];
      found.push(...items);
      start = next;
    } while (start !== '');
    return found;
  };
  const [low, high] = [NAMES[650]!, NAMES[1600]!];
  const wanted = NAMES.slice(650, 1601);
  assert.deepEqual(await pages('SCANX', 'string', '', 'COUNT', '5000'), NAMES);
  assert.deepEqual(await pages('SCANX', 'set', ''), ['event:00001:set']);
  assert.deepEqual(await pages('PKSCANRANGE', 'string', low, high, 'LIMIT', '49'), wanted);
  assert.deepEqual(await pages('PKRSCANRANGE', 'string', high, low, 'LIMIT', '50'), wanted.toReversed());
  assert.deepEqual(
    await pages('PKRSCANRANGE', 'string_with_value', '', '', 'MATCH', '*99', 'LIMIT', '4'),
    NAMES.filter((name) => name.endsWith('99'))
      .toReversed()
      .flatMap((name) => [name, `of ${name}`]),
  );
  const call = ['PKSCANRANGE', 'string', NAMES[699]!, '', 'LIMIT', '2'];
  const page = [NAMES[701], [NAMES[699], NAMES[700]]];
  assert.deepEqual(await client.query(...call), page);
  assert.deepEqual(await client.query('EVAL', 'return redis.call(unpack(ARGV))', '0', ...call), page);
  await client.query('MULTI');
  await client.query(...call);
  assert.deepEqual(await client.query('EXEC'), [page]);
});

test('TALUS.RANGE returns the complete value for every data type', async () => {
  await client.call('HSET', 'type:hash', 'f', '1');
  await client.call('RPUSH', 'type:list', 'a', 'b');
  await client.call('ZADD', 'type:zset', '1.5', 'm');
  await client.call('XADD', 'type:stream', '1-1', 'f', 'v');
  await client.call('SET', 'type:text', 'x'.repeat(100_000));
  const [, pairs] = (await client.valueOrError('TALUS.RANGE', '[type:', '(type;')) as readonly [
    null,
    readonly PlainValue[],
  ];
  assert.deepEqual(pairs, [
    ['type:hash', ['f', '1']],
    ['type:list', ['a', 'b']],
    ['type:stream', [['1-1', ['f', 'v']]]],
    ['type:text', 'x'.repeat(100_000)],
    ['type:zset', ['m', '1.5']],
  ]);
  await client.call('DEL', 'type:hash', 'type:list', 'type:stream', 'type:text', 'type:zset');
});

test('commands, transactions, scripts and expiry behave as in a hash-partitioned table', async () => {
  assert.equal(await client.valueOrError('SCARD', 'event:00001:set'), NAMES.length);
  assert.equal(await client.valueOrError('RENAME', 'event:00001:set', 'zebras'), 'OK', 'to another slot');
  assert.equal(await client.valueOrError('SREM', 'zebras', 'event:00000'), 1);
  assert.equal(await client.valueOrError('SCARD', 'zebras'), NAMES.length - 1);
  assert.equal(await client.valueOrError('RENAME', 'zebras', 'event:00001:set'), 'OK');
  assert.deepEqual(await client.valueOrError('MGET', 'event:00000', 'event:02999', 'zebras'), [
    'of event:00000',
    'of event:02999',
    null,
  ]);
  await client.call('MULTI');
  await client.call('SET', 'a', '1');
  await client.call('INCR', 'event:counter');
  assert.deepEqual(await client.valueOrError('EXEC'), ['OK', 1]);
  const script =
    "redis.call('SET', 'b', redis.call('GET', KEYS[1])) return redis.call('DEL', 'event:counter')";
  assert.equal(await client.valueOrError('EVAL', script, '1', 'a'), 1);
  assert.equal(await client.valueOrError('PEXPIRE', 'a', '50'), 1);
  await within('the key is gone', async () => (await client.valueOrError('EXISTS', 'a', 'b')) === 1);
  await client.call('DEL', 'b');
});

test('a Redis Cluster client can use any node for any key', async () => {
  const port = cluster.respPort(1) + 100;
  const redisOptions = { username: TABLE, password: PASSWORD };
  const clusterClient = new Cluster([{ host: '127.0.0.1', port }], { redisOptions });
  const items = NAMES.filter((_, at) => at % 100 === 0);
  const values = await Promise.all(items.map((name) => clusterClient.get(name)));
  assert.deepEqual(
    values,
    items.map((name) => `of ${name}`),
  );
  assert.equal(clusterClient.nodes('master').length, 3, 'each node has a share of the keys');
  assert.equal(await clusterClient.mget('event:00000', 'event:02999').then((both) => both.length), 2);
  clusterClient.disconnect();
});

test('SCAN returns all keys even if a leader that holds its cursor dies and slots are merged during the scan', async () => {
  const found = new Set<string>();
  let cursor = '0';
  for (let call = 0; call === 0 || cursor !== '0'; call++) {
    if (call === 5) signal(cluster.pidOf('node-3'), 'SIGKILL');
    if (call === 8) cluster.startAgain('node-3');
    if (call === 12) await changeSlots('merge', TABLE, '1');
    const reply = await client.valueOrError('SCAN', cursor, 'COUNT', '100');
    if (typeof reply === 'string') continue;
    const [next, keys] = reply as readonly [string, readonly string[]];
    for (const key of keys) found.add(key);
    cursor = next;
  }
  for (const name of NAMES) assert.ok(found.has(name), name);
});
