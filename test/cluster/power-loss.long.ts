/**
 * Simulates twenty power failures that affect one node, a majority and all nodes in turn. No acknowledged
 * write may be lost, and replicas must stay equal. Requires root.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { disksUnavailableReason } from '../../jepsen-style/disks.js';
import { faultRun } from './fault-run.js';

const skip = disksUnavailableReason() ?? false;

for (const workload of ['set-counter', 'register']) {
  test(`the ${workload} workload survives twenty power failures`, {
    skip,
    timeout: 1_200_000,
  }, async (context) => {
    const output = await faultRun(context, 120, '--nemesis', 'power', '--seed', '2', '--workload', workload);
    assert.match(output, /power failure 20 \([a-z-]+\): \d+ keys read back/);
    assert.match(output, /^PASS +disks /m);
    for (const line of output.split('\n').filter((text) => /^PASS|operations:/.test(text)))
      context.diagnostic(line);
  });
}
