/** Undoes an accidental `talus table drop` with `talus restore --table`, on real processes. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { spawnTalus, withAdmin } from '../../testkit/admin.js';
import type { Child } from '../../testkit/child.js';
import { runCli } from '../../testkit/in-process-cli.js';
import type { PlainValue } from '../../testkit/resp-client.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { retry } from '../../testkit/wait.js';
import { READ_CONTENTS, WRITE_CONTENTS } from './table-contents.js';

const PASSWORD = 'sesame';
/** The list is ten times as large as a log entry may be. */
const PROPOSAL_BYTES_MAX = 600_000;
const WRITE_LIST = Array.from({ length: 60 }, (_, at) => ['RPUSH', 'huge', `${at},`.padEnd(100_000, 'x')]);
const READ_ALL = [...READ_CONTENTS, ['LRANGE', 'huge', '0', '-1']];

let cluster: TalusCluster;
let restoreArgs: readonly string[];
let expected: readonly PlainValue[];

const credentials = (of = cluster): string[] => [
  '--pm',
  of.pmAddress,
  '--cluster-token-file',
  join(of.dataDir, 'cluster-token'),
];

async function talus(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runCli(...args, ...credentials());
  assert.equal(code, 0, stderr);
  return stdout;
}

async function query(
  commands: readonly (readonly string[])[],
  node = 1,
  of = cluster,
): Promise<PlainValue[]> {
  const client = await of.connect(node);
  try {
    const replies: PlainValue[] = [];
    for (const argv of commands) replies.push(await client.query(...argv));
    return replies;
  } finally {
    client.close();
  }
}

const readTable = (name: string, node = 1): Promise<PlainValue[]> =>
  query([['AUTH', name, PASSWORD], ...READ_ALL], node);

/** Starts a restore, and suspends it once it has loaded some data. */
async function startAndSuspend(name: string): Promise<Child> {
  const writtenBytes = (): Promise<number> => cluster.metric(1, 'talus_binlog_written_bytes_total');
  const bytesBefore = await writtenBytes();
  const child = spawnTalus(...restoreArgs, '--as', name, ...credentials());
  await retry(async () => assert.ok((await writtenBytes()) > bytesBefore + PROPOSAL_BYTES_MAX), 60_000, 5);
  child.signal('SIGSTOP');
  return child;
}

before(async () => {
  cluster = await TalusCluster.start({ environment: { TALUS_PROPOSAL_BYTES_MAX: `${PROPOSAL_BYTES_MAX}` } });
  const [location, passwordFile] = [join(cluster.directory, 'backup'), join(cluster.directory, 'password')];
  writeFileSync(passwordFile, PASSWORD);
  await talus('table', 'create', 'orders', '--slots', '2', '--password-file', passwordFile);
  await talus('table', 'limit', 'orders', '--size', '1gb');
  await query([['SET', 'other', '1'], ['AUTH', 'orders', PASSWORD], ...WRITE_CONTENTS]);
  await talus('backup', location);
  await query([['AUTH', 'orders', PASSWORD], ...WRITE_LIST]);
  expected = await readTable('orders');
  const time = new Date().toISOString();
  restoreArgs = ['restore', location, '--table', 'orders', '--to', time, '--scratch-dir', cluster.directory];
  await talus('table', 'drop', 'orders', '--yes');
  await talus('backup', location);
});
after(() => cluster.stop());

test('invalid requests are refused, and change nothing', async () => {
  const tables = await talus('table', 'list');
  for (const [args, message] of [
    [[...restoreArgs, '--as', 'default'], /not empty/],
    [[...restoreArgs, '--as', '1'], /password of its own/],
    [[...restoreArgs, '--as', 'Old Orders'], /not valid/],
    [[...restoreArgs, '--data-dir', cluster.directory], /cannot be used with/],
    [[...restoreArgs.slice(0, 2), '--table', 'missing'], /missing/],
    [[...restoreArgs.slice(0, 2), '--as', 'old'], /--table/],
    [['table', 'cancel-restore', 'default'], /not being restored/],
  ] as const) {
    const { code, stderr } = await runCli(...args, ...credentials());
    assert.equal(code, 1);
    assert.match(stderr, message);
  }
  assert.match((await runCli(...restoreArgs, '--pm', cluster.pmAddress)).stderr, /token/);
  assert.equal(await talus('table', 'list'), tables);
});

test('a killed restore leaves a closed table, and running it again completes it', async () => {
  await (await startAndSuspend('orders')).stop('SIGKILL');
  await assert.rejects(readTable('orders'), /LOADING/);
  assert.match(await talus('table', 'list'), /orders \(restoring\)/);
  const { as, keys } = JSON.parse(await talus(...restoreArgs, '--json'));
  assert.deepEqual([as, keys], ['orders', expected[1]]);
  assert.deepEqual(await readTable('orders'), expected);
  await assert.rejects(query([['SELECT', 'orders']]), /NOAUTH/);
  const { sizeLimitBytes, restoring } = JSON.parse(await talus('table', 'list', '--json')).at(-1);
  assert.deepEqual([sizeLimitBytes, restoring], [2 ** 30, false]);
});

test('the next backup contains the restored table, which can become the default table of another cluster', async (context) => {
  const location = restoreArgs[1]!;
  await talus('backup', location);
  const other = await TalusCluster.start({ nodes: 1 });
  context.after(() => other.stop());
  const args = ['--table', 'orders', '--as', '0', '--use-target-access', ...credentials(other)];
  const { code, stderr } = await runCli('restore', location, ...args);
  assert.equal(code, 0, stderr);
  assert.deepEqual(await query(READ_ALL, 1, other), expected.slice(1));
});

test('a table keeps a shared password, even if the backup lacks the default table', async (context) => {
  const other = await TalusCluster.start({
    nodes: 1,
    environment: { TALUS_DEFAULT_TABLE_PASSWORD: PASSWORD },
  });
  context.after(() => other.stop());
  const location = join(other.directory, 'backup');
  await runCli('table', 'create', 'shared', ...credentials(other));
  await runCli('backup', location, '--tables', 'shared', ...credentials(other));
  await talus('restore', location, '--table', 'shared');
  await assert.rejects(query([['SELECT', 'shared']]), /NOAUTH/);
  assert.deepEqual(await query([['AUTH', 'shared', PASSWORD], ['DBSIZE']]), ['OK', 0]);
});

test('a restore continues through a split and a failover', async (context) => {
  const restore = await startAndSuspend('orders-old');
  context.after(() => restore.signal('SIGKILL'));
  await assert.rejects(readTable('orders-old'), /LOADING/);
  assert.deepEqual(await query([['GET', 'other']]), ['1']);
  await talus('table', 'slots', 'orders-old', '4', '--wait');
  const leader = await withAdmin(cluster.pmAddress, async (admin) => {
    const [slot] = await admin.listSlots('orders-old');
    return (await admin.listNodes()).find(({ nodeId }) => nodeId === slot!.leaderNodeId)!;
  });
  await cluster.kill(leader.name);
  restore.signal('SIGCONT');
  const { code, stdout, stderr } = await restore.done;
  assert.equal(code, 0, stderr);
  assert.match(stdout, /into table orders-old: .* verified/);
  assert.deepEqual(await retry(() => readTable('orders-old', leader.name === 'node-1' ? 2 : 1)), expected);
});
