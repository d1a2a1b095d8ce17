/** Tests of salvaging a node whose LevelDB has lost the rows that describe its slots. */
import assert from 'node:assert/strict';
import { cpSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, beforeEach, test } from 'node:test';
import { hasLosses, type SalvageSummary } from '../../src/node/salvage/report.js';
import { type SalvageOptions, salvage } from '../../src/node/salvage/salvage.js';
import { readOnlyFiles } from '../../src/node/salvage/source.js';
import { silentLog } from '../../src/runtime/env.js';
import { systemEnv } from '../../src/runtime/system-env.js';
import { encodeInterval } from '../../src/slot/model/range-records.js';
import { readBinlogRemains } from '../../src/storage/binlog/recovery.js';
import { SyncMarkFile } from '../../src/storage/binlog/sync-mark.js';
import { openLevelEngine } from '../../src/storage/engine/level-engine.js';
import { listDataBlocks } from '../../src/storage/engine/level-format.js';
import { waitUntil } from '../../testkit/processes.js';
import type { RespClient } from '../../testkit/resp-client.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { filesIn, flipByte, flipValue, textOf } from './bit-flips.js';

const [TABLES, LOGS] = [/^engine\/\d+\.ldb$/, /^engine\/\d+\.log$/];
const WAIT_MS = 60_000;
const namesOf = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, at) => `${prefix}${at}`);
const [STRINGS, LISTS, RECENT] = [namesOf('s', 1000), namesOf('l', 60), namesOf('r', 120)];
const KEYS = STRINGS.length + LISTS.length;

let cluster: TalusCluster;
let directory: string;
let client: RespClient;

async function talus(...args: readonly string[]): Promise<void> {
  const { code, stderr } = await cluster.talus(...args);
  assert.equal(code, 0, stderr);
}

async function save(keys: readonly string[]): Promise<void> {
  await Promise.all(keys.map((key) => client.query('SET', key, textOf(key, 80))));
  await client.query('SAVE');
}

async function start(): Promise<void> {
  await cluster.launch();
  client = await cluster.connect();
}

async function stop(): Promise<void> {
  client.close();
  await cluster.halt();
}

/** The table has been split and compacted. A change to each string is only in the binlog. */
before(async () => {
  const environment = { TALUS_CHECKPOINT_INTERVAL_MS: '3600000' };
  cluster = await TalusCluster.start({ nodes: 1, environment, readyMsMax: WAIT_MS });
  directory = cluster.nodeDirectory(1);
  client = await cluster.connect();
  await Promise.all(LISTS.map((key) => client.query('RPUSH', key, ...namesOf('item', 200))));
  await save(STRINGS);
  await talus('slot', 'split', 'default', '0', '--at', '8000', '--wait');
  await talus('compact');
  await Promise.all(STRINGS.filter((key) => key !== 's78').map((key) => client.query('APPEND', key, '!')));
  await client.query('EVAL', "return redis.call('APPEND', 's78', '!')", '0');
  await client.query(
    'EVAL',
    "return redis.call('SET', KEYS[1], redis.call('STRLEN', 's77'))",
    '1',
    '{s77}length',
  );
  await cluster.kill('node-1');
  await stop();
  environment.TALUS_CHECKPOINT_INTERVAL_MS = '1000';
  renameSync(cluster.dataDir, join(cluster.directory, 'intact'));
});

beforeEach(async () => {
  await stop();
  rmSync(cluster.dataDir, { recursive: true, force: true });
  cpSync(join(cluster.directory, 'intact'), cluster.dataDir, { recursive: true });
});

after(() => {
  client.close();
  return cluster.stop();
});

type Report = SalvageSummary & Record<'lost' | 'suspect', string[]> & { readonly kept: number };

async function report(options: Partial<SalvageOptions> = {}): Promise<Report> {
  const keys: Pick<Report, 'lost' | 'suspect'> = { lost: [], suspect: [] };
  const summary = await salvage(
    systemEnv(silentLog),
    { directory, ...options },
    {
      onKey: async ({ key, status }) => void keys[status].push(JSON.parse(key)),
      onRead: () => {},
    },
  );
  return { ...summary, ...keys, kept: summary.slots.reduce((sum, slot) => sum + slot.keys, 0) };
}

/** Also checks that the strings are intact unless they are reported, and that the key count is right. */
async function salvageAndStart(): Promise<Report> {
  const output = join(cluster.directory, 'salvaged');
  const result = await report({ output });
  rmSync(directory, { recursive: true });
  renameSync(output, directory);
  await start();
  const trusted = STRINGS.filter((key) => !result.suspect.includes(key));
  assert.deepEqual(
    await Promise.all(trusted.map((key) => client.query('GET', key))),
    trusted.map((key) => `${textOf(key, 80)}!`),
  );
  assert.equal(await client.query('DBSIZE'), ((await client.query('KEYS', '*')) as string[]).length);
  return result;
}

async function hasTombstone(): Promise<boolean> {
  const syncMark = new SyncMarkFile(systemEnv(silentLog), directory);
  const { index } = await readBinlogRemains(readOnlyFiles(directory), syncMark, () => 0);
  return index.sortedReplicas().some(({ tombstone }) => tombstone !== undefined);
}

function flipLastBlock(): void {
  const table = filesIn(directory, TABLES).at(-1)!;
  flipByte(table, listDataBlocks(readFileSync(table)).at(-1)!.handle.offset);
}

