/** A node's slots share the memory of the pool: nobody is held to a share that others leave unused, and nobody loses his own. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SharedPool } from '../../src/slot/state/pool/shared-pool.js';

/** A sixty-fourth of it, 100, is spare. */
const POOL = { poolBytes: 6400 };

test('one large collection may fill what the other slots leave, and gives way when they need it', () => {
  const pool = new SharedPool(POOL);
  const called: string[] = [];
  const join = (name: string) => pool.join(() => called.push(name));
  const [large, small] = [join('large'), join('small'), join('idle'), join('idler')];
  assert.equal(large!.reportUsage(6000), 6000);
  assert.equal(large!.reportUsage(7000), 6300);
  assert.equal(large!.reportUsage(6300), 6300);
  assert.deepEqual(called, []);

  assert.equal(small!.reportUsage(1300), 1300);
  assert.deepEqual(called, ['large']);
  assert.equal(large!.reportUsage(6300), 5000);
  assert.equal(large!.reportUsage(5000), 5000);

  assert.equal(small!.reportUsage(6400), 1600, 'nobody gives up his own share');
  assert.equal(large!.reportUsage(5000), 1600);
});

test('what a slot held is free when it is gone, and what it says afterwards counts no more', () => {
  const pool = new SharedPool(POOL);
  const [one, other] = [pool.join(() => {}), pool.join(() => {})];
  one.reportUsage(6000);
  one.leave();
  one.reportUsage(6000);
  assert.equal(other.reportUsage(6300), 6300);
  assert.equal(other.shareBytes, 6400);
});

test('who can not give way is not called upon at every step', () => {
  const pool = new SharedPool(POOL);
  let calls = 0;
  const stuck = pool.join(() => calls++);
  const growing = pool.join(() => {});
  stuck.reportUsage(6300);
  for (let bytes = 1; bytes <= 1000; bytes++) growing.reportUsage(bytes);
  assert.equal(calls, 10);
});
