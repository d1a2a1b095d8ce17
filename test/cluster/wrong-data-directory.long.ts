/**
 * Tests data directories that belong to another node or have been altered. They must be rejected with a
 * one-line error before any file is modified. Corrupt data that has no other replica must be reported and
 * preserved.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { runTalus } from '../../testkit/admin.js';
import type { Outcome } from '../../testkit/child.js';
import { waitUntil } from '../../testkit/processes.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';

const WAIT_MS_MAX = 60_000;

let cluster: TalusCluster;
let other: TalusCluster;

before(async () => {
  cluster = await TalusCluster.start({ args: ['--slots', '2'] });
  other = await TalusCluster.start({ nodes: 1, args: ['--slots', '1'] });
});

after(async () => {
  await cluster?.stop();
  await other?.stop();
});

const directoryOf = (node: number, inCluster = cluster): string => join(inCluster.dataDir, `node-${node}`);

async function kill(node: number, inCluster = cluster): Promise<void> {
  await inCluster.kill(`node-${node}`);
}

async function untilReady(node: number, inCluster = cluster): Promise<void> {
  assert.ok(await waitUntil(() => inCluster.isReady(node), WAIT_MS_MAX, 100), `node-${node} is not ready`);
}

/** Runs a node to completion with its configuration file and the given overrides. */
function start(node: number, ...changes: readonly string[]): Promise<Outcome> {
  return runTalus('node', '--config', join(directoryOf(node), 'node.yaml'), ...changes);
}

/** Returns a hash of the paths and contents of all files in the directory. */
async function hashDirectory(directory: string): Promise<string> {
  const hash = createHash('sha1');
  const entries = await readdir(directory, { recursive: true, withFileTypes: true });
  for (const entry of entries
    .filter((each) => each.isFile())
    .sort((a, b) => (pathOf(a) < pathOf(b) ? -1 : 1)))
    hash.update(pathOf(entry)).update(await readFile(pathOf(entry)));
  return hash.digest('hex');
}

function pathOf(entry: { readonly parentPath: string; readonly name: string }): string {
  return join(entry.parentPath, entry.name);
}

/** Checks that startup fails with exit code 1 and a one-line error, and leaves the directory unchanged. */
async function assertRejected(
  message: RegExp,
  directory: string,
  starting: () => Promise<Outcome>,
): Promise<void> {
  const before = await hashDirectory(directory);
  const { code, stderr } = await starting();
  assert.match(stderr, /^talus: [^\n]*\n$/, 'one line');
  assert.match(stderr, message);
  assert.equal(code, 1);
  assert.equal(await hashDirectory(directory), before, 'no file was modified');
}

test('a data directory that another process uses is rejected', async () => {
  const outcome = await start(3, '--port', `${cluster.port + 50}`);
  assert.match(outcome.stderr, /data-dir .*node-3 is in use by process \d+/);
  assert.equal(outcome.code, 1);
});

test('the data directory of another node in the same cluster is rejected', async () => {
  await kill(3);
  await assertRejected(
    /node-3 belongs to node node-3 \(id \d+ of cluster [0-9a-f]+\), but this node is named node-2/,
    directoryOf(3),
    () => start(3, '--name', 'node-2'),
  );
});

test('a data directory from another cluster is rejected', async () => {
  await kill(1, other);
  const directory = directoryOf(1, other);
  await assertRejected(
    /rejected data-dir .*node id 1 of cluster [0-9a-f]+\): .*belongs to cluster .*, but this PM manages/,
    directory,
    () => start(1, '--data-dir', directory, '--port', `${cluster.port + 50}`),
  );
  other.startAgain('node-1');
  await untilReady(1, other);
});

test('a data directory in a newer or an older format is rejected', async () => {
  const file = join(directoryOf(3), 'identity.json');
  const text = await readFile(file, 'utf8');
  for (const [format, versionText] of [
    [3, 'a newer'],
    [1, 'an older'],
  ] as const) {
    await writeFile(file, text.replace('"format": 2', `"format": ${format}`));
    const message = new RegExp(
      `was written by ${versionText} version of Talus: it has format ${format}, but this version reads format 2`,
    );
    await assertRejected(message, directoryOf(3), () => start(3));
  }
  await writeFile(file, text);
});

