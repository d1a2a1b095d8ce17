/** Tests the parts of the supervisor that runs several nodes on one machine, without starting any node. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import {
  checkLocalNodes,
  createLocalNode,
  finishDeletions,
  isLeaving,
  localNodeNumbers,
  localNodeSettings,
  markLeaving,
  parseNodeCount,
} from '../../src/cli/config/local-nodes.js';
import { saturationFindings } from '../../src/cli/diagnostics/doctor-saturation.js';
import { diskWorkers, memoryPercent, restartDelayMs } from '../../src/cli/start/child-processes.js';
import { advanceRemoval, type RemovalAdmin } from '../../src/cli/start/node-removal.js';
import { SharedPort } from '../../src/cli/start/shared-port.js';
import { LOCAL_NODES_MAX, type NodeConfig, nodeConfigSchema } from '../../src/node/config/config.js';
import { namedPorts } from '../../src/node/startup-checks.js';
import type { AdminActivity, AdminCluster, AdminNode } from '../../src/rpc/admin/admin-wire.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { freePort } from '../../testkit/ports.js';
import { until } from '../../testkit/wait.js';

const configOf = (settings: Partial<NodeConfig>): NodeConfig =>
  nodeConfigSchema.parse({ name: 'db', dataDir: '/srv/talus', manager: true, ...settings });

test('the nodes of a machine share its name, and have their own ports, directories and keys', () => {
  const keyFiles = { tlsCertFile: '/srv/talus/keys/node.pem', respTlsCertFile: '/etc/talus/client.pem' };
  const config = configOf({ localNodes: LOCAL_NODES_MAX, advertiseHost: '10.0.0.1', ...keyFiles });
  const nodes = localNodeNumbers(config).map((number) => ({
    ...config,
    ...localNodeSettings(config, number),
  }));
  const [first, second] = nodes as [NodeConfig, NodeConfig];
  assert.deepEqual(
    [first.name, first.dataDir, first.tlsCertFile],
    ['db', '/srv/talus', keyFiles.tlsCertFile],
  );
  assert.deepEqual(Object.values(namedPorts(first)), [9222, 9321, 9421, 9621, 9300, 9301]);
  assert.deepEqual([second.name, second.dataDir], ['db.2', '/srv/talus/nodes/2']);
  assert.deepEqual(Object.values(namedPorts(second)), [9223, 9322, 9422, 9622, 9522, 9922]);
  assert.equal(second.tlsCertFile, '/srv/talus/nodes/2/keys/node.pem');
  assert.equal(second.respTlsCertFile, keyFiles.respTlsCertFile);
  assert.deepEqual(new Set(nodes.map(({ machine }) => machine)), new Set(['10.0.0.1']));
  const ports = [config.port, ...nodes.flatMap((node) => Object.values(namedPorts(node)))];
  assert.equal(new Set(ports).size, 1 + 6 * LOCAL_NODES_MAX);
});

test('invalid node counts, names and ports are rejected', async () => {
  assert.equal(parseNodeCount('64'), 64);
  for (const text of ['0', '65', '1.5', 'all', '']) assert.throws(() => parseNodeCount(text), /from 1 to 64/);
  const check = (settings: Partial<NodeConfig>) => checkLocalNodes(configOf({ localNodes: 2, ...settings }));
  await assert.rejects(check({ managerPort: 9223 }), /gRPC port of db and the RESP port of db\.2 are both/);
  await assert.rejects(check({ port: 65_000 }), /use a lower --port/);
  await assert.rejects(check({ name: 'n'.repeat(63) }), /use a shorter --name/);
});

test('a node gets the current keys once, and keeps running until its removal is complete', async (context) => {
  const dataDir = temporaryDirectory(context);
  const [grown, shrunk] = [configOf({ dataDir, localNodes: 2 }), configOf({ dataDir })];
  const second = join(dataDir, 'nodes', '2');
  mkdirSync(join(dataDir, 'keys'));
  for (const token of ['first', 'second']) {
    writeFileSync(join(dataDir, 'keys', 'cluster-token'), token);
    await createLocalNode(grown, 2);
    assert.equal(readFileSync(join(second, 'keys', 'cluster-token'), 'utf8'), 'first');
  }
  assert.deepEqual(localNodeNumbers(shrunk), [1, 2]);
  assert.deepEqual([isLeaving(shrunk, 2), isLeaving(grown, 2)], [true, false]);
  await markLeaving(second);
  assert.equal(isLeaving(grown, 2), true);
  await finishDeletions(shrunk);
  assert.ok(existsSync(second), 'the node is still a member');
  writeFileSync(join(second, 'removed'), '');
  await finishDeletions(shrunk);
  assert.equal(existsSync(second), false);
  assert.deepEqual(localNodeNumbers(shrunk), [1]);
});

test('memory and disk threads are divided, and restarts back off until a node is stable', () => {
  assert.deepEqual([memoryPercent(4), memoryPercent(3, 50), diskWorkers(4, 32)], [25, 16.6, 8]);
  const delays = [0];
  while (delays.length < 10) delays.push(restartDelayMs(delays.at(-1)!, 100));
  assert.deepEqual(delays, [0, 250, 500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]);
  assert.equal(restartDelayMs(30_000, 60_000), 250);
});

/** Runs one removal step against a cluster in this state. Returns the actions, and `done` if it completed. */
async function removalStep(
  member?: Partial<AdminNode>,
  removeError?: string,
  clusterId = 'c',
): Promise<string> {
  const actions: string[] = [];
  const nodes = member === undefined ? [] : [{ nodeId: 7, ...member }];
  const admin = {
    getCluster: async () => ({ clusterId, nodes }) as unknown as AdminCluster,
    drainNode: async (node: string) => actions.push(`drain ${node}`),
    removeNode: async (node: string) => {
      if (removeError !== undefined) throw new Error(removeError);
      actions.push(`remove ${node}`);
    },
  } as unknown as RemovalAdmin;
  const status = await advanceRemoval(admin, {
    identity: { clusterId: 'c', nodeId: 7 },
    start: () => actions.push('start'),
    stop: async () => void actions.push('stop'),
  });
  return [...actions, ...(status === undefined ? ['done'] : [])].join(', ');
}

