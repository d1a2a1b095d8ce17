/**
 * Imports a real Redis into a real Talus and exports it back, with concurrent writes and a broken connection.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { promisify } from 'node:util';
import type { Argv } from '../../src/import-export/client/command-encoding.js';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import type { ReconnectingClient } from '../../src/import-export/client/reconnecting-client.js';
import { replyItems, replyNumber, replyText } from '../../src/import-export/client/reply-accessors.js';
import { runTalus, spawnTalus } from '../../testkit/admin.js';
import { requireDebian } from '../../testkit/debian.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { freePorts } from '../../testkit/ports.js';
import { realEnv } from '../../testkit/real-env.js';
import { RealRedis, startRedis } from '../../testkit/redis-server.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';
import { TcpProxy } from '../../testkit/tcp-proxy.js';
import { eventually } from '../../testkit/wait.js';
import { assertSameData, clientOf, startTalus } from './servers.js';
import { commandsForAllTypes, Writers } from './test-data.js';

/** The year 2100. */
const LATER_MS = 4_102_444_800_000;
const DEBUG = [
  '--enable-debug-command',
  'yes',
  '--repl-diskless-sync-delay',
  '0',
  '--repl-backlog-size',
  '64mb',
];

let talus: TalusCluster;
let source: RealRedis;
let client: ReconnectingClient;
let talusClient: ReconnectingClient;
let to: string;

before(async () => {
  [talus, source] = await Promise.all([startTalus(), RealRedis.start(DEBUG)]);
  client = await clientOf(source.port);
  talusClient = await clientOf(talus.port);
  to = `127.0.0.1:${talus.port}`;
});

after(async () => {
  client?.close();
  talusClient?.close();
  await Promise.all([talus?.stop(), source?.stop()]);
});

const sendToSource = (...commands: readonly Argv[]) => sendWithRetries(client, realEnv, commands);

test('a live import resumes after a broken connection, and finishes when the writers have stopped', async () => {
  await sendToSource(...commandsForAllTypes(200, 3000));
  const proxy = await TcpProxy.to(source.port);
  const writers = new Writers(client);
  const importer = spawnTalus('import', `redis://127.0.0.1:${proxy.port}`, '--to', to, '--cut-over');
  await eventually('the import is following the source', () => /replication lag/.test(importer.stderr));
  proxy.disconnect();
  await eventually('the import has noticed the broken connection', () => /; retrying/.test(importer.stderr));
  await writers.stop();
  const { code, stdout, stderr } = await importer.done;
  await proxy.close();
  assert.equal(code, 0, stderr);
  assert.match(stdout, /imported everything up to replication offset \d+$/m);
  assert.doesNotMatch(stderr, /starting a new full sync/);
  assert.ok(writers.count > 0);
  assert.ok((await assertSameData([source.port, '0'], [talus.port, '0'])) > 200);
});

test('Redis loads an exported file', async (context) => {
  const directory = temporaryDirectory(context);
  const written = await runTalus('export', '--rdb', join(directory, 'out.rdb'), '--from', to);
  assert.equal(written.code, 0, written.stderr);
  const second = await startRedis(context, [...DEBUG, '--dir', directory, '--dbfilename', 'out.rdb']);
  await assertSameData([source.port, '0'], [second.port, '0']);
  const called = await second.send(['FCALL', 'greet', '0'].map((word) => Buffer.from(word)));
  assert.deepEqual(called, { kind: 'bulk', bytes: Buffer.from('hello') });
});

test('a file from redis-cli --rdb can be imported into another database', async (context) => {
  const fields = Array.from({ length: 3000 }, (_, at) => [`field ${at}`.padEnd(400), at]).flat();
  const [, , expired] = await sendWithRetries(talusClient, realEnv, [
    ['HSET', 'expiring', ...fields],
    ['HPEXPIREAT', 'expiring', LATER_MS, 'FIELDS', 1, fields[2000]!],
    ['HPEXPIRETIME', 'expiring', 'FIELDS', 2, fields[2000]!, fields[0]!],
  ]);
  const file = join(temporaryDirectory(context), 'cli.rdb');
  const program = requireDebian('redis-tools');
  const port = String(talus.port);
  await promisify(execFile)(program, ['-p', port, '--rdb', file]);
  const loaded = await runTalus('import', file, '--to', to, '--table', '1');
  assert.equal(loaded.code, 0, loaded.stderr);
  await assertSameData([talus.port, '0'], [talus.port, '1']);
  const [, again] = await sendWithRetries(talusClient, realEnv, [
    ['SELECT', 1],
    ['HPEXPIRETIME', 'expiring', 'FIELDS', 2, fields[2000]!, fields[0]!],
  ]);
  assert.deepEqual(again, expired);
  assert.deepEqual(replyItems(again).map(replyNumber), [LATER_MS, -1]);
  await sendWithRetries(talusClient, realEnv, [
    ['SELECT', 0],
    ['UNLINK', 'expiring'],
  ]);
  const { stdout } = await promisify(execFile)(program, ['-p', port, '--bigkeys']);
  assert.match(stdout, /Biggest\s+hash found '"large:hash"' has 3000 fields/);
});

