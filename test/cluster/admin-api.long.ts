/**
 * Calls every method of the admin API the way the manual does: with `buf curl`, which uses server reflection
 * instead of our proto files. The test fails if a method has no example request here.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { run } from '../../testkit/child.js';
import { clusterForFile } from '../../testkit/fixtures.js';
import { SEVERAL_SLOTS } from '../../testkit/talus-cluster.js';

const BUF = join(packageRoot(), 'node_modules', '.bin', 'buf');
const ADMIN = 'talus.admin.v1.AdminService';

interface Example {
  readonly request: object;
  /**
   * A pattern that the response must match. For a request that is expected to be rejected, it matches the
   * error.
   */
  readonly replies: RegExp;
}

/** Ordered so that earlier requests create the state that later ones need. */
const EXAMPLES: Readonly<Record<string, Example>> = {
  GetCluster: { request: {}, replies: /"clusterId"/ },
  ListNodes: { request: {}, replies: /"name":\s*"node-4"/ },
  Verify: { request: { table: 'default' }, replies: /"slotsDone":\s*16/ },
  Compact: { request: { node: 'node-1' }, replies: /"done":\s*true/ },
  // The table is empty, and fields that are zero are omitted.
  MeasureTable: { request: { name: 'default' }, replies: /^\{\}$/m },
  CreateTable: { request: { name: 'orders', slots: 2 }, replies: /"name":\s*"orders"/ },
  ListTables: { request: {}, replies: /"name":\s*"orders"/ },
  ListSlots: { request: { table: 'orders', pageSize: 1 }, replies: /"nextPageToken":\s*"1"/ },
  SetTablePassword: {
    request: { name: 'orders', password: 'sesame' },
    replies: /"passwordProtected":\s*true/,
  },
  ShareDefaultPassword: { request: { enabled: true }, replies: /"sharesPassword":\s*true/ },
  SetTableLimit: {
    request: { name: 'orders', sizeLimitBytes: 1000, evictionPolicy: 'allkeys-lru' },
    replies: /"evictionPolicy":\s*"allkeys-lru"/,
  },
  UpdateTable: { request: { name: 'orders', replicas: 1 }, replies: /"replicas":\s*1/ },
  DropTable: { request: { name: 'orders' }, replies: /^\{\}$/m },
  DropUser: { request: { name: 'nobody' }, replies: /nobody/ },
  TransferLeader: {
    request: { table: 'default', slot: 0, toNode: 'node-9' },
    replies: /node \\?"node-9\\?" does not exist/,
  },
  RecoverSlot: {
    request: { table: 'default', slot: 0, dryRun: true },
    replies: /does not need recovery/,
  },
  // A node is listed only after it has reported to PM.
  GetActivity: { request: { rowsMax: 3 }, replies: /"name":\s*"node-\d"/ },
  GetBoard: { request: {}, replies: /\/board\// },
  GetBoardView: { request: { name: 'overview' }, replies: /clusterId/ },
  Rebalance: { request: { dryRun: true }, replies: /^\{/m },
  DrainNode: { request: { node: 'node-4' }, replies: /"kind":\s*"drain"/ },
  ListOperations: { request: {}, replies: /"kind":\s*"drain"/ },
  CancelOperation: { request: { id: 1 }, replies: /"id":\s*"1"/ },
  ActivateNode: { request: { node: 'node-4' }, replies: /"name":\s*"node-4"/ },
  MoveSlot: {
    request: { table: 'default', slot: 0, fromNode: 'node-1', toNode: 'node-1' },
    replies: /cannot move slot 0 of table default/,
  },
  ReplaceNode: { request: { node: 'node-1', by: 'node-1' }, replies: /cannot replace itself/ },
  RemoveNode: { request: { node: 'node-1' }, replies: /node \d \(node-1\) is still running/ },
  DrainMachine: { request: { machine: 'nowhere' }, replies: /machine.*nowhere/ },
  SplitSlot: { request: { table: 'default', slot: 99 }, replies: /slot.*99/ },
  MergeSlot: { request: { table: 'default', slot: 99 }, replies: /slot.*99/ },
  SetTableSlots: { request: { table: 'default', slots: 17 }, replies: /"operation"/ },
};

const cluster = await clusterForFile({ args: SEVERAL_SLOTS, nodes: 4 });

async function buf(path: string, ...options: readonly string[]): Promise<string> {
  const url = `http://${cluster.pmAddress}${path}`;
  const args = ['curl', '--protocol', 'grpc', '--http2-prior-knowledge', ...options, url];
  const { stdout, stderr } = await run(BUF, args);
  return stdout + stderr;
}

test('every admin method responds to its example request', async () => {
  const methods = (await buf('', '--list-methods')).trim().split('\n');
  const adminMethods = methods
    .filter((name) => name.startsWith(`${ADMIN}/`))
    .map((name) => name.split('/')[1]);
  assert.deepEqual(adminMethods.sort(), Object.keys(EXAMPLES).sort());
  for (const [method, { request, replies }] of Object.entries(EXAMPLES))
    assert.match(await buf(`/${ADMIN}/${method}`, '--data', JSON.stringify(request)), replies, method);
});
