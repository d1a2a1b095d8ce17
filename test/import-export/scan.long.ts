/** Tests `talus import --scan` from a Redis that is restricted like a hosted service, and from Talus. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, type TestContext, test } from 'node:test';
import type { Argv } from '../../src/import-export/client/command-encoding.js';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import type { ReconnectingClient } from '../../src/import-export/client/reconnecting-client.js';
import { runTalus } from '../../testkit/admin.js';
import type { Outcome } from '../../testkit/child.js';
import { removeDirectory, temporaryDirectory } from '../../testkit/directories.js';
import { freePort } from '../../testkit/ports.js';
import { realEnv } from '../../testkit/real-env.js';
import { startRedis, startServer } from '../../testkit/redis-server.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import {
  assertSameKeys,
  FAR_FUTURE_MS,
  hashKey,
  jsonKey,
  listKey,
  streamKey,
  stringKey,
  type TestKey,
  toPlain,
  unusualKeys,
  withExpiry,
  writeKeys,
} from './scan-data.js';
import { clientOf, startTalus } from './servers.js';

let talus: TalusCluster;
const directory = temporaryDirectory();

before(async () => {
  talus = await startTalus();
});

after(async () => {
  await talus?.stop();
  removeDirectory(directory);
});

const disabled = (...commands: readonly string[]): string[] =>
  commands.flatMap((name) => ['--rename-command', name, '']);
const HOSTED = disabled('PSYNC', 'SYNC', 'CONFIG', 'DUMP', 'MEMORY');

async function query(client: ReconnectingClient, ...commands: readonly Argv[]): Promise<readonly unknown[]> {
  return (await sendWithRetries(client, realEnv, commands)).map(toPlain);
}

async function connect(context: TestContext, port: number, database = 0): Promise<ReconnectingClient> {
  const client = await clientOf(port);
  context.after(() => client.close());
  await query(client, ['SELECT', database]);
  return client;
}

/** `source` is a port, optionally followed by a database. */
function scanInto(
  table: number | 'all',
  source: number | string,
  ...args: readonly string[]
): Promise<Outcome> {
  const into = table === 'all' ? ['--all-databases'] : ['--table', `${table}`];
  const state = ['--state-dir', join(directory, `${table}`)];
  return runTalus(
    'import',
    `redis://127.0.0.1:${source}`,
    '--scan',
    '--to',
    `127.0.0.1:${talus.port}`,
    ...into,
    ...state,
    ...args,
  );
}

function assertSucceeds({ code, stdout, stderr }: Outcome, output: RegExp): void {
  assert.equal(code, 0, stdout + stderr);
  assert.match(stdout, output);
}

function customKey(key: string, writes: string, ...reads: readonly string[]): TestKey {
  const parse = (line: string): Argv => line.trim().replace('@', key).split(' ');
  return { key, writes: writes.split(';').map(parse), reads: reads.map((line) => ({ argv: parse(line) })) };
}

test('a hosted Redis 8 is imported with its field expiries, HyperLogLogs and functions', async (context) => {
  const redis = await startServer(context, 'redis-8', HOSTED);
  if (redis === undefined) return;
  const [source, target] = [await connect(context, redis.port), await connect(context, talus.port, 1)];
  const keys = [
    ...unusualKeys(),
    customKey('hll', 'PFADD @ a b c', 'PFCOUNT @'),
    customKey(
      'fields',
      `HSET @ a 1 b 2; HPEXPIREAT @ ${FAR_FUTURE_MS} FIELDS 1 a`,
      'HPEXPIRETIME @ FIELDS 2 a b',
    ),
    customKey(
      'released',
      'XADD @ 1-1 a b; XGROUP CREATE @ g 0; XREADGROUP GROUP g c STREAMS released >; XNACK @ g FAIL IDS 1 1-1',
      'XPENDING @ g - + 9',
    ),
  ];
  await writeKeys(source, keys);
  await query(source, [
    'FUNCTION',
    'LOAD',
    "#!lua name=lib\nredis.register_function('f', function() return 7 end)",
  ]);
  assertSucceeds(
    await scanInto(1, redis.port),
    new RegExp(`^table 1: imported and verified ${keys.length} keys\n$`),
  );
  await assertSameKeys(source, target, keys);
  assert.deepEqual(await query(target, ['DBSIZE'], ['FCALL', 'f', 0]), [keys.length, 7]);
  assert.ok(!existsSync(join(directory, '1')), 'the state is deleted');
  assert.match((await scanInto(1, redis.port)).stderr, /table 1 already contains/);
});

test('the verification repairs every kind of difference that arises after the copy', async (context) => {
  const redis = await startRedis(context, HOSTED);
  const [source, target] = [await connect(context, redis.port), await connect(context, talus.port, 2)];
  const kept = [
    stringKey('same', 'v'),
    stringKey('value', 'v'),
    withExpiry(stringKey('expiry', 'v')),
    listKey('partial', 50),
    hashKey('field', 50),
    streamKey('acked', 5),
  ];
  await writeKeys(source, [...kept, stringKey('deleted', 'v'), stringKey('retyped', 'v')]);
  assertSucceeds(await scanInto(2, redis.port, '--copy-only'), /scanned 8 keys/);
  const added = [listKey('retyped', 2), stringKey('new', 'v')];
  await query(
    source,
    ['DEL', 'deleted', 'retyped'],
    ['SET', 'value', 'w'],
    ['PEXPIREAT', 'expiry', FAR_FUTURE_MS + 1],
    ['HSET', 'field', 'f9', 'x'],
    ['XACK', 'acked', 'g', '2-1'],
  );
  await writeKeys(source, added);
  await query(target, ['LTRIM', 'partial', 0, 9]);
  assertSucceeds(
    await scanInto(2, redis.port),
    /verified 8 keys\s+the verification copied 7 keys again and deleted 1 key/,
  );
  await assertSameKeys(source, target, [...kept, ...added]);
  assert.deepEqual(await query(target, ['DBSIZE']), [8]);
});

