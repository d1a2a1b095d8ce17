/** Tests that a burst of Pub/Sub messages is spread over event loop iterations, in order and without loss. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DeliveryQueue } from '../../src/node/pubsub/delivery-queue.js';
import { Subscriptions } from '../../src/node/pubsub/subscriptions.js';
import { toTopic } from '../../src/node/pubsub/topic.js';
import { LOOP_BUDGET_MS } from '../../src/runtime/env.js';
import { VirtualClock } from '../pm/virtual-env.js';

const TOPIC = toTopic('channel', Buffer.from('news'));
const SUBSCRIBERS = 100;
const ALL = Array.from({ length: 1000 }, (_, at) => at);

/** A node whose event loop never has time left. */
class BusyNode {
  readonly counts: number[] = [];
  private nowMs = 0;
  private readonly deferred: (() => void)[] = [];
  readonly env = {
    memory: new VirtualClock().env(1).env.memory,
    monotonicMs: () => this.nowMs,
    loopIterationMs: () => LOOP_BUDGET_MS,
    defer: (run: () => void) => void this.deferred.push(run),
  };
  private readonly subscriptions = new Subscriptions(this.env);
  private readonly queue = new DeliveryQueue(this.env, this.subscriptions);
  readonly received = Array.from({ length: SUBSCRIBERS }, () => this.subscribe());

  subscribe(): number[] {
    const received: number[] = [];
    this.subscriptions.add(TOPIC, {
      onMessage(_topic, message) {
        const payload = message.kind === 'push' ? message.items[2] : undefined;
        return received.push(payload?.kind === 'bulk' ? Number(payload.bytes) : Number.NaN) > 0;
      },
    });
    return received;
  }

  publish(numbers: readonly number[]): void {
    for (const at of numbers)
      this.queue.add(TOPIC, Buffer.from(`${at}`), {}, (count) => this.counts.push(count));
  }

  /** Runs at most `iterations` more iterations, and returns how many had work to do. */
  run(iterations = Number.POSITIVE_INFINITY): number {
    let count = 0;
    for (; count < iterations && this.deferred.length > 0; count++) {
      this.nowMs++;
      for (const run of this.deferred.splice(0)) run();
    }
    return count;
  }
}

test('a burst takes many iterations, and later messages stay behind it', () => {
  const node = new BusyNode();
  node.publish(ALL.slice(0, -1));
  node.run(1);
  node.publish(ALL.slice(-1));
  assert.ok(node.run() >= 10);
  for (const received of node.received) assert.deepEqual(received, ALL);
  assert.deepEqual(node.counts, Array(ALL.length).fill(SUBSCRIBERS));
  assert.equal(node.env.memory.pubsubDeliveries.usedBytes, 0);
});

test('a client does not receive the waiting messages from before it subscribed', () => {
  const node = new BusyNode();
  node.publish(ALL);
  node.run(1);
  const late = node.subscribe();
  node.publish([ALL.length]);
  node.run();
  assert.deepEqual(late, [ALL.length]);
});

test('a burst that does not fit in memory loses nothing', () => {
  const node = new BusyNode();
  const account = node.env.memory.pubsubDeliveries;
  account.limitBytes = 10_000;
  node.publish(ALL);
  assert.ok(account.usedBytes > 0 && account.usedBytes <= account.limitBytes);
  node.run();
  for (const received of node.received) assert.deepEqual(received, ALL);
});
