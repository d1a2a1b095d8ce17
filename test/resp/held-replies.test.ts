/** Requests whose replies may be large wait while much is held, in their order, and not for long. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ReplyThrottle } from '../../src/resp/reply-throttle.js';
import { VirtualClock } from '../pm/virtual-env.js';

test('while much is held they wait; each that has left lets one in', () => {
  const held = new ReplyThrottle(new VirtualClock().env(1).env.after, 100);
  const ran: string[] = [];
  assert.ok(held.admit(() => ran.push('at once')));
  held.addBytes(150);
  for (const name of ['first', 'second'])
    assert.equal(
      held.admit(() => ran.push(name)),
      false,
    );
  held.addBytes(-20);
  assert.equal(ran.length, 0);
  held.addBytes(-40);
  assert.deepEqual(ran, ['first']);
  assert.equal(
    held.admit(() => ran.push('third')),
    false,
    'others were there before',
  );
  held.addBytes(-1);
  held.addBytes(-1);
  assert.deepEqual(ran, ['first', 'second', 'third']);
});

test('who reads nothing holds nobody up for ever', async () => {
  const clock = new VirtualClock();
  const held = new ReplyThrottle(clock.env(1).env.after, 100);
  held.addBytes(1000);
  let ran = 0;
  held.admit(() => ran++);
  await clock.pass(900);
  assert.equal(ran, 0);
  await clock.pass(200);
  held.addBytes(-1000);
  assert.equal(ran, 1);
});

test('requests whose time is up together enter in separate turns of the event loop', () => {
  const timers: (() => void)[] = [];
  const held = new ReplyThrottle((_ms, run) => {
    timers.push(run);
    return { cancel: () => {} };
  }, 100);
  held.addBytes(1000);
  let ran = 0;
  for (let count = 0; count < 3; count++) held.admit(() => ran++);
  for (const expected of [1, 2, 3]) {
    for (const run of timers.splice(0)) run();
    assert.equal(ran, expected);
  }
});
