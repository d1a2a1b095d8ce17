/** Tests that peer up and down events reach active slots immediately, and quiesced slots in batches. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { WakeQueue } from '../../src/node/replicas/wake-queue.js';
import { VirtualClock } from '../pm/virtual-env.js';

const clock = new VirtualClock();

function slots(count: number, quiesced: boolean, notified: string[], isMember = true): NodeSlot[] {
  return Array.from({ length: count }, (_, number) => {
    const slot = {
      status: { quiesced },
      hasMemberOn: () => isMember,
      peerDown: (nodeId: number) => void notified.push(`${number} down ${nodeId}`),
      peerUp: (nodeId: number) => void notified.push(`${number} up ${nodeId}`),
    };
    return slot as unknown as NodeSlot;
  });
}

test('active slots are notified immediately', () => {
  const notified: string[] = [];
  new WakeQueue(clock.env(1).env, () => true).notify(slots(300, false, notified), 2, 'down');
  assert.equal(notified.length, 300);
});

test('slots without a member on the peer are not queued', () => {
  const notified: string[] = [];
  new WakeQueue(clock.env(1).env, () => true).notify(slots(300, true, notified, false), 2, 'down');
  assert.equal(notified.length, 300);
});

test('a thousand quiesced slots are all woken, in batches', async () => {
  const notified: string[] = [];
  new WakeQueue(clock.env(1).env, () => true).notify(slots(1000, true, notified), 2, 'down');
  assert.equal(notified.length, 0);
  await clock.pass(20);
  assert.ok(notified.length > 0 && notified.length <= 100, `${notified.length} slots in one batch`);
  await clock.pass(1000);
  assert.equal(new Set(notified).size, 1000);
});

test('a queued slot gets only the latest event for each peer', async () => {
  const notified: string[] = [];
  const quiescedSlots = slots(1, true, notified);
  const wakeQueue = new WakeQueue(clock.env(1).env, () => true);
  wakeQueue.notify(quiescedSlots, 2, 'down');
  wakeQueue.notify(quiescedSlots, 3, 'down');
  wakeQueue.notify(quiescedSlots, 2, 'up');
  await clock.pass(100);
  assert.deepEqual(notified, ['0 up 2', '0 down 3']);
});

test('a replica that was removed while queued is not notified', async () => {
  const notified: string[] = [];
  new WakeQueue(clock.env(1).env, () => false).notify(slots(3, true, notified), 2, 'down');
  await clock.pass(100);
  assert.deepEqual(notified, []);
});
