/** Peers that fall silent, and those that are heard again. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HeartbeatContent } from '../../src/node/peers/heartbeat-content.js';
import { NodeHeartbeat } from '../../src/node/peers/node-heartbeat.js';
import type { Replicas } from '../../src/node/replicas/replicas.js';
import { DISK_OK } from '../../src/storage/disk-space.js';
import { VirtualClock } from '../pm/virtual-env.js';

class Stand {
  readonly clock = new VirtualClock();
  readonly events: string[] = [];
  readonly nodeHeartbeat = new NodeHeartbeat(
    this.clock.env(1).env,
    { heartbeatMs: 300, peerSilenceMs: 1500 },
    {
      sendHeartbeat: () => void this.events.push('beat'),
      onPeerDown: (peer) => void this.events.push(`${peer} gone`),
      onPeerUp: (peer) => void this.events.push(`${peer} back`),
    },
  );

  take(): string[] {
    return this.events.splice(0).filter((event) => event !== 'beat');
  }
}

test('a word goes to the peers at every beat', async () => {
  const stand = new Stand();
  stand.nodeHeartbeat.start();
  await stand.clock.pass(1000);
  assert.deepEqual(stand.events, ['beat', 'beat', 'beat']);
});

test('a connected peer that says nothing is gone, and back with its next word', async () => {
  const stand = new Stand();
  stand.nodeHeartbeat.start();
  stand.nodeHeartbeat.onConnected(2);
  stand.nodeHeartbeat.onConnected(3);
  for (let at = 0; at < 10; at++) {
    await stand.clock.pass(300);
    stand.nodeHeartbeat.onMessage(3);
  }
  assert.deepEqual(stand.take(), ['2 back', '3 back', '2 gone']);
  assert(!stand.nodeHeartbeat.isReachable(2) && stand.nodeHeartbeat.isReachable(3));
  assert(stand.nodeHeartbeat.isAnyPeerAvailable && !stand.nodeHeartbeat.isAvailable(2));
  stand.nodeHeartbeat.onMessage(2);
  assert.deepEqual(stand.take(), ['2 back']);
  assert(stand.nodeHeartbeat.isReachable(2));
});

test('a broken connection is told at once, also of a peer that was silent already', async () => {
  const stand = new Stand();
  stand.nodeHeartbeat.start();
  stand.nodeHeartbeat.onConnected(2);
  await stand.clock.pass(2000);
  stand.nodeHeartbeat.onDisconnected(2);
  assert.deepEqual(stand.take(), ['2 back', '2 gone', '2 gone']);
  stand.nodeHeartbeat.onMessage(2);
  assert.deepEqual(stand.take(), [], 'a late word over the old connection');
  stand.nodeHeartbeat.onConnected(2);
  assert(stand.nodeHeartbeat.isReachable(2));
});

test('a node that was stopped itself listens anew before it judges', async () => {
  const stand = new Stand();
  let lateMs = 0;
  const env = { ...stand.clock.env(1).env };
  const now = env.monotonicMs;
  env.monotonicMs = () => now() + lateMs;
  const gone: number[] = [];
  const nodeHeartbeat = new NodeHeartbeat(
    env,
    { heartbeatMs: 300, peerSilenceMs: 1500 },
    {
      sendHeartbeat: () => {},
      onPeerDown: (peer) => void gone.push(peer),
      onPeerUp: () => {},
    },
  );
  nodeHeartbeat.start();
  nodeHeartbeat.onConnected(2);
  assert.equal(nodeHeartbeat.mayReadStaleMessages, false);
  lateMs = 60_000;
  assert.equal(nodeHeartbeat.mayReadStaleMessages, true, 'what waited for it tells of the time before');
  await stand.clock.pass(1200);
  assert.equal(nodeHeartbeat.mayReadStaleMessages, true);
  assert.deepEqual(gone, []);
  await stand.clock.pass(900);
  assert.equal(nodeHeartbeat.mayReadStaleMessages, false);
  assert.deepEqual(gone, [2]);
});

test('what time it is in a slot is not learned from words that waited while this node stood still', () => {
  const told: number[] = [];
  const slot = { leaderNodeId: 2, clock: { onPeerReport: (timeMs: number) => void told.push(timeMs) } };
  const replicas = { get: () => slot, diskPressure: { onPeerReport: () => {} } } as unknown as Replicas;
  const content = new HeartbeatContent({ monotonicMs: () => 0 }, replicas);
  const frame = { space: DISK_OK, stopping: false, busyMs: 0 } as const;
  for (const mayReadStaleMessages of [true, false])
    content.onHeartbeat(
      2,
      { ...frame, times: [{ groupId: 1, timeMs: mayReadStaleMessages ? 5 : 7 }] },
      { onHeartbeat: () => {}, mayReadStaleMessages },
    );
  assert.deepEqual(told, [7]);
});

test('after close there is no beat', async () => {
  const stand = new Stand();
  stand.nodeHeartbeat.start();
  stand.nodeHeartbeat.close();
  await stand.clock.pass(1000);
  assert.deepEqual(stand.events, []);
});

test('nobody hands anything to a peer that is about to stop, until it is connected anew', () => {
  const stand = new Stand();
  stand.nodeHeartbeat.onConnected(2);
  assert(stand.nodeHeartbeat.isAvailable(2) && stand.nodeHeartbeat.isAnyPeerAvailable);
  stand.nodeHeartbeat.onHeartbeat(2, { stopping: true, busyMs: 0 });
  assert(
    stand.nodeHeartbeat.isReachable(2) &&
      !stand.nodeHeartbeat.isAvailable(2) &&
      !stand.nodeHeartbeat.isAnyPeerAvailable,
  );
  stand.nodeHeartbeat.onConnected(2);
  assert(stand.nodeHeartbeat.isAvailable(2));
});

test('a peer that says how long it will be busy is not missed before, and is afterwards', async () => {
  const stand = new Stand();
  stand.nodeHeartbeat.start();
  stand.nodeHeartbeat.onConnected(2);
  stand.nodeHeartbeat.onHeartbeat(2, { stopping: false, busyMs: 3000 });
  stand.nodeHeartbeat.onMessage(2);
  await stand.clock.pass(4200);
  assert.deepEqual(stand.take(), ['2 back']);
  await stand.clock.pass(600);
  assert.deepEqual(stand.take(), ['2 gone']);
});