test('keys that cannot be imported fail the import until they are skipped, and --merge keeps other keys', async (context) => {
  const redis = await startRedis(context, disabled('SSCAN', 'PEXPIRETIME'));
  const [source, target] = [await connect(context, redis.port), await connect(context, talus.port, 3)];
  await query(
    source,
    ['SADD', 'set', 'm'],
    ['SETRANGE', 'huge', 64 * 1024 * 1024, 'x'],
    ['SET', 'ttl', 'v', 'EX', 100_000],
  );
  await query(target, ['SET', 'existing', 'v']);
  const { code, stdout, stderr } = await scanInto(3, redis.port, '--merge');
  assert.equal(code, 1);
  assert.match(stdout, /not imported: 1 key of type set/);
  assert.match(stderr, /key "huge" of type string: .* exceeds the target's limit/);
  assert.match(stderr, /with --skip-modules/);
  assertSucceeds(await scanInto(3, redis.port, '--skip-modules'), /verified 1 key\b/);
  const [names, ttl] = await query(target, ['KEYS', '*'], ['TTL', 'ttl']);
  assert.deepEqual((names as string[]).sort(), ['existing', 'ttl']);
  assert.equal(Math.round((ttl as number) / 10_000), 10);
});

test('all masters of a cluster are imported', async (context) => {
  const nodes: { port: number; busPort: number; client: ReconnectingClient }[] = [];
  for (const first of [0, 8192]) {
    const busPort = await freePort();
    const { port } = await startRedis(context, [
      ...HOSTED,
      '--cluster-enabled',
      'yes',
      '--cluster-port',
      `${busPort}`,
    ]);
    const client = await connect(context, port);
    await query(client, ['CLUSTER', 'ADDSLOTSRANGE', first, first + 8191]);
    nodes.push({ port, busPort, client });
  }
  await query(nodes[0]!.client, ['CLUSTER', 'MEET', '127.0.0.1', nodes[1]!.port, nodes[1]!.busPort]);
  // The tags hash to 3300 and 15495.
  const keys = ['b', 'a'].map((tag) => [
    hashKey(`{${tag}}hash`, 300),
    withExpiry(stringKey(`{${tag}}string`, tag)),
  ]);
  for (const [at, { client }] of nodes.entries()) {
    await eventually('the cluster is up', async () =>
      /cluster_state:ok/.test(`${await query(client, ['CLUSTER', 'INFO'])}`),
    );
    await writeKeys(client, keys[at]!);
  }
  assertSucceeds(await scanInto(4, nodes[0]!.port, '--cluster'), /verified 4 keys/);
  const target = await connect(context, talus.port, 4);
  for (const [at, { client }] of nodes.entries()) await assertSameKeys(client, target, keys[at]!);
});

test('--all-databases imports each database', async (context) => {
  const redis = await startRedis(context, HOSTED);
  await query(
    await connect(context, redis.port),
    ['SELECT', 5],
    ['SET', 'k', 'five'],
    ['SELECT', 6],
    ['SET', 'k', 'six'],
  );
  assertSucceeds(await scanInto('all', redis.port), /table 5: .* 1 key\ntable 6: .* 1 key/);
  for (const [database, value] of [
    [5, 'five'],
    [6, 'six'],
  ] as const)
    assert.deepEqual(await query(await connect(context, talus.port, database), ['GET', 'k'], ['DBSIZE']), [
      value,
      1,
    ]);
});

test('a Talus table is imported with its module types, but not into itself', async (context) => {
  const [source, target] = [await connect(context, talus.port, 7), await connect(context, talus.port, 8)];
  const keys = [
    ...unusualKeys(),
    jsonKey('json', 1),
    withExpiry(customKey('bloom', 'BF.RESERVE @ 0.01 2; BF.MADD @ a b c d e', 'DUMP @')),
    customKey('cuckoo', 'CF.ADD @ a', 'DUMP @'),
    customKey('empty-cuckoo', 'CF.RESERVE @ 100', 'DUMP @'),
    customKey('sketch', 'CMS.INITBYDIM @ 10 3; CMS.INCRBY @ a 5', 'DUMP @'),
    customKey('top', 'TOPK.RESERVE @ 3; TOPK.ADD @ a b a', 'DUMP @'),
    customKey('digest', 'TDIGEST.CREATE @; TDIGEST.ADD @ 1 2 3', 'DUMP @'),
  ];
  await writeKeys(source, keys);
  assert.match((await scanInto(7, `${talus.port}/7`, '--merge')).stderr, /cannot import table 7 into itself/);
  assertSucceeds(await scanInto(8, `${talus.port}/7`), new RegExp(`verified ${keys.length} keys\n$`));
  await assertSameKeys(source, target, keys);
});

test('SCANX iterates over all slots of a hash-partitioned table', async (context) => {
  const client = await connect(context, talus.port);
  const names = Array.from({ length: 200 }, (_, at) => `list:${at}`);
  await writeKeys(
    client,
    names.flatMap((name) => [listKey(name, 1), stringKey(`string:${name}`, 'v')]),
  );
  const found: string[] = [];
  let start = '';
  do {
    const [[next, page]] = (await query(client, ['SCANX', 'list', start])) as [[string, string[]]];
    found.push(...page);
    start = next;
  } while (start !== '');
  assert.deepEqual(found.sort(), names.sort());
  await assert.rejects(query(client, ['PKSCANRANGE', 'list', 'a', 'z']), /not ordered by name/);
});
