/** Tests the commands of the Sentinel port, and the disconnection of the clients of an isolated node. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { commandRegistry } from '../../src/commands/core/command-table.js';
import { IsolationGuard } from '../../src/node/clients/sentinel/isolation-guard.js';
import { MasterLocator } from '../../src/node/clients/sentinel/master-locator.js';
import { SentinelPort } from '../../src/node/clients/sentinel/sentinel-port.js';
import { SentinelSession } from '../../src/node/clients/sentinel/sentinel-session.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { ClientMemory } from '../../src/resp/client-memory.js';
import { Connection } from '../../src/resp/connection.js';
import { FairScheduler } from '../../src/resp/fair-scheduler.js';
import { DEFAULT_CONNECTION_LIMITS } from '../../src/resp/limits.js';
import { realEnv } from '../../testkit/real-env.js';
import { FakeStream } from '../resp/fake-stream.js';
import { Client, SessionHarness, table } from './session-harness.js';

const DEFAULT = table(0, 'default', 3);
const ORDERS = table(16, 'orders', 1);

/** Connects to the Sentinel port. The function returns replies without the lengths of bulk strings. */
function connect(
  harness: SessionHarness,
  sentinelPassword?: string,
): (...lines: string[]) => Promise<string> {
  const node = { nodeId: 1, sentinel: harness.sentinel, topology: () => harness.topology };
  const settings = { sentinelMasterNames: ['mymaster', 'orders'], sentinelPassword };
  const port = new SentinelPort(harness.routing.env, settings, () => node);
  const scheduler = new FairScheduler((run) => void setImmediate(run));
  const options = {
    id: 1,
    remoteAddress: '',
    localAddress: '',
    limits: DEFAULT_CONNECTION_LIMITS,
    scheduler,
    memory: new ClientMemory(realEnv),
  };
  const stream = new FakeStream();
  const connection = new Connection(stream, options, (one) => new SentinelSession(port, one));
  const client = new Client(connection, stream, undefined);
  return async (...lines) =>
    (await harness.routing.clock.settle(client.send(...lines))).replace(/\$\d+\|/g, '');
}

test('the port describes itself as a sentinel, and knows only the configured names', async () => {
  const harness = new SessionHarness(DEFAULT, ORDERS, table(17, 'hidden', 1));
  harness.setRemoteLeader(ORDERS, 'any', 2);
  const send = connect(harness);
  assert.match(
    await send('INFO'),
    /redis_mode:sentinel.*master0:name=mymaster,status=ok,address=10.0.0.1:9221/,
  );
  assert.equal(await send('ROLE'), '*2|sentinel|*2|mymaster|orders');
  assert.equal(await send('SENTINEL GET-MASTER-ADDR-BY-NAME orders'), '*2|10.0.0.2|9222');
  assert.equal(await send('SENTINEL GET-MASTER-ADDR-BY-NAME hidden'), '*-1');
  assert.equal(await send('SENTINEL MASTER hidden'), '-ERR No such master with that name');
  assert.match(await send('HELLO 3 AUTH anyone anything'), /^%6\|.*\|mode\|sentinel\|/);
});

test('the port runs no data command and delivers no client message', async () => {
  const harness = new SessionHarness(DEFAULT);
  const send = connect(harness);
  const allowed =
    /^(sentinel|auth|hello|ping|info|role|quit|p?(un)?subscribe|client\|(id|[gs]etname|setinfo))\b/;
  const lines = commandRegistry.specs
    .flatMap((spec): readonly { name: string; arity: number }[] => spec.subcommands ?? [spec])
    .filter(({ name }) => !allowed.test(name))
    .map(({ name, arity }) =>
      Array.from({ length: Math.abs(arity) }, (_, at) => name.split('|')[at] ?? '1').join(' '),
    );
  assert.equal((await send(...lines)).match(/-ERR unknown command/g)?.length, lines.length);
  assert.equal(await send('PSUBSCRIBE * a'), '*3|psubscribe|*|:1|*3|psubscribe|a|:2');
  assert.equal(await harness.connect().send('PUBLISH news private'), ':0');
  assert.equal(await send('PUNSUBSCRIBE', 'PING'), '*3|punsubscribe|*|:1|*3|punsubscribe|a|:0|+PONG');
  assert.match(
    await send(...Array.from({ length: 65 }, (_, at) => `SUBSCRIBE ${at}`)),
    /:64\|-ERR .* at most 64/,
  );
});