test('a Redis Cluster is imported from all its masters', async (context) => {
  const masters = await Promise.all(
    [0, 8192].map(async (first) => {
      const bus = await freePorts([0]);
      const clusterArgs = ['--cluster-enabled', 'yes', '--cluster-port', String(bus)];
      const redis = await startRedis(context, [...DEBUG, ...clusterArgs]);
      const one = await clientOf(redis.port);
      context.after(() => one.close());
      await sendWithRetries(one, realEnv, [['CLUSTER', 'ADDSLOTSRANGE', first, first + 8191]]);
      return { bus, port: redis.port, client: one };
    }),
  );
  const [one, other] = masters as [(typeof masters)[0], (typeof masters)[0]];
  await sendWithRetries(one.client, realEnv, [['CLUSTER', 'MEET', '127.0.0.1', other.port, other.bus]]);
  await eventually('both serve all slots', async () => {
    const infos = await Promise.all(masters.map((master) => master.client.sendAll([['CLUSTER', 'INFO']])));
    return infos.every(([info]) => /cluster_state:ok[\s\S]*slots_ok:16384/.test(replyText(info) ?? ''));
  });
  let copied = 0;
  for (let at = 0; at < 200; at++) {
    const set: Argv = ['SET', `key:${at}`, at];
    const replies = await Promise.all(masters.map((master) => master.client.sendAll([set])));
    copied += replies.filter(([reply]) => reply?.kind === 'simple').length;
  }
  assert.equal(copied, 200);
  const into = ['--to', to, '--table', '3'];
  const importer = await runTalus(
    'import',
    `redis://127.0.0.1:${one.port}`,
    '--cluster',
    '--cut-over',
    ...into,
  );
  assert.equal(importer.code, 0, importer.stderr);
  const [, size, value] = await sendWithRetries(talusClient, realEnv, [
    ['SELECT', 3],
    ['DBSIZE'],
    ['GET', 'key:199'],
  ]);
  assert.deepEqual([replyNumber(size), replyText(value)], [200, '199']);
});

test('an import that cannot start reports the reason and changes nothing', async (context) => {
  const file = join(temporaryDirectory(context), 'out.rdb');
  assert.equal((await runTalus('export', '--rdb', file, '--from', to)).code, 0);
  const corrupt = await readFile(file);
  corrupt[corrupt.length - 20]! ^= 1;
  await writeFile(`${file}.damaged`, corrupt);
  await writeFile(
    `${file}.longer`,
    Buffer.concat([await readFile(file), Buffer.from('*1\r\n$4\r\nPING\r\n')]),
  );
  await writeFile(`${file}.short`, corrupt.subarray(0, corrupt.length / 2));
  const into = ['--to', to, '--table', '2'];
  const cases: readonly (readonly [args: readonly string[], message: RegExp])[] = [
    [[file, '--to', to], /table 0 already contains \d+ keys: empty it, or use --merge/],
    [[`${file}.damaged`, ...into], /is not a valid RDB file/],
    [
      [`${file}.longer`, ...into],
      /has data after the end of the RDB contents; it may be an append-only file/,
    ],
    [[`${file}.short`, ...into], /is truncated/],
    [[`redis://bob:secret@127.0.0.1:${source.port}`, ...into], /rejected the password: WRONGPASS/],
    [['redis://127.0.0.1:1', ...into], /cannot connect to 127\.0\.0\.1:1: connection refused/],
  ];
  for (const [args, message] of cases) {
    const { code, stderr } = await runTalus('import', ...args);
    assert.equal(code, 1, stderr);
    assert.match(stderr, message);
    assert.doesNotMatch(stderr, /secret/);
  }
  await assertSameData([source.port, '0'], [talus.port, '0']);
});
