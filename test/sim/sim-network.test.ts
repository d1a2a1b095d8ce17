/**
 * Tests that the simulated network keeps the guarantees of src/rpc/transport/transport.ts under partitions,
 * resets and delays.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isResponseStream, type StreamKind } from '../../src/rpc/transport/transport.js';
import { silentLog } from '../../src/runtime/env.js';
import { seededRandom } from '../../src/runtime/random.js';
import { Scheduler } from './scheduler.js';
import { SimProcess } from './sim-env.js';
import { SimNetwork, type SimTransport } from './sim-network.js';

const STREAMS: readonly StreamKind[] = [
  'control',
  'sync',
  'ack',
  'request',
  'reply',
  'snapshot',
  'snapshotAck',
];

class Fixture {
  readonly scheduler: Scheduler;
  readonly network: SimNetwork;
  readonly a: SimTransport;
  readonly b: SimTransport;
  /** The up and down events that node `a` saw. */
  readonly seenByA: string[] = [];
  readonly arrived = new Map<string, number[]>();
  sent = 0;

  constructor(seed: number) {
    const random = seededRandom(seed);
    this.scheduler = new Scheduler(random);
    const settings = {
      delayUsMin: 10,
      delayUsMax: 5000,
      slowEvery: 10,
      slowUsMax: 50_000,
      reconnectUsMax: 5000,
      keepaliveUsMax: 40_000,
      streamBytesMax: 100,
      unreliable: undefined,
    };
    this.network = new SimNetwork(this.scheduler, random, settings, {
      sent: () => {},
      counted: () => {},
      effect: () => false,
    });
    this.a = this.process(1);
    this.b = this.process(2);
    this.a.setPeers([{ nodeId: 2, host: 'b', port: 1 }]);
    this.b.setPeers([{ nodeId: 1, host: 'a', port: 1 }]);
  }

  process(nodeId: number): SimTransport {
    const proc = new SimProcess(
      this.scheduler,
      nodeId * 1000,
      { rate: 1, wallOffsetMs: 0, suspensions: [] },
      seededRandom(nodeId),
      silentLog,
    );
    const transport = this.network.listen(nodeId, proc);
    transport.handlers = {
      onMessage: (_from, stream, message) => this.record(nodeId, stream, message),
      onUp: () => nodeId === 1 && this.seenByA.push('up'),
      onDown: () => nodeId === 1 && this.seenByA.push('down'),
    };
    return transport;
  }

  send(): void {
    for (const [transport, to] of [
      [this.a, 2],
      [this.b, 1],
    ] as const) {
      for (const stream of STREAMS) transport.send(to, stream, Buffer.from(String(++this.sent)));
    }
  }

  private record(nodeId: number, stream: StreamKind, message: Buffer): void {
    const key = `${nodeId} ${stream}`;
    if (nodeId === 1 && isResponseStream(stream)) assert.equal(this.seenByA.at(-1), 'up');
    const list = this.arrived.get(key) ?? [];
    this.arrived.set(key, list);
    list.push(Number(message.toString()));
  }
}

test('streams deliver in order without duplicates, up and down events alternate, and replies arrive only while up', async () => {
  for (let seed = 1; seed <= 40; seed++) {
    const fixture = new Fixture(seed);
    const rng = seededRandom(seed, 9);
    for (let step = 0; step < 60; step++) {
      fixture.send();
      const fault = rng.below(12);
      if (fault === 0) fixture.network.reset(1, 2);
      if (fault === 1) fixture.network.partition(1, 2);
      if (fault === 2) fixture.network.partition(2, 1);
      if (fault >= 9) fixture.network.healAll();
      await fixture.scheduler.runUntil(fixture.scheduler.nowUs + rng.below(20_000));
    }
    for (const [stream, numbers] of fixture.arrived) {
      assert.deepEqual(
        numbers,
        [...new Set(numbers)].sort((x, y) => x - y),
        `seed ${seed}, ${stream}`,
      );
    }
    fixture.seenByA.forEach((event, i) => {
      assert.equal(event, i % 2 === 0 ? 'up' : 'down');
    });
  }
});

test('a short partition loses nothing, and a long one breaks the connection until it heals', async () => {
  const fixture = new Fixture(3);
  await fixture.scheduler.runUntil(200_000, () => fixture.seenByA.length === 1);
  fixture.network.partition(1, 2);
  fixture.a.send(2, 'control', Buffer.from('1'));
  await fixture.scheduler.runUntil(fixture.scheduler.nowUs + 500);
  assert.equal(fixture.arrived.size, 0);
  fixture.network.heal(1, 2);
  await fixture.scheduler.runUntil(fixture.scheduler.nowUs + 100_000);
  assert.deepEqual(fixture.arrived.get('2 control'), [1]);
  fixture.network.partition(1, 2);
  await fixture.scheduler.runUntil(fixture.scheduler.nowUs + 100_000);
  assert.deepEqual(fixture.seenByA, ['up', 'down']);
  fixture.network.healAll();
  await fixture.scheduler.runUntil(fixture.scheduler.nowUs + 300_000);
  assert.deepEqual(fixture.seenByA, ['up', 'down', 'up']);
});
