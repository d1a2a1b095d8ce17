/**
 * Simulates three power failures under load: of the leader's node, of a majority, and of all nodes. The
 * simulated disks require root; without it the test is skipped. power-loss.long.ts is the long form.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { disksUnavailableReason } from '../../jepsen-style/disks.js';
import { faultRun } from './fault-run.js';

test('three power failures lose no acknowledged write', {
  skip: disksUnavailableReason() ?? false,
}, async (context) => {
  const options = ['--nemesis', 'power', '--seed', '1', '--workload', 'set-counter'];
  const output = await faultRun(context, 18, ...options);
  assert.match(output, /power failure 3 \(cut-all\): \d+ keys read back, replicas compared/);
  assert.match(output, /^PASS +disks /m);
});
