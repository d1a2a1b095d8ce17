/**
 * Tests the reply throttle. Requests with potentially large replies wait in order while many reply bytes are
 * buffered, up to a timeout.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ReplyThrottle } from '../../src/resp/reply-throttle.js';
import { VirtualClock } from '../pm/virtual-env.js';

test('requests wait while the limit is exceeded, and each sent reply admits one', () => {
  const throttle = new ReplyThrottle(new VirtualClock().env(1).env.after, 100);
  const ran: string[] = [];
  assert.ok(throttle.admit(() => ran.push('at once')));
  throttle.addBytes(150);
  for (const name of ['first', 'second'])
    assert.equal(
      throttle.admit(() => ran.push(name)),
      false,
    );
  throttle.addBytes(-20);
  assert.equal(ran.length, 0);
  throttle.addBytes(-40);
  assert.deepEqual(ran, ['first']);
  assert.equal(
    throttle.admit(() => ran.push('third')),
    false,
    'earlier requests are still waiting',
  );
  throttle.addBytes(-1);
  throttle.addBytes(-1);
  assert.deepEqual(ran, ['first', 'second', 'third']);
});

test('a client that does not read cannot block others forever', async () => {
  const clock = new VirtualClock();
  const throttle = new ReplyThrottle(clock.env(1).env.after, 100);
  throttle.addBytes(1000);
  let ran = 0;
  throttle.admit(() => ran++);
  await clock.pass(900);
  assert.equal(ran, 0);
  await clock.pass(200);
  throttle.addBytes(-1000);
  assert.equal(ran, 1);
});

test('requests that time out together are admitted in separate loop iterations', () => {
  const timers: (() => void)[] = [];
  const throttle = new ReplyThrottle((_ms, run) => {
    timers.push(run);
    return { cancel: () => {} };
  }, 100);
  throttle.addBytes(1000);
  let ran = 0;
  for (let count = 0; count < 3; count++) throttle.admit(() => ran++);
  for (const expected of [1, 2, 3]) {
    for (const run of timers.splice(0)) run();
    assert.equal(ran, expected);
  }
});