test('a surplus node is stopped only when it is empty, and deleted only when PM has removed it', async () => {
  assert.equal(await removalStep({ alive: true, draining: false, slots: 0 }), 'start, drain id:7');
  assert.equal(await removalStep({ alive: false, draining: true, slots: 1 }), 'start, drain id:7');
  assert.equal(await removalStep({ alive: true, draining: true, slots: 0 }), 'stop');
  assert.equal(await removalStep({ alive: false, draining: true, slots: 0 }), 'stop, remove id:7, done');
  await assert.rejects(removalStep({ draining: true, slots: 0 }, '1 slot would lose a replica'));
  assert.equal(await removalStep(undefined, 'node 7 (db.2) has already been removed'), 'stop, done');
  await assert.rejects(removalStep(undefined, 'node "id:7" does not exist'));
  assert.equal(await removalStep(undefined, undefined, 'other'), '');
});

/** Returns a shared port with nodes `a` and `b`, and a function that opens a connection to it. */
async function sharedPort(context: TestContext) {
  const [shared, port] = [new SharedPort(), await freePort()];
  const offers: { readonly name: string; readonly socket: Socket }[] = [];
  for (const name of ['a', 'b']) shared.add(name, (socket) => offers.push({ name, socket }));
  await shared.listen('127.0.0.1', port);
  context.after(() => {
    shared.close();
    for (const { socket } of offers) socket.destroy();
  });
  const open = async (): Promise<string> => {
    const count = offers.length;
    const client = connect(port, '127.0.0.1').on('error', () => {});
    context.after(() => client.destroy());
    await until(() => offers.length > count);
    return offers[count]!.name;
  };
  const openAndAccept = async (): Promise<string> => {
    const name = await open();
    shared.handleMessage(name, 'accepted');
    return name;
  };
  return { shared, offers, open, openAndAccept };
}

test('connections alternate between ready nodes, and go to other nodes only if none is ready', async (context) => {
  const { shared, openAndAccept } = await sharedPort(context);
  const three = async () => [await openAndAccept(), await openAndAccept(), await openAndAccept()].join('');
  shared.handleMessage('a', 'listening');
  assert.equal(await three(), 'aaa');
  shared.handleMessage('b', 'ready');
  assert.equal(await three(), 'bbb');
  shared.handleMessage('a', 'ready');
  assert.equal(await three(), 'aba');
});

test('a node that hangs holds one connection, which another node gets if it dies or closes', async (context) => {
  const { shared, offers, open, openAndAccept } = await sharedPort(context);
  for (const name of ['a', 'b']) shared.handleMessage(name, 'ready');
  assert.deepEqual([await open(), await openAndAccept(), await openAndAccept()], ['a', 'b', 'b']);
  const { socket } = offers[0]!;
  shared.remove('a');
  assert.deepEqual(offers.slice(3), [{ name: 'b', socket }]);
  shared.handleMessage('b', 'closing');
  shared.handleMessage('b', 'rejected');
  shared.add('a', (offered) => offers.push({ name: 'a', socket: offered }));
  assert.equal(offers.length, 4, 'the connection waits for a node');
  shared.handleMessage('a', 'listening');
  assert.deepEqual(offers.slice(4), [{ name: 'a', socket }]);
  assert.equal(socket.destroyed, false);
});

test('doctor recommends more nodes only for a node that stays saturated next to idle cores', () => {
  const node = (nodeId: number) => ({ nodeId, name: `db.${nodeId}`, machine: 'db', alive: true });
  const sample = (idleCpuPerMille: number, ...busy: number[]) =>
    busy.map((busyPerMille, at) => ({
      nodeId: at + 1,
      busyPerMille,
      idleCpuPerMille,
    })) as unknown as AdminActivity['nodes'];
  const advice = (nodes: number[], ...samples: AdminActivity['nodes'][]): string =>
    saturationFindings(nodes.map(node), samples)
      .map(({ kind, text }) => `${kind}: ${text}`)
      .join('\n');
  assert.match(
    advice([1], sample(6500, 950)),
    /^look: db\.1 \(1\) is saturated .* 6\.5 idle cores.*--nodes 5\)/,
  );
  assert.match(advice([1, 2], sample(3000, 950, 800)), /^look: db\.1 [^\n]*--nodes 4\)[^\n]*$/);
  assert.match(advice([1, 2], sample(3000, 950, 100)), /db\.2 on the same machine has spare capacity/);
  assert.equal(advice([1], sample(500, 1000)), '');
  assert.equal(advice([1], sample(6500, 600)), '');
  assert.equal(advice([1], sample(6500, 100), sample(6500, 950)), '');
});
