/**
 * Golden-file tests against a running cluster. The files that a node writes must match the shapes that
 * `declared.ts` pins, and every released name (`--json` fields, subcommands, flags, settings and metrics)
 * must still exist. Add new names to `golden/names.json` when they are released.
 */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { createProgram } from '../../src/cli/program.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { talusOutput } from '../../testkit/admin.js';
import { waitUntil } from '../../testkit/processes.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { listCommandLines } from './command-lines.js';
import { listLeaves } from './shape.js';

const readJson = (...path: string[]) => JSON.parse(readFileSync(join(...path), 'utf8'));
const stored = readJson(packageRoot(), 'test/formats/golden/stored.json');
const released: Record<string, string[]> = readJson(packageRoot(), 'test/formats/golden/names.json');

let cluster: TalusCluster;
let nodeDirectory: string;

before(async () => {
  cluster = await TalusCluster.start({ nodes: 1 });
  nodeDirectory = join(cluster.dataDir, 'node-1');
  const client = await cluster.connect();
  await client.call('SET', 'key', 'value');
  await client.call('ACL', 'SETUSER', 'reader', 'on', '>secret', '~*', '+get');
  client.close();
  await admin('slot', 'split', 'default', '0', '--at', '100', '--wait');
  // PM has no rows for `top` until the node has reported its load.
  await waitUntil(async () => JSON.parse(await admin('top', '--json')).nodes.length > 0, 60_000);
});
after(() => cluster.stop());

test('every released subcommand, flag and setting still exists', async () => {
  assertStillExist('command line', listCommandLines(await createProgram()));
});

test('JSON output keeps every released field and its type', async () => {
  for (const line of ['status', 'table list', 'node list', 'operation list', 'top'])
    assertStillExist(`${line} --json`, listLeaves(JSON.parse(await admin(...line.split(' '), '--json'))));
  const dump = (await talusOutput('binlog', 'dump', nodeDirectory, '--json')).trimEnd().split('\n');
  assertStillExist('binlog dump --json', listLeaves(dump.map((line) => JSON.parse(line))));
  assertStillExist('/readyz', listLeaves(JSON.parse(await httpGet('/readyz'))));
});

test('every released metric still exists with its type', async () => {
  const metrics = [...(await httpGet('/metrics')).matchAll(/^# TYPE (talus_.*)$/gm)];
  assertStillExist(
    'metrics',
    metrics.map((match) => match[1]!),
  );
});

test('the files of a node and the catalog of a backup have the recorded shapes', async () => {
  const backup = join(cluster.directory, 'backup');
  await admin('backup', backup, '--cluster-token-file', join(cluster.dataDir, 'cluster-token'));
  for (const name of readdirSync(join(backup, 'catalog'))) {
    const record = String(gunzipSync(readFileSync(join(backup, 'catalog', name))));
    assertHasShape('backup catalog record', JSON.parse(record.replace(/"[\d.]+":/g, '"*":')));
  }
  await cluster.halt();
  for (const name of ['identity.json', 'boot.json', 'topology.json'])
    assertHasShape(name, readJson(nodeDirectory, name));
  for (const name of ['registration.json', 'binlog-bounds.json'])
    assertStillExist(name, listLeaves(readJson(nodeDirectory, name)));
});

function assertStillExist(kind: string, names: readonly string[]): void {
  assert.deepEqual(
    released[kind]!.filter((name) => !names.includes(name)),
    [],
    `released names are missing from ${kind}`,
  );
}

function assertHasShape(name: string, document: unknown): void {
  // Only paths are compared: a golden file has one type for each leaf, but a position is a number or a key.
  const listPaths = (value: unknown) => listLeaves(value).map((leaf) => leaf.replace(/: \w+$/, ''));
  const known = listPaths(stored[name]);
  const leaves = listPaths(document);
  assert.ok(leaves.length > 0, `${name} is empty`);
  assert.deepEqual(
    leaves.filter((leaf) => !known.includes(leaf)),
    [],
    `${name} has properties that its golden file lacks`,
  );
}

function admin(...args: string[]): Promise<string> {
  return talusOutput(...args, '--pm', cluster.pmAddress);
}

async function httpGet(path: string): Promise<string> {
  return (await fetch(`http://127.0.0.1:${cluster.httpPort(1)}${path}`)).text();
}
