/** Tests of a real node that has the only copy of its data: how it runs with corruption, and `talus salvage`. */

import assert from 'node:assert/strict';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
} from 'node:fs';
import { join } from 'node:path';
import { after, before, beforeEach, test } from 'node:test';
import { ClassicLevel } from 'classic-level';
import type { KeyFinding, SalvageSummary } from '../../src/node/salvage/report.js';
import { PAGE_AREA } from '../../src/slot/model/page-keys.js';
import { runTalus } from '../../testkit/admin.js';
import { waitUntil } from '../../testkit/processes.js';
import type { RespClient } from '../../testkit/resp-client.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { filesIn, flipByte, flipValue, textOf } from './bit-flips.js';

const [VALUES, TABLES, SEGMENTS] = [/\.vlog$/, /^engine\/\d+\.ldb$/, /\.seg$/];
const WAIT_MS = 60_000;
const DOCUMENTS = Array.from({ length: 300 }, (_, at) => `doc:${at}`);
const bodyOf = (key: string): string => textOf(key, key === 'doc:0' ? 5000 : 70);
const ODD_KEY = 'odd\n"key';
const INDEX_OPTIONS = { docs: [], unscanned: ['SKIPINITIALSCAN'] };
const ITEMS = Array.from({ length: 40 }, (_, at) => textOf(`item${at}`, 1000));
const ALL_KEYS = [...DOCUMENTS, ODD_KEY, 'list', 'early', 'late', 'last'];

type Report = SalvageSummary & { readonly keys: readonly KeyFinding[]; readonly code: number | null };

let cluster: TalusCluster;
let directory: string;
let client: RespClient;

/** The table has been split, and its last writes are only in the binlog. */
before(async () => {
  const environment = { TALUS_CHECKPOINT_INTERVAL_MS: '3600000' };
  cluster = await TalusCluster.start({ nodes: 1, environment });
  directory = cluster.nodeDirectory(1);
  client = await cluster.connect();
  for (const [name, options] of Object.entries(INDEX_OPTIONS))
    await client.query('FT.CREATE', name, 'PREFIX', '1', 'doc:', ...options, 'SCHEMA', 'tag', 'TAG');
  await Promise.all(DOCUMENTS.map((key) => client.query('HSET', key, 'tag', 'x', 'body', bodyOf(key))));
  await client.query('RPUSH', 'list', ...ITEMS);
  for (const key of [ODD_KEY, 'dead']) await client.query('SET', key, textOf(key, 5000), 'EX', '100000');
  await client.query('EXPIRE', 'doc:1', '100000');
  assert.equal((await cluster.talus('slot', 'split', 'default', '0', '--at', '8000', '--wait')).code, 0);
  assert.equal((await cluster.talus('compact')).code, 0);
  await client.query('DEL', 'dead');
  await client.query('SAVE');
  for (const key of ['early', 'late', 'last']) await client.query('SET', key, textOf(key, 100));
  await waitUntil(isMarkAtEnd, WAIT_MS);
  await cluster.kill('node-1');
  await cluster.halt();
  environment.TALUS_CHECKPOINT_INTERVAL_MS = '1000';
  renameSync(cluster.dataDir, join(cluster.directory, 'intact'));
});

beforeEach(async () => {
  client.close();
  await cluster.halt();
  rmSync(cluster.dataDir, { recursive: true, force: true });
  cpSync(join(cluster.directory, 'intact'), cluster.dataDir, { recursive: true });
});

after(() => {
  client.close();
  return cluster.stop();
});

function isMarkAtEnd(): boolean {
  const lastWriteAt = readFileSync(filesIn(directory, SEGMENTS).at(-1)!).indexOf(textOf('last', 100));
  return filesIn(directory, /^binlog-synced$/).every(
    (path) => readFileSync(path).readUIntBE(4, 6) > lastWriteAt,
  );
}

async function start(): Promise<void> {
  await cluster.launch();
  client = await cluster.connect();
}

function contents(): unknown {
  return filesIn(directory, /./).map((path) => [
    path,
    statSync(path).isFile() && readFileSync(path, 'latin1'),
  ]);
}