test("an older copy of the node's own data directory is rejected, with and without PM", async () => {
  const copy = join(cluster.directory, 'copy');
  await cp(directoryOf(3), copy, { recursive: true });
  cluster.startAgain('node-3');
  await untilReady(3);
  await kill(3);
  const now = join(cluster.directory, 'now');
  await cp(directoryOf(3), now, { recursive: true });
  await rm(directoryOf(3), { recursive: true });
  await cp(copy, directoryOf(3), { recursive: true });
  await assertRejected(
    /rejected .*node-3\) is an outdated copy: its boot counter is \d+/,
    directoryOf(3),
    () => start(3),
  );
  // Without PM, the peers detect the rollback, and the node then stops itself.
  const outcome = await start(3, '--pm', '127.0.0.1:1');
  assert.match(outcome.stderr, /node \d+ is running on (an older|a different) copy of its data directory/);
  assert.notEqual(outcome.code, 0);
  await rm(directoryOf(3), { recursive: true });
  await cp(now, directoryOf(3), { recursive: true });
  cluster.startAgain('node-3');
  await untilReady(3);
});

test('a node whose only replica of a slot is corrupt does not start, reports the slot and the cause, and preserves the data', async () => {
  const client = await other.connect();
  assert.equal((await client.call('SET', 'a', '1')).kind, 'ok');
  client.close();
  await kill(1, other);
  const directory = directoryOf(1, other);
  const segment = join(directory, 'binlog', '00000001.seg');
  const intact = await readFile(segment);
  const config = ['node', '--config', join(directory, 'node.yaml')];
  const corrupted = Buffer.from(intact);
  // This is in the replica's descriptor, which no later frame supersedes.
  corrupted[50]! ^= 1;
  await writeFile(segment, corrupted);
  const outcome = await runTalus(...config);
  assert.match(outcome.stderr, /only replica of slot 0 of table 0|no other replica; slot 0 of table 0/);
  assert.match(outcome.stderr, /binlog\/00000001\.seg at offset \d+/);
  assert.equal(outcome.code, 1);
  await writeFile(segment, intact);
  const current = join(directory, 'engine', 'CURRENT');
  const text = await readFile(current);
  await rm(current);
  const engine = await runTalus(...config);
  assert.match(
    engine.stderr,
    /engine is corrupt \(.*CURRENT is missing.*contains the only replica of 1 slot, including slot 0 of table default/,
  );
  assert.equal(engine.code, 1);
  await writeFile(current, text);
  other.startAgain('node-1');
  await untilReady(1, other);
  const again = await other.connect();
  assert.deepEqual(await again.call('GET', 'a'), { kind: 'ok', reply: { kind: 'bulk', text: '1' } });
  again.close();
});

test('talus binlog reads the log of a running node and detects corruption in an offline copy', async () => {
  const directory = directoryOf(1);
  const talus = (...args: readonly string[]): Promise<Outcome> => runTalus('binlog', ...args);
  const verified = await talus('verify', directory);
  assert.equal(verified.code, 0, verified.stderr);
  assert.match(verified.stdout, /\d+ segments?, \d+ bytes, \d+ frames, 2 replicas: no corruption found/);
  const client = await cluster.connect();
  assert.equal((await client.call('SET', 'dumped\u0001', 'a value')).kind, 'ok');
  client.close();
  const dumped = await talus('dump', directory);
  assert.match(
    dumped.stdout,
    /entry.*: index \d+, term \d+, type command, .*\(SET "dumped\\x01" "a value"\)/,
  );
  const lines = (await talus('dump', join(directory, 'binlog'), '--json', '--replica', '1', '--from', '1'))
    .stdout;
  const objects = lines
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as { replica: number; index: number });
  assert.ok(objects.every(({ replica, index }) => replica === 1 && index >= 1));
  const copy = join(cluster.directory, 'rotten');
  await cp(join(directory, 'binlog'), join(copy, 'binlog'), { recursive: true });
  const segment = join(copy, 'binlog', '00000001.seg');
  const bytes = await readFile(segment);
  bytes[70]! ^= 4;
  await writeFile(segment, bytes);
  const found = await talus('verify', copy);
  assert.equal(found.code, 1);
  assert.match(
    found.stdout,
    /corruption: binlog\/00000001\.seg at offset \d+: [\s\S]*\d corrupt locations?\n/,
  );
  const none = await talus('verify', cluster.directory);
  assert.deepEqual([none.code, none.stderr.includes('no binlog found in')], [1, true]);
});
