/** Tests failure detection by node heartbeats. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HeartbeatContent } from '../../src/node/peers/heartbeat-content.js';
import { NodeHeartbeat } from '../../src/node/peers/node-heartbeat.js';
import type { Replicas } from '../../src/node/replicas/replicas.js';
import { encodeHeartbeat } from '../../src/rpc/codec/heartbeat-codec.js';
import { DISK_OK } from '../../src/storage/disk-space.js';
import { VirtualClock } from '../pm/virtual-env.js';

class HeartbeatHarness {
  readonly clock = new VirtualClock();
  readonly events: string[] = [];
  pausedMs = 0;
  private readonly env = this.clock.env(1).env;
  readonly nodeHeartbeat = new NodeHeartbeat(
    { ...this.env, monotonicMs: () => this.env.monotonicMs() + this.pausedMs },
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

test('a heartbeat is sent at every interval', async () => {
  const harness = new HeartbeatHarness();
  harness.nodeHeartbeat.start();
  await harness.clock.pass(1000);
  assert.deepEqual(harness.events, ['beat', 'beat', 'beat']);
});

test('a silent peer is marked down, and is marked up on its next message', async () => {
  const harness = new HeartbeatHarness();
  harness.nodeHeartbeat.start();
  harness.nodeHeartbeat.onConnected(2);
  harness.nodeHeartbeat.onConnected(3);
  for (let at = 0; at < 10; at++) {
    await harness.clock.pass(300);
    harness.nodeHeartbeat.onMessage(3);
  }
  assert.deepEqual(harness.take(), ['2 back', '3 back', '2 gone']);
  assert(!harness.nodeHeartbeat.isReachable(2) && harness.nodeHeartbeat.isReachable(3));
  assert(harness.nodeHeartbeat.isAnyPeerAvailable && !harness.nodeHeartbeat.isAvailable(2));
  harness.nodeHeartbeat.onMessage(2);
  assert.deepEqual(harness.take(), ['2 back']);
  assert(harness.nodeHeartbeat.isReachable(2));
});

test('a broken connection is reported immediately, even if the peer was already marked down', async () => {
  const harness = new HeartbeatHarness();
  harness.nodeHeartbeat.start();
  harness.nodeHeartbeat.onConnected(2);
  await harness.clock.pass(2000);
  harness.nodeHeartbeat.onDisconnected(2);
  assert.deepEqual(harness.take(), ['2 back', '2 gone', '2 gone']);
  harness.nodeHeartbeat.onMessage(2);
  assert.deepEqual(harness.take(), [], 'a late message from the old connection is ignored');
  harness.nodeHeartbeat.onConnected(2);
  assert(harness.nodeHeartbeat.isReachable(2));
});

test('a node that was paused waits a full timeout before it marks peers down', async () => {
  const harness = new HeartbeatHarness();
  let lateMs = 0;
  const env = { ...harness.clock.env(1).env };
  const now = env.monotonicMs;
  env.monotonicMs = () => now() + lateMs;
  const downPeers: number[] = [];
  const nodeHeartbeat = new NodeHeartbeat(
    env,
    { heartbeatMs: 300, peerSilenceMs: 1500 },
    {
      sendHeartbeat: () => {},
      onPeerDown: (peer) => void downPeers.push(peer),
      onPeerUp: () => {},
    },
  );
  nodeHeartbeat.start();
  nodeHeartbeat.onConnected(2);
  assert.equal(nodeHeartbeat.mayReadStaleMessages, false);
  lateMs = 60_000;
  assert.equal(nodeHeartbeat.mayReadStaleMessages, true, 'queued messages date from before the pause');
  await harness.clock.pass(1200);
  assert.equal(nodeHeartbeat.mayReadStaleMessages, true);
  assert.deepEqual(downPeers, []);
  await harness.clock.pass(900);
  assert.equal(nodeHeartbeat.mayReadStaleMessages, false);
  assert.deepEqual(downPeers, [2]);
});

test('slot times in heartbeats that were queued during a pause are ignored', () => {
  const reportedTimes: number[] = [];
  const slot = {
    leaderNodeId: 2,
    clock: { onPeerReport: (timeMs: number) => void reportedTimes.push(timeMs) },
  };
  const replicas = { get: () => slot, diskPressure: { onPeerReport: () => {} } } as unknown as Replicas;
  const content = new HeartbeatContent({ monotonicMs: () => 0 }, replicas);
  const frame = { space: DISK_OK, stopping: false, busyMs: 0 } as const;
  for (const mayReadStaleMessages of [true, false])
    content.onMessage(
      2,
      encodeHeartbeat({ ...frame, times: [{ groupId: 1, timeMs: mayReadStaleMessages ? 5 : 7 }] }),
      { onHeartbeat: () => {}, mayReadStaleMessages },
    );
  assert.deepEqual(reportedTimes, [7]);
});

test('no heartbeats are sent after close', async () => {
  const harness = new HeartbeatHarness();
  harness.nodeHeartbeat.start();
  harness.nodeHeartbeat.close();
  await harness.clock.pass(1000);
  assert.deepEqual(harness.events, []);
});

test('a stopping peer is unavailable until it reconnects', () => {
  const harness = new HeartbeatHarness();
  harness.nodeHeartbeat.onConnected(2);
  assert(harness.nodeHeartbeat.isAvailable(2) && harness.nodeHeartbeat.isAnyPeerAvailable);
  harness.nodeHeartbeat.onHeartbeat(2, { stopping: true, busyMs: 0 });
  assert(
    harness.nodeHeartbeat.isReachable(2) &&
      !harness.nodeHeartbeat.isAvailable(2) &&
      !harness.nodeHeartbeat.isAnyPeerAvailable,
  );
  harness.nodeHeartbeat.onConnected(2);
  assert(harness.nodeHeartbeat.isAvailable(2));
});

test('a peer that announces a stall is marked down only after the stall and the timeout', async () => {
  const harness = new HeartbeatHarness();
  harness.nodeHeartbeat.start();
  harness.nodeHeartbeat.onConnected(2);
  harness.nodeHeartbeat.onHeartbeat(2, { stopping: false, busyMs: 3000 });
  harness.nodeHeartbeat.onMessage(2);
  await harness.clock.pass(4200);
  assert.deepEqual(harness.take(), ['2 back']);
  await harness.clock.pass(600);
  assert.deepEqual(harness.take(), ['2 gone']);
});

test("a pause of this node does not shorten a peer's announced stall", async () => {
  const harness = new HeartbeatHarness();
  harness.nodeHeartbeat.start();
  harness.nodeHeartbeat.onConnected(2);
  harness.nodeHeartbeat.onHeartbeat(2, { stopping: false, busyMs: 6000 });
  harness.pausedMs = 900;
  await harness.clock.pass(6300);
  assert.deepEqual(harness.take(), ['2 back']);
  await harness.clock.pass(600);
  assert.deepEqual(harness.take(), ['2 gone']);
});
