/** Tests the SENTINEL command and the failover events through client sessions. This node is node 1. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MANAGER_TABLE } from '../../src/cluster/manager-table.js';
import type { TableInfo } from '../../src/cluster/topology.js';
import { clusterNodeName } from '../../src/node/clients/redis-cluster/cluster-view.js';
import { FailoverAnnouncer } from '../../src/node/clients/sentinel/failover-announcer.js';
import { StartupSessionDeps } from '../../src/node/clients/startup-deps.js';
import { hashPassword } from '../../src/util/password.js';
import { type Client, SessionHarness, table } from './session-harness.js';

const DEFAULT = table(0, 'default', 4);
const ORDERS = table(16, 'orders', 1);

class SentinelHarness extends SessionHarness {
  private term = 1;

  /** Sets the leader of each slot, in order. */
  lead(of: TableInfo, ...nodeIds: number[]): void {
    this.term++;
    for (const [slot, nodeId] of nodeIds.entries())
      this.routing.setLeader(nodeId, this.term, of.groups[slot]!.groupId);
  }

  /** Sends commands while the clock advances, and returns the replies without the lengths of bulk strings. */
  async ask(client: Client, ...lines: string[]): Promise<string> {
    return withoutLengths(await this.routing.clock.settle(client.send(...lines)));
  }

  masterOf(name: string): Promise<string> {
    return this.ask(this.connect(), `SENTINEL GET-MASTER-ADDR-BY-NAME ${name}`);
  }

  /** Subscribes to all channels. The returned function lets time pass, and returns the new events. */
  async watchEvents(): Promise<() => Promise<string[]>> {
    const { pubsub } = this.deps;
    new FailoverAnnouncer(this.routing.env, {
      sentinel: this.sentinel,
      pubsub,
      topology: () => this.topology,
    }).start();
    const subscriber = this.connect();
    await subscriber.send('PSUBSCRIBE *');
    let seen = subscriber.stream.text.length;
    return async () => {
      await this.routing.clock.pass(1200);
      const text = withoutLengths(subscriber.stream.text.slice(seen).replaceAll('\r\n', '|'));
      seen = subscriber.stream.text.length;
      return [...text.matchAll(/pmessage\|\*\|([^|]+)\|([^|]+)/g)].map(([, name, body]) => `${name} ${body}`);
    };
  }
}

function withoutLengths(replies: string): string {
  return replies.replace(/\$\d+\|/g, '');
}

const address = (nodeId: number): string => `*2|10.0.0.${nodeId}|${9220 + nodeId}`;
const runId = (nodeId: number): string => clusterNodeName('c', nodeId);

test('the master of a table is the node that leads most of its slots, and a tie goes to the lowest id', async () => {
  const harness = new SentinelHarness(DEFAULT, ORDERS);
  harness.lead(DEFAULT, 1, 3, 3, 2);
  harness.lead(ORDERS, 2);
  assert.equal(await harness.masterOf('default'), address(3));
  assert.equal(await harness.masterOf('orders'), address(2));
  harness.lead(DEFAULT, 3, 3, 2, 2);
  assert.equal(await harness.masterOf('default'), address(2));
  harness.lead(DEFAULT, 2, 2, 3, 3);
  assert.equal(await harness.masterOf('default'), address(2));
});

test('a node that is down or shutting down is never the master', async () => {
  for (const [nodeId, state, expected] of [
    [3, 'down', 2],
    [3, 'stopping', 2],
    [1, 'stopping', 2],
  ] as const) {
    const harness = new SentinelHarness(DEFAULT);
    harness.lead(DEFAULT, nodeId, nodeId, nodeId, 2);
    harness.nodeStates.set(nodeId, state);
    assert.equal(await harness.masterOf('default'), address(expected));
  }
});

test('a lookup waits for an election, but not repeatedly for a slot that stays without a leader', async () => {
  const harness = new SentinelHarness(ORDERS);
  const { clock, env } = harness.routing;
  harness.lead(ORDERS, 2);
  harness.nodeStates.set(2, 'down');
  env.after(300, () => harness.lead(ORDERS, 3));
  assert.equal((await clock.settle(harness.sentinel.findMaster('orders')))?.node.port, 9223);
  harness.lead(ORDERS, 2);
  assert.equal((await clock.settle(harness.sentinel.findMaster('orders')))?.node.port, 9221);
  assert.equal((await harness.sentinel.findMaster('orders'))?.node.port, 9221, 'the clock stands still');
});