test('split slots are found without the rows of the node, and pending writes to lost keys are reported', async () => {
  flipByte(filesIn(directory, TABLES)[0]!, 20);
  for (const key of ['s77', 's78']) flipValue(directory, TABLES, key);
  const { kept, suspect, unassigned } = await salvageAndStart();
  assert.ok(kept > KEYS - 100, `${kept} keys kept`);
  // The log has the changes of a script, so they do not depend on the lost key that it has read.
  assert.equal(await client.query('GET', '{s77}length'), String(textOf('s77', 80).length + 1));
  assert.ok(suspect.includes('s77') && suspect.includes('s78') && suspect.length < 100);
  assert.deepEqual(unassigned, []);
});

test('without a meta row, the loss is unknown and the keys in the log are suspect', async () => {
  flipLastBlock();
  const { slots, suspect } = await report();
  assert.ok(suspect.length > STRINGS.length / 3, `${suspect.length} suspect keys`);
  assert.ok(slots.some(({ isLossCounted }) => !isLossCounted));
});

test('a split slot keeps its range if only the record of that range is lost', async () => {
  await start();
  // The scripts lie between that record and the meta row.
  await Promise.all(namesOf('script', 300).map((name) => client.query('SCRIPT', 'LOAD', `return '${name}'`)));
  await talus('slot', 'split', 'default', '0', '--at', '4321', '--wait');
  await talus('compact');
  await stop();
  const table = filesIn(directory, TABLES).at(-1)!;
  const bytes = readFileSync(table);
  flipByte(table, bytes.indexOf(encodeInterval({ from: 0, to: 4321 }), bytes.indexOf('interval')));
  const { kept, slots } = await salvageAndStart();
  assert.ok(kept > KEYS - 100, `${kept} keys kept`);
  assert.equal(
    slots.find(({ slot }) => slot === 0)!.problems[0],
    'any key in range 0-4320 may be outdated or missing',
  );
});

test('rows that no slot is known to own are listed, and can be assigned', async () => {
  flipLastBlock();
  flipByte(filesIn(directory, TABLES)[0]!, 20);
  const { unassigned } = await report();
  assert.equal(unassigned.length, 1);
  const assign = [0, 1].map((slot) => ({ stateId: unassigned[0]!.state, table: 'default', slot }));
  const assigned = await report({ assign });
  assert.ok(assigned.slots.find(({ slot }) => slot === 1)!.keys > KEYS / 3);
  assert.deepEqual(assigned.unassigned, []);
});

test('a bad block spares the large values in its range that it did not hold', async () => {
  await start();
  await save(RECENT);
  await stop();
  // Opening the engine turns its log into a table, whose last blocks span all pages.
  await (await openLevelEngine(join(directory, 'engine'))).close();
  const table = filesIn(directory, TABLES).at(-1)!;
  for (const { handle } of listDataBlocks(readFileSync(table)).slice(1)) flipByte(table, handle.offset);
  const { lost } = await report();
  assert.ok(lost.length < LISTS.length / 4, `${lost}`);
});

test('a slot keeps its keys if the engine has forgotten the split that created it', async () => {
  await start();
  await save(['cut']);
  await talus('slot', 'split', 'default', '1', '--at', '9000', '--wait');
  await save(RECENT);
  await stop();
  flipValue(directory, LOGS, 'cut');
  const { suspect } = await salvageAndStart();
  assert.ok(suspect.every((key) => RECENT.includes(key)));
  assert.equal(await client.query('EXISTS', ...RECENT), RECENT.length - suspect.length);
});

test('a transaction that is undone because one slot has lost its part is reported in all slots', async () => {
  await start();
  await save(['cut']);
  await talus('slot', 'split', 'default', '1', '--at', '9000', '--wait');
  // The reply precedes the resolution.
  await client.query('MSET', ...RECENT.flatMap((key) => [key, 'v']));
  await cluster.kill('node-1');
  await stop();
  flipValue(directory, LOGS, 'cut');
  const { suspect } = await salvageAndStart();
  const values = (await client.query('MGET', ...RECENT)) as unknown[];
  assert.deepEqual(suspect.toSorted(), RECENT.filter((_, at) => values[at] === null).toSorted());
});

test('a slot keeps the keys of both halves if the engine has forgotten their merge', async () => {
  await start();
  await save(RECENT);
  await save(['cut']);
  await talus('table', 'slots', 'default', '1', '--wait');
  await waitUntil(hasTombstone, WAIT_MS);
  await save(['late']);
  await stop();
  flipValue(directory, LOGS, 'cut');
  const { slots, suspect, unassigned } = await salvageAndStart();
  assert.deepEqual([slots.some(hasLosses), suspect, unassigned], [true, [], []]);
  assert.match(slots.flatMap(({ problems }) => problems).join(), /range (0-7999|8000-16383) may be outdated/);
  assert.equal(await client.query('EXISTS', 'late'), 1);
  for (const key of LISTS) assert.equal(await client.query('LINDEX', key, '199'), 'item199');
});

for (const [change, args] of [
  ['split', ['--at', '6000']],
  ['merge', []],
] as const)
  test(`all keys are reachable if the engine has forgotten a split and a ${change} of the new slot`, async () => {
    await start();
    await save(RECENT);
    await save(['cut']);
    await talus('slot', 'split', 'default', '0', '--at', '4000', '--wait');
    await talus('slot', change, 'default', '2', ...args, '--wait');
    if (change === 'merge') await waitUntil(hasTombstone, WAIT_MS);
    await save(['late']);
    await stop();
    flipValue(directory, LOGS, 'cut');
    const { slots, lost, unassigned } = await salvageAndStart();
    assert.deepEqual([lost, unassigned], [[], []]);
    assert.match(slots.flatMap(({ problems }) => problems).join(), /range 4000-\d+ may be outdated/);
    assert.equal(await client.query('EXISTS', ...STRINGS, ...LISTS), KEYS);
    for (const key of LISTS) assert.equal(await client.query('LINDEX', key, '199'), 'item199');
  });
