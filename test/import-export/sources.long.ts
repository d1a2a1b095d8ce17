/**
 * Tests imports from sources that differ from a plain, current master. They use a real Redis wherever one
 * shows the behavior.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Argv } from '../../src/import-export/client/command-encoding.js';
import { sendWithRetries } from '../../src/import-export/client/command-runner.js';
import type { ReconnectingClient } from '../../src/import-export/client/reconnecting-client.js';
import { replyItems, replyNumber, replyText } from '../../src/import-export/client/reply-accessors.js';
import { encodeDumpPayload } from '../../src/rdb/dump-payload.js';
import { encodeFileHeader, encodeKey, encodeSelectDatabase } from '../../src/rdb/file-writer.js';
import { writeValue } from '../../src/rdb/write-value.js';
import { runTalus, spawnTalus } from '../../testkit/admin.js';
import type { Outcome } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { freePorts } from '../../testkit/ports.js';
import { realEnv } from '../../testkit/real-env.js';
import { startRedis } from '../../testkit/redis-server.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import { MODULE_VALUE } from '../rdb/corpus.js';
import { rdbFile } from '../rdb/files.js';
import { ScriptedSource } from './scripted-source.js';
import { assertSameData, clientOf, startTalus } from './servers.js';

let talus: TalusCluster;
let talusClient: ReconnectingClient;

before(async () => {
  talus = await startTalus();
  talusClient = await clientOf(talus.port);
});

after(async () => {
  talusClient?.close();
  await talus?.stop();
});

/** Runs a live import while `change` modifies the source. */
async function importWhile(
  port: number,
  args: readonly string[],
  change: () => Promise<unknown>,
): Promise<Outcome> {
  const importer = spawnTalus(
    'import',
    `redis://127.0.0.1:${port}`,
    '--to',
    `127.0.0.1:${talus.port}`,
    ...args,
  );
  await eventually('the import is following the source', () => /replication lag/.test(importer.stderr));
  await change();
  importer.signal('SIGINT');
  return importer.done;
}

/** Runs the commands in one Talus database and returns their replies as text. */
async function replies(
  database: number,
  ...commands: readonly Argv[]
): Promise<readonly (string | undefined)[]> {
  const [, ...results] = await sendWithRetries(talusClient, realEnv, [['SELECT', database], ...commands]);
  return results.map(replyText);
}

test('an import from a replica continues in the database that its master had selected', async (context) => {
  const master = await startRedis(context);
  const replica = await startRedis(context, ['--replicaof', '127.0.0.1', String(master.port)]);
  const client = await clientOf(master.port);
  context.after(() => client.close());
  const infoMatches = async (pattern: RegExp): Promise<boolean> =>
    pattern.test(replyText(await replica.send([Buffer.from('INFO')])) ?? '');
  await eventually('the replica follows', () => infoMatches(/master_link_status:up/));
  await sendWithRetries(client, realEnv, [
    ['SELECT', 3],
    ['SET', 'before', 'came'],
  ]);
  await eventually('the replica has it', () => infoMatches(/db3:keys=1/));
  const { code, stderr } = await importWhile(replica.port, ['--all-databases'], async () => {
    await sendWithRetries(client, realEnv, [['SET', 'after', 'came']]);
    await client.sendAll([['WAIT', 1, 0]]);
  });
  assert.equal(code, 0, stderr);
  assert.deepEqual(await replies(3, ['GET', 'before'], ['GET', 'after']), ['came', 'came']);
});

