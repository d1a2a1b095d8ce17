/**
 * No command creates an empty node on top of existing data, and the adoption of a restored cluster can be
 * resumed.
 */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { adoptRestoredCluster, readRestoredTopology } from '../../src/backup/adopt-restored-cluster.js';
import {
  isRestoredCluster,
  rejectExistingData,
  rejectNodeDirectory,
} from '../../src/cli/setup/existing-data.js';
import { MANAGER_TABLE } from '../../src/cluster/manager-table.js';
import type { Topology } from '../../src/cluster/topology.js';
import { toStoredIdentity } from '../../src/node/identity/data-directory.js';
import { lockDirectory } from '../../src/runtime/directory-lock.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { address } from '../pm/pm-harness.js';

const TOPOLOGY: Topology = {
  clusterId: 'restored',
  epoch: 7,
  nodes: [{ nodeId: 1, ...address('node-1', 7000) }],
  tables: [
    {
      ...{ tableId: 0, name: 'default', slots: 1, replicas: 1, mode: 'quorum', passwordHash: 'hash' },
      groups: [{ groupId: 2, birthNodeIds: [1] }],
    },
  ],
  users: [{ name: 'reports', rules: 'on +get' }],
};

const RESTORED = {
  'node-1/identity.json': JSON.stringify(toStoredIdentity({ clusterId: 'restored', nodeId: 1 }, 'node-1')),
  'node-1/topology.json': JSON.stringify(TOPOLOGY),
  'node-1/engine/CURRENT': 'engine',
  'node-1/binlog/1': 'binlog',
  'pm-1/metadata/CURRENT': '',
};

async function directoryWith(context: TestContext, files: Readonly<Record<string, string>>): Promise<string> {
  const directory = temporaryDirectory(context);
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
  return directory;
}

test('a new node is rejected in a directory with any kind of Talus data', async (context) => {
  for (const [files, message] of [
    [RESTORED, /contains a restored cluster: run `talus init`/],
    [{ ...RESTORED, 'node-2/identity.json': '' }, /already contains Talus data .*node-2/],
    [
      { 'node-1/engine/CURRENT': '', 'pm-1/metadata/CURRENT': '' },
      /If a restore was interrupted, run it again/,
    ],
    [{ 'binlog/1': '' }, /already contains Talus data/],
    [{ 'metadata/CURRENT': '' }, /already contains Talus data/],
    [{ 'node/identity.json': '' }, /already contains Talus data/],
    [{ 'runs/1.json': '', 'packs/1': '' }, /contains a backup/],
    [{ 'catalog/1': '', 'packs/1': '' }, /contains a backup/],
  ] as const) {
    const directory = await directoryWith(context, files);
    assert.throws(() => rejectExistingData(directory), message);
    assert.equal(isRestoredCluster(directory), files === RESTORED);
  }
  const harmless = await directoryWith(context, { 'lost+found/x': '', 'node.yaml': '', log: '' });
  assert.doesNotThrow(() => rejectExistingData(harmless));
  assert.doesNotThrow(() => rejectExistingData(join(harmless, 'missing')));
});

test('an interrupted adoption resumes, and `talus start` rejects the directory', async (context) => {
  const directory = await directoryWith(context, RESTORED);
  assert.doesNotThrow(() => rejectNodeDirectory(directory));
  mkdirSync(join(directory, 'keys'));
  writeFileSync(join(directory, 'keys', 'node.pem'), '');
  renameSync(join(directory, 'node-1', 'engine'), join(directory, 'engine'));
  assert.throws(() => rejectNodeDirectory(directory), /belongs to a single node/);
  assert.ok(isRestoredCluster(directory));

  const node = { ...address('db1', 9000), managerPort: 9300 };
  await adoptRestoredCluster(directory, node);
  const read = (name: string): string => readFileSync(join(directory, name), 'utf8');
  assert.deepEqual(readdirSync(directory).sort(), [
    'binlog',
    'engine',
    'identity.json',
    'keys',
    'topology.json',
  ]);
  assert.deepEqual([read('engine/CURRENT'), read('binlog/1')], ['engine', 'binlog']);
  assert.equal(JSON.parse(read('identity.json')).name, 'db1');
  const { nodes, tables, users } = JSON.parse(read('topology.json')) as Topology;
  assert.deepEqual([nodes, tables[0], users], [[{ nodeId: 1, ...node }], TOPOLOGY.tables[0], TOPOLOGY.users]);
  assert.equal(tables[1]?.name, MANAGER_TABLE);
  assert.throws(() => rejectNodeDirectory(directory), /belongs to a single node/);
});

test('a restored cluster that is running, or has gained a node, is not adopted', async (context) => {
  const running = await directoryWith(context, RESTORED);
  context.after(await lockDirectory(join(running, 'node-1')));
  await assert.rejects(readRestoredTopology(running), /is in use/);

  const nodes = [...TOPOLOGY.nodes, { nodeId: 2, ...address('node-2', 7010) }];
  const topology = JSON.stringify({ ...TOPOLOGY, nodes });
  const grown = await directoryWith(context, { ...RESTORED, 'node-1/topology.json': topology });
  await assert.rejects(adoptRestoredCluster(grown, address('db1', 9000)), /cluster of 2 nodes/);
  assert.ok(existsSync(join(grown, 'node-1', 'engine')));
});
