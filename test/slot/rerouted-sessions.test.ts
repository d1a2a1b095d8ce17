/** Tests which requests a slot rejects so that they cannot overtake a request that it rejected as `moved`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { intervalOf } from '../../src/slot/model/table-layout.js';
import { ReroutedSessions } from '../../src/slot/requests/rerouted-sessions.js';
import { KeyOwnership } from '../../src/slot/state/key-ownership.js';
import { table } from '../node/session-harness.js';
import { VirtualClock } from '../pm/virtual-env.js';

const [stale, current] = [2, 4].map((slots) => intervalOf(table(0, 'default', slots), 0));

/** Returns a slot that has just rejected a request of session `a`. */
function afterRejection() {
  const clock = new VirtualClock();
  const sessions = new ReroutedSessions(clock.env(1).env);
  const ownership = new KeyOwnership();
  ownership.interval = current;
  sessions.add('a');
  const rejects = (expectedRange: typeof current, followsInFlight: boolean, session = 'a') =>
    sessions.mustReject(ownership, {
      session,
      body: { kind: 'pipelined', commands: [[Buffer.from('GET'), Buffer.from('key')]] },
      expectedRange,
      followsInFlight,
    });
  return { clock, rejects };
}

test('the rest of a pipeline is rejected, even if its sender knew the new range before the slot did', () => {
  const { rejects } = afterRejection();
  assert.equal(rejects(current, true), true);
  assert.equal(rejects(current, true), true);
  assert.equal(rejects(current, true, 'b'), false);
});

test('a pipeline that is sent again is accepted in full', () => {
  const { rejects } = afterRejection();
  assert.equal(rejects(current, false), false);
  assert.equal(rejects(current, true), false);
});

test('a sender with a stale range is rejected for a limited time', async () => {
  const { clock, rejects } = afterRejection();
  assert.equal(rejects(stale, false), true);
  assert.equal(rejects(stale, true), true);
  await clock.pass(2000);
  assert.equal(rejects(stale, true), false);
});