test('one command can subscribe to many events', async () => {
  const argv = ['SUBSCRIBE', ...Array.from({ length: 64 }, (_, at) => `+event${at}`)];
  const lines = [`*${argv.length}`, ...argv.flatMap((arg) => [`$${arg.length}`, arg])];
  assert.match(await connect(new SessionHarness(DEFAULT))(...lines), /\+event63\|:64$/);
});

test('a configured password is required', async () => {
  const harness = new SessionHarness(DEFAULT);
  const send = connect(harness, 'sesame');
  for (const line of ['AUTH guess', 'HELLO 2 AUTH default guess'])
    assert.match(await send(line), /^-WRONGPASS /);
  for (const line of ['SENTINEL MASTERS', 'INFO', 'HELLO', 'SUBSCRIBE a'])
    assert.match(await send(line), /^-NOAUTH /);
  assert.equal(await send('AUTH sesame', 'PING'), '+OK|+PONG');
});

test('an isolated node disconnects its clients once per outage, unless they have chosen it', async () => {
  const harness = new SessionHarness(DEFAULT);
  const { env, clock } = harness.routing;
  const node = { sentinel: harness.sentinel, view: harness.view, topology: () => harness.topology };
  new IsolationGuard(env, node, { isolationTimeoutMs: 10_000, requestTimeoutMs: 5000 }).start();
  const isolateFor = async (ms: number): Promise<void> => {
    harness.nodeStates.delete(2);
    await clock.pass(11_000);
    harness.nodeStates.set(2, 'silent').set(3, 'down');
    await clock.pass(ms);
  };
  const clients = [
    harness.connect(),
    harness.connect('cluster'),
    harness.connect('cluster'),
    harness.connect(),
  ];
  await clients[1]!.send('SUBSCRIBE news');
  await clients[3]!.send('READONLY');
  const closed = (): boolean[] => clients.map(({ session }) => session.isClosed);
  await isolateFor(9000);
  await isolateFor(9000);
  assert.deepEqual(closed(), [false, false, false, false]);
  await isolateFor(17_000);
  clients.push(harness.connect());
  await clock.pass(30_000);
  assert.deepEqual(closed(), [true, true, false, false, false]);
  await isolateFor(17_000);
  assert.deepEqual(closed(), [true, true, false, false, true]);
});

test('a node that can serve only part of a table sends clients elsewhere', async () => {
  const { routing, topology } = new SessionHarness(DEFAULT);
  const nodes = [1, 2, 3, 4, 5].map((nodeId) => ({ ...topology.node(1)!, nodeId, respPort: nodeId }));
  const view = new TopologyView({ ...topology.topology, nodes });
  const locate = async (reachable: number[], partitionedLeaderNodeIds: number[]) => {
    const isUp = (peer: number): boolean => reachable.includes(peer);
    const node = {
      nodeId: 1,
      stopping: false,
      leaders: routing.leaders,
      router: routing.router,
      replicas: { get: () => ({}) },
      health: { partitionedLeaderNodeIds },
      topology: () => view,
      members: (groupId: number) => (groupId === 1 ? [1, 2, 3] : [1, 4, 5]),
    };
    const locator = new MasterLocator(routing.env, node, {
      isConnected: isUp,
      isReachable: isUp,
      isAvailable: isUp,
    });
    return [locator.shouldClientsLeave(DEFAULT), (await locator.findMaster('default'))?.node.port];
  };
  assert.deepEqual(await locate([2, 3], []), [false, 1]);
  assert.deepEqual(await locate([2], []), [true, undefined]);
  assert.deepEqual(await locate([2, 3, 4], [5]), [true, 4]);
});