test('a node without a replica asks the members for the current leader', async () => {
  const harness = new SentinelHarness(DEFAULT, ORDERS);
  harness.lead(ORDERS, 2);
  for (const member of [2, 3]) harness.routing.leaderHints.set(member, { nodeId: 3, term: 9 });
  assert.equal(await harness.masterOf('orders'), address(3));
});

test('replies have the shapes and the field order of Redis in RESP2 and RESP3', async () => {
  const harness = new SentinelHarness(DEFAULT, table(17, MANAGER_TABLE, 1));
  harness.lead(DEFAULT, 2, 2, 2, 2);
  harness.nodeStates.set(3, 'down');
  const client = harness.connect();
  const master =
    `name|default|ip|10.0.0.2|port|9222|runid|${runId(2)}|flags|master|role-reported|master|` +
    'config-epoch|1|num-slaves|0|num-other-sentinels|2|quorum|2';
  const peer = (id: number, flags: string): string =>
    `name|${runId(id)}|ip|10.0.0.${id}|port|${9220 + id}|runid|${runId(id)}|flags|${flags}`;
  for (const [protocol, masterHead, peerHead, nothing] of [
    [2, '*20', '*10', '*-1'],
    [3, '%10', '%5', '_'],
  ]) {
    await client.send(`HELLO ${protocol}`);
    assert.equal(await harness.ask(client, 'SENTINEL MASTER default'), `${masterHead}|${master}`);
    assert.equal(await harness.ask(client, 'SENTINEL MASTERS'), `*1|${masterHead}|${master}`);
    assert.equal(
      await harness.ask(client, 'SENTINEL SENTINELS default'),
      `*2|${peerHead}|${peer(2, 'sentinel')}|${peerHead}|${peer(3, 's_down,sentinel,disconnected')}`,
    );
    assert.equal(await client.send('SENTINEL REPLICAS default', 'SENTINEL SLAVES default'), '*0|*0');
    for (const name of ['mymaster', MANAGER_TABLE])
      assert.equal(await client.send(`SENTINEL GET-MASTER-ADDR-BY-NAME ${name}`), nothing);
  }
  assert.match(await client.send('SENTINEL MYID'), /^\$40\|[0-9a-f]{40}$/);
  assert.match(await client.send('SENTINEL CKQUORUM default'), /^\+OK 2 usable Sentinels\./);
  assert.match(await client.send('SENTINEL HELP'), /\|\+GET-MASTER-ADDR-BY-NAME <master-name>\|/);
  for (const name of ['MASTER', 'REPLICAS', 'SENTINELS', 'CKQUORUM'])
    assert.equal(await client.send(`SENTINEL ${name} mymaster`), '-ERR No such master with that name');
  assert.match(await client.send('SENTINEL FAILOVER default'), /^-ERR SENTINEL FAILOVER is not supported: /);
});

test('a node that is cut off or loading makes clients ask another node', async () => {
  const harness = new SentinelHarness(DEFAULT);
  harness.nodeStates.set(2, 'down').set(3, 'down');
  const loading = new StartupSessionDeps(harness.routing.env, harness.view, harness.topology.topology, 16);
  assert.match(await harness.connect().send('SENTINEL CKQUORUM default'), /^-NOQUORUM 1 usable .*: 4$/);
  for (const deps of [harness.deps, loading]) {
    const client = harness.connect('plain', deps);
    assert.match(await harness.ask(client, 'SENTINEL MASTER default'), /^-IDONTKNOW /);
    assert.equal(await harness.ask(client, 'SENTINEL MASTERS'), '*0');
    assert.equal(await harness.ask(client, 'SENTINEL GET-MASTER-ADDR-BY-NAME default'), '');
    assert.ok(client.session.isClosed);
  }
});

test('a node that has not learned of the tables yet does not deny that the master exists', async () => {
  const harness = new SentinelHarness();
  const client = harness.connect();
  assert.match(await harness.ask(client, 'SENTINEL MASTER default'), /^-IDONTKNOW /);
  assert.equal(await harness.ask(client, 'SENTINEL GET-MASTER-ADDR-BY-NAME default'), '');
  assert.ok(client.session.isClosed);
});

test('a subscription to +switch-master during loading takes effect afterwards, unless the client has disconnected', async () => {
  const harness = new SentinelHarness(DEFAULT);
  const deps = new StartupSessionDeps(harness.routing.env, harness.view, harness.topology.topology, 16);
  const [staying, leaving] = [harness.connect('plain', deps), harness.connect('plain', deps)];
  const confirmed = staying.send('SUBSCRIBE +switch-master');
  leaving.connection.received(Buffer.from('SUBSCRIBE +switch-master\r\n'));
  leaving.connection.closed();
  deps.node = harness.deps;
  assert.equal(withoutLengths(await confirmed), '*3|subscribe|+switch-master|:1');
  assert.match(await harness.connect().send('PUBSUB NUMSUB +switch-master'), /:1$/);
});