/** Follows the runbook, and checks that the original directory is not changed. */
async function salvageAndStart(...args: readonly string[]): Promise<Report> {
  const [original, output] = [contents(), join(cluster.directory, 'salvaged')];
  const { code, stdout, stderr } = await runTalus(
    'salvage',
    directory,
    '--output',
    output,
    '--json',
    ...args,
  );
  assert.notEqual(code, 1, stderr);
  assert.deepEqual(contents(), original);
  rmSync(directory, { recursive: true });
  renameSync(output, directory);
  await start();
  return { ...JSON.parse(stdout), code };
}

/** Checks the values, the key count and the indexes against the keys that exist. Returns the other keys. */
async function findMissingKeys(): Promise<string[]> {
  const keys = (await client.query('KEYS', '*')) as string[];
  assert.equal(await client.query('DBSIZE'), keys.length);
  const documents = DOCUMENTS.filter((key) => keys.includes(key));
  assert.deepEqual(
    await Promise.all(documents.map((key) => client.query('HGET', key, 'body'))),
    documents.map(bodyOf),
  );
  if (keys.includes('list')) assert.deepEqual(await client.query('LRANGE', 'list', '0', '-1'), ITEMS);
  for (const name of Object.keys(INDEX_OPTIONS)) {
    const search = (): Promise<unknown> => client.query('FT.SEARCH', name, '@tag:{x}', 'LIMIT', '0', '0');
    await waitUntil(async () => String(await search()) === `${documents.length}`, WAIT_MS);
    assert.deepEqual(await search(), [documents.length]);
  }
  assert.equal(await client.query('RPUSH', 'new', ...ITEMS), ITEMS.length);
  await client.query('SAVE');
  return ALL_KEYS.filter((key) => !keys.includes(key));
}

test('a flipped bit in a deleted value costs nothing, and a running node cannot be salvaged', async () => {
  flipValue(directory, VALUES, 'dead');
  await start();
  assert.deepEqual(await findMissingKeys(), []);
  const { code, stderr } = await runTalus('salvage', directory);
  assert.match(stderr, /is in use by/);
  assert.equal(code, 1);
});

test('salvage does not copy the other nodes of a machine, and says that they must stay', async (context) => {
  const [sibling, output] = [join(cluster.directory, 'sibling'), join(cluster.directory, 'first-node')];
  context.after(() => rmSync(output, { recursive: true, force: true }));
  cpSync(directory, sibling, { recursive: true });
  mkdirSync(join(directory, 'nodes'));
  renameSync(sibling, join(directory, 'nodes', '2'));
  for (const flags of [[], ['--json']]) {
    rmSync(output, { recursive: true, force: true });
    const { code, stdout, stderr } = await runTalus('salvage', directory, '--output', output, ...flags);
    assert.equal(code, 0, stderr);
    assert.ok(existsSync(join(output, 'identity.json')));
    assert.ok(!existsSync(join(output, 'nodes')));
    assert.match(flags.length === 0 ? stdout : stderr, /Leave \S+\/nodes in place/);
  }
});

test('a flipped bit in a live value fails only that key, and stops a backup', async () => {
  await start();
  flipValue(directory, VALUES, ODD_KEY);
  const token = ['--cluster-token-file', join(cluster.dataDir, 'cluster-token')];
  assert.match(String(await client.valueOrError('GET', ODD_KEY)), /the stored value is corrupt/);
  const backup = await cluster.talus('backup', join(cluster.directory, 'backup'), ...token);
  assert.match(backup.stderr, /the only replica of the slot is corrupt/);
  assert.equal(backup.code, 1);
  assert.deepEqual(await findMissingKeys(), []);
});

test('salvage names the keys whose values are lost, and keeps all others', async () => {
  for (const name of [ODD_KEY, 'item20', 'doc:0']) flipValue(directory, VALUES, name);
  const original = contents();
  const dryRun = await runTalus('salvage', directory);
  assert.ok(dryRun.stdout.includes('lost: table default, key "odd\\n\\"key"\n'), dryRun.stdout);
  assert.match(
    (await runTalus('salvage', directory, '--output', join(directory, 'in'))).stderr,
    /must be outside/,
  );
  assert.match((await runTalus('salvage', directory, '--output', cluster.directory)).stderr, /is not empty/);
  assert.deepEqual(contents(), original);
  const { keys, code } = await salvageAndStart();
  assert.deepEqual([dryRun.code, code], [2, 2]);
  const lost = ['doc:0', ODD_KEY, 'list'];
  assert.deepEqual(keys.map(({ key }) => JSON.parse(key)).sort(), lost.toSorted());
  assert.deepEqual(await findMissingKeys(), lost);
  assert.ok(Number(await client.query('TTL', 'doc:1')) > 0);
});