test('functions are imported into all databases, whenever they were loaded', async (context) => {
  const source = await startRedis(context, ['--enable-debug-command', 'yes']);
  const client = await clientOf(source.port);
  context.after(() => client.close());
  const library = (name: string): string =>
    `#!lua name=${name}\nredis.register_function('${name}', function() return '${name}' end)`;
  const load = (name: string): Argv => ['FUNCTION', 'LOAD', library(name)];
  await sendWithRetries(client, realEnv, [
    load('early'),
    load('deleted'),
    ['SELECT', 4],
    ['SET', 'a', 1],
    ['SELECT', 5],
    ['SET', 'a', 1, 'EX', 10_000],
  ]);
  const { code, stderr } = await importWhile(source.port, ['--all-databases'], () =>
    sendWithRetries(client, realEnv, [
      load('late'),
      ['FUNCTION', 'DELETE', 'deleted'],
      ['COPY', 'a', 'b', 'REPLACE', 'DB', 6],
    ]),
  );
  assert.equal(code, 0, stderr);
  for (const database of [4, 5, 6])
    assert.deepEqual(await replies(database, ['FCALL', 'early', 0], ['FCALL', 'late', 0]), ['early', 'late']);
  const [, gone] = await talusClient.sendAll([
    ['SELECT', 5],
    ['FCALL', 'deleted', 0],
  ]);
  assert.equal(gone!.kind, 'error');
  for (const database of ['4', '5', '6'])
    assert.equal(await assertSameData([source.port, database], [talus.port, database]), 1);
});

function dataOf(...keys: readonly (readonly [name: string, value: Buffer])[]): Promise<Buffer> {
  const encoded = keys.flatMap(([name, value]) => [...encodeKey(Buffer.from(name), undefined, value)]);
  return rdbFile(encodeFileHeader({}), encodeSelectDatabase(0), ...encoded);
}

test('an unsupported command stops the import or is skipped with --skip-modules, and is reported either way', async (context) => {
  const source = await ScriptedSource.start(await dataOf());
  context.after(() => source.stop());
  const from = [`redis://127.0.0.1:${source.port}`, '--to', `127.0.0.1:${talus.port}`, '--table'];
  const stopped = spawnTalus('import', ...from, '8');
  await eventually('the import is following the source', () => /replication lag/.test(stopped.stderr));
  source.send(['SET', 'before', 1], ['TS.ADD', 'series:1', '*', '1']);
  const { code, stderr } = await stopped.done;
  assert.equal(code, 1);
  assert.match(
    stderr,
    /the source executed TS\.ADD "series:1", which Talus does not support: use --skip-modules/,
  );
  assert.deepEqual(await replies(8, ['GET', 'before']), ['1']);

  const importer = spawnTalus('import', ...from, '9', '--skip-modules', '--cut-over');
  await eventually('the import is following the source', () => /replication lag/.test(importer.stderr));
  source.send(
    ['TS.ADD', 'series:1', '*', '1'],
    ['RESTORE', 'series:2', 0, encodeDumpPayload([MODULE_VALUE])],
    ['RENAME', 'series:1', 'series:3'],
    ['SET', 'after', 1],
  );
  const completed = await importer.done;
  assert.equal(completed.code, 0, completed.stderr);
  assert.match(completed.stderr, /skipped: TS\.ADD "series:1"/);
  assert.match(completed.stderr, /skipped: RESTORE "series:2"/);
  assert.deepEqual(await replies(9, ['GET', 'after']), ['1']);
});

test('a field whose expiry the source extends does not expire in the target during the import', async (context) => {
  const soonMs = Date.now() + 4000;
  const laterMs = soonMs + 3_600_000;
  const fields = ['kept', 'dead'].map((name) => ({
    key: Buffer.from(name),
    value: Buffer.from('1'),
    expireAtMs: soonMs,
  }));
  const hash = Buffer.concat([...writeValue({ kind: 'hash', count: 2, fields, firstExpiryMs: soonMs })]);
  const source = await ScriptedSource.start(await dataOf(['h', hash]));
  context.after(() => source.stop());
  const { code, stderr } = await importWhile(source.port, ['--table', '10'], async () => {
    await eventually('the original expiry has passed', () => Date.now() > soonMs);
    source.send(['HPEXPIREAT', 'h', laterMs, 'FIELDS', 1, 'kept'], ['HDEL', 'h', 'dead']);
  });
  assert.equal(code, 0, stderr);
  const [, times] = await sendWithRetries(talusClient, realEnv, [
    ['SELECT', 10],
    ['HPEXPIRETIME', 'h', 'FIELDS', 2, 'kept', 'dead'],
  ]);
  assert.deepEqual(replyItems(times).map(replyNumber), [laterMs, -2]);
});