test('SENTINEL requires a login, follows ACL rules, and lists only the tables that the client may see', async () => {
  const hash = await hashPassword('secret');
  const harness = new SentinelHarness(table(0, 'default', 1, hash), table(16, 'orders', 1, hash));
  const client = harness.connect();
  const listedAfter = async (login: string): Promise<string[]> => {
    assert.equal(await client.send('RESET', login), '+RESET|+OK');
    const masters = await harness.ask(client, 'SENTINEL MASTERS');
    return [...masters.matchAll(/name\|(\w+)/g)].map(([, name]) => name!);
  };
  assert.match(await client.send('SENTINEL MASTERS'), /^-NOAUTH /);
  assert.deepEqual(await listedAfter('AUTH orders secret'), ['orders']);
  assert.deepEqual(await listedAfter('AUTH secret'), ['default', 'orders']);
  await client.send('ACL SETUSER finder on >a +sentinel +reset', 'ACL SETUSER app on >b +@all -@admin');
  assert.deepEqual(await listedAfter('AUTH finder a'), ['default', 'orders']);
  assert.match(await client.send('AUTH app b', 'SENTINEL MASTERS'), /^\+OK\|-NOPERM /);
});

test('leader balancing publishes nothing, but the failure of an earlier master does', async () => {
  const harness = new SentinelHarness(DEFAULT);
  harness.lead(DEFAULT, 2, 2, 2, 3);
  const events = await harness.watchEvents();
  assert.deepEqual(await events(), []);
  harness.lead(DEFAULT, 3, 3, 3, 3);
  assert.deepEqual(await events(), []);
  harness.nodeStates.set(2, 'silent');
  assert.deepEqual(await events(), [
    '+sdown master default 10.0.0.2 9222',
    '+switch-master default 10.0.0.2 9222 10.0.0.3 9223',
  ]);
  assert.deepEqual(await events(), []);
});

test('after a crash, +switch-master waits until clients have had time to reconnect', async () => {
  const harness = new SentinelHarness(DEFAULT);
  harness.lead(DEFAULT, 2, 2, 2, 2);
  const events = await harness.watchEvents();
  await events();
  harness.nodeStates.set(2, 'down');
  harness.lead(DEFAULT, 3, 3, 3, 3);
  assert.deepEqual(await events(), ['+sdown master default 10.0.0.2 9222']);
  assert.deepEqual(await events(), []);
  assert.deepEqual(await events(), ['+switch-master default 10.0.0.2 9222 10.0.0.3 9223']);
  assert.deepEqual(await events(), []);
});

test('a planned shutdown publishes +switch-master once, and +sdown only after the node has stopped', async () => {
  const harness = new SentinelHarness(DEFAULT);
  harness.lead(DEFAULT, 2, 2, 2, 2);
  const events = await harness.watchEvents();
  await events();
  harness.nodeStates.set(2, 'stopping');
  harness.routing.env.after(300, () => harness.lead(DEFAULT, 3, 3, 3, 3));
  assert.deepEqual(await events(), ['+switch-master default 10.0.0.2 9222 10.0.0.3 9223']);
  harness.nodeStates.set(2, 'down');
  assert.deepEqual(await events(), ['+sdown master default 10.0.0.2 9222']);
});

test('nothing is published for a node that was never the master, or by a node that is cut off', async () => {
  const harness = new SentinelHarness(DEFAULT);
  harness.lead(DEFAULT, 2, 2, 2, 2);
  const events = await harness.watchEvents();
  await events();
  harness.nodeStates.set(3, 'down');
  assert.deepEqual(await events(), []);
  harness.nodeStates.set(2, 'down');
  assert.deepEqual(await events(), []);
});

test('clients cannot publish +switch-master', async () => {
  const harness = new SentinelHarness(DEFAULT);
  const events = await harness.watchEvents();
  assert.equal(await harness.connect().send('PUBLISH +switch-master forged', 'PUBLISH news real'), ':0|:1');
  assert.deepEqual(await events(), ['news real']);
});

test('a data port does not look like a sentinel to Redis Insight', async () => {
  const harness = new SentinelHarness(DEFAULT);
  for (const port of ['plain', 'cluster'] as const) {
    const replies = await harness.ask(
      harness.connect(port),
      'CLIENT SETNAME redisinsight-common',
      'SENTINEL MASTERS',
    );
    assert.match(replies, /^\+OK\|-ERR this is a data port/);
  }
});