test('salvage counts the keys of a bad LevelDB block, and has the index rebuilt', async () => {
  flipValue(directory, TABLES, 'doc:150');
  await assert.rejects(cluster.launch(), /run talus salvage/);
  const { slots } = await salvageAndStart();
  const missing = await findMissingKeys();
  assert.ok(missing.includes('doc:150') && missing.length < 25, `${missing}`);
  assert.equal(
    slots.reduce((sum, { lostKeys }) => sum + lostKeys, 0),
    missing.length,
  );
});

test('salvage loses nothing if only the MANIFEST is corrupt', async () => {
  flipByte(filesIn(directory, /^engine\/MANIFEST/)[0]!, 10);
  assert.equal((await salvageAndStart()).code, 0);
  assert.deepEqual(await findMissingKeys(), []);
});

test('a truncated binlog is not taken for a torn write, and salvage keeps the entries before the cut', async () => {
  const segment = filesIn(directory, SEGMENTS).at(-1)!;
  truncateSync(segment, readFileSync(segment).indexOf(textOf('late', 100)));
  await assert.rejects(cluster.launch(), /run talus salvage/);
  assert.equal((await salvageAndStart()).code, 2);
  assert.deepEqual(await findMissingKeys(), ['late', 'last']);
});

test('without any binlog, salvage finds the slots of the checkpoints', async () => {
  rmSync(join(directory, 'binlog'), { recursive: true });
  assert.match(
    (await runTalus('salvage', directory, '--assign', '999=default:0')).stderr,
    /state 999 is not/,
  );
  assert.deepEqual((await salvageAndStart()).unassigned, []);
  assert.deepEqual(await findMissingKeys(), ['early', 'late', 'last']);
});

test('a backup stops at a corrupt value, and follows the salvaged data instead of replaying its old log', async () => {
  const location = join(cluster.directory, 'backup');
  const backUp = (to = location, ...args: string[]) =>
    cluster.talus('backup', to, ...args, '--cluster-token-file', join(cluster.dataDir, 'cluster-token'));
  await start();
  assert.equal((await backUp()).code, 0);
  await cluster.halt();
  flipValue(directory, VALUES, ODD_KEY);
  await start();
  const failed = await backUp(location, '--full');
  assert.match(`${failed.code} ${failed.stderr}`, /^1 .*cannot copy slot \d of table "default": .*corrupt/s);
  assert.equal((await backUp()).code, 0);
  await cluster.halt();
  await salvageAndStart();
  assert.match((await backUp()).stderr, /no restore points .* a salvage/);
  const { tables } = JSON.parse((await runTalus('backup', 'verify', location, '--json')).stdout);
  assert.equal(tables[0].keys, await client.query('DBSIZE'));
});

test('a page that has vanished without a bad checksum is reported by verify, restore and salvage', async () => {
  const database = new ClassicLevel<Buffer>(join(directory, 'engine'), { keyEncoding: 'buffer' });
  const rows = await database.keys().all();
  const pages = rows.filter((row) => row.readUInt32BE() > 0 && row.readUInt16BE(4) >> 14 === PAGE_AREA >> 14);
  await database.del(pages[pages.length >> 1]!);
  await database.close();
  await start();
  const location = join(cluster.directory, 'incomplete');
  const token = join(cluster.dataDir, 'cluster-token');
  assert.equal((await cluster.talus('backup', location, '--cluster-token-file', token)).code, 0);
  await cluster.halt();
  const verified = await runTalus('backup', 'verify', location);
  const restored = await runTalus('restore', location, '--data-dir', `${location}-restored`);
  assert.deepEqual([verified.code, restored.code], [1, 2]);
  for (const { stdout, stderr } of [verified, restored])
    assert.match(stdout + stderr, /a part of key "list"/);
  assert.equal((await salvageAndStart()).code, 2);
  assert.deepEqual(await findMissingKeys(), ['list']);
});
