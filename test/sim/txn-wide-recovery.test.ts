/** A transaction in many slots whose commit takes longer than two sweeps of `node/txn/part-recovery.ts`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SessionQueue } from '../../src/node/routing/session-queue.js';
import { SWEEP_INTERVAL_MS } from '../../src/node/txn/part-recovery.js';
import { withScriptedFailover } from './scripted-failover.js';

const SLOTS = 32;
const WRITE = `MSET ${Array.from({ length: 8 * SLOTS }, (_, at) => `k${at} 1`).join(' ')}`;

test('a slow commit does not make every slot ask every other through its log', ({ mock }) =>
  withScriptedFailover({ slots: SLOTS, raft: { electionTimeoutMs: 1000 } }, async (cluster) => {
    await cluster.lead(1);
    const { streamFaults } = cluster.sim.network;
    const [first] = cluster.leaders;
    first!.transferLeadershipTo(cluster.nodeId(2));
    await cluster.pass(100);
    await cluster.settle();
    const sent = mock.method(SessionQueue.prototype, 'execute');
    // Only one slot is slow, and the transaction's node is alive.
    const resumes = [1, 3].map((to) =>
      streamFaults.inject(cluster.nodeId(2), cluster.nodeId(to), 'sync', 'stall'),
    );
    const client = cluster.connect(1);
    client.send(WRITE);
    await cluster.pass(2.5 * SWEEP_INTERVAL_MS);
    for (const resume of resumes) resume();
    assert.deepEqual(await client.replies(), ['OK']);
    const inquiries = sent.mock.calls.filter(
      ({ arguments: [, { body }] }) => body.kind === 'step' && body.command.kind === 'inquire',
    ).length;
    assert.ok(inquiries <= 4 * SLOTS, `${inquiries} inquiries for one transaction in ${SLOTS} slots`);
  }));
