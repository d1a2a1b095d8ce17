/** Tests the weighted semaphore. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Semaphore } from '../../src/runtime/semaphore.js';
import { VirtualClock } from '../pm/virtual-env.js';

function setUp() {
  const clock = new VirtualClock();
  const { env } = clock.env(1);
  const semaphore = new Semaphore(env, () => 10);
  const events: string[] = [];
  const request = (units: number, timeoutMs = 1000): void =>
    void semaphore
      .acquire(units, env.monotonicMs() + timeoutMs)
      .then((isGranted) => events.push(`${units} ${isGranted ? 'granted' : 'timed out'}`));
  const eventsAfter = async (ms: number): Promise<string[]> => {
    await clock.pass(ms);
    return events.splice(0);
  };
  return { semaphore, request, eventsAfter };
}

test('requests are granted in order, and one above the capacity runs alone', async () => {
  const { semaphore, request, eventsAfter } = setUp();
  for (const units of [4, 50, 1, 9]) request(units);
  assert.deepEqual(await eventsAfter(1), ['4 granted']);
  assert.equal(semaphore.tryAcquire(1), false);
  semaphore.release(4);
  assert.deepEqual(await eventsAfter(1), ['50 granted']);
  semaphore.release(50);
  assert.deepEqual(await eventsAfter(2000), ['1 granted', '9 granted']);
  assert.equal(semaphore.heldUnits, 10);
});

test('a request that times out takes nothing, and lets the next one pass', async () => {
  const { semaphore, request, eventsAfter } = setUp();
  request(4);
  request(7, 100);
  request(1);
  assert.deepEqual(await eventsAfter(50), ['4 granted']);
  assert.deepEqual(await eventsAfter(100), ['7 timed out', '1 granted']);
  assert.equal(semaphore.heldUnits, 5);
});