test('importing from a Redis with default TLS settings needs a client certificate, and the errors say so', async (context) => {
  const directory = temporaryDirectory(context);
  const [key, certificate] = [join(directory, 'key.pem'), join(directory, 'certificate.pem')];
  const kind = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes', '-days', '2'];
  const names = ['-subj', '/CN=source', '-addext', 'subjectAltName=IP:127.0.0.1'];
  execFileSync('openssl', ['req', '-x509', ...kind, ...names, '-keyout', key, '-out', certificate], {
    stdio: 'ignore',
  });
  const port = await freePorts([0]);
  const files = ['--tls-cert-file', certificate, '--tls-key-file', key, '--tls-ca-cert-file', certificate];
  const source = await startRedis(context, ['--tls-port', String(port), ...files]);
  await source.send(['SET', 'over', 'TLS'].map((pattern) => Buffer.from(pattern)));
  const args = [
    `rediss://127.0.0.1:${port}`,
    '--to',
    `127.0.0.1:${talus.port}`,
    '--table',
    '11',
    '--cut-over',
  ];
  const known = ['--tls-ca-file', certificate];
  const cases: readonly (readonly [extraArgs: readonly string[], message: RegExp])[] = [
    [[], /certificate is signed by an unknown CA \(use --tls-ca-file\)/],
    [known, /requires a client certificate \(use --tls-cert-file and --tls-key-file\)/],
    [[...known, '--tls-cert-file', certificate], /must be specified together/],
    [
      [...known, '--tls-cert-file', certificate, '--tls-key-file', certificate],
      /failed to load the TLS files/,
    ],
  ];
  for (const [extraArgs, message] of cases) {
    const { code, stderr } = await runTalus('import', ...args, ...extraArgs);
    assert.equal(code, 1);
    assert.match(stderr, message);
  }
  const clientCertificateArgs = ['--tls-cert-file', certificate, '--tls-key-file', key];
  const { code, stderr } = await runTalus('import', ...args, ...known, ...clientCertificateArgs);
  assert.equal(code, 0, stderr);
  assert.deepEqual(await replies(11, ['GET', 'over']), ['TLS']);
});

test('no table is written if another target table of the same import is not empty', async (context) => {
  const source = await startRedis(context);
  const client = await clientOf(source.port);
  context.after(() => client.close());
  for (const database of [12, 13])
    await sendWithRetries(client, realEnv, [
      ['SELECT', database],
      ['SET', 'a', 1],
    ]);
  await replies(13, ['SET', 'mine', 1]);
  const args = [`redis://127.0.0.1:${source.port}`, '--to', `127.0.0.1:${talus.port}`, '--all-databases'];
  const { code, stderr } = await runTalus('import', ...args);
  assert.equal(code, 1);
  assert.match(stderr, /table 13 already contains 1 key.*; no keys were imported/);
  assert.deepEqual(await replies(12, ['GET', 'a']), [undefined]);
});

test('the import gives up on a source that aborts every full sync, and the error says what the table contains', async (context) => {
  const value = Buffer.concat([...writeValue({ kind: 'string', bytes: Buffer.from('v') })]);
  const data = await dataOf(['first', value], ['second', value]);
  const cases = [
    { table: 14, bytes: 10, extraArgs: [], left: /; no keys were imported/ },
    {
      table: 15,
      bytes: data.length - 12,
      extraArgs: ['--merge'],
      left: /; partial data remains in table 15: run the import again/,
    },
  ];
  await Promise.all(
    cases.map(async ({ table, bytes, extraArgs, left }) => {
      const source = await ScriptedSource.start(data);
      context.after(() => source.stop());
      source.breaksAfterBytes = bytes;
      const args = [
        `redis://127.0.0.1:${source.port}`,
        '--to',
        `127.0.0.1:${talus.port}`,
        '--table',
        String(table),
      ];
      const { code, stderr } = await runTalus('import', ...args, ...extraArgs);
      assert.equal(code, 1);
      assert.match(stderr, /giving up after 3 full syncs without progress/);
      assert.match(stderr, left);
      assert.equal(source.fullSyncs, 3);
      // Without a version, Valkey does not send hash fields that have an expiry.
      assert.ok(source.announced.includes('version 9.1.0'), source.announced.join());
    }),
  );
  assert.deepEqual(
    [await replies(14, ['GET', 'first']), await replies(15, ['GET', 'first'])],
    [[undefined], ['v']],
  );
});
