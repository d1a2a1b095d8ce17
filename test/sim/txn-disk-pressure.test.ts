/** Transactions on disks that fill up. The keys `a` and `b` are in different slots. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DISK_CRITICAL } from '../../src/storage/disk-space.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';
import { withScriptedFailover } from './scripted-failover.js';

const { node } = FAULT_FREE_SCENARIO;
const binlog = { ...node.binlog, segmentBytes: 256 * 1024, freeBytesMin: 4 << 20 };
/** No election interrupts the test. */
const raft = { ...node.slot.raft, electionTimeoutMs: 1000, memoryBytesMax: 1 << 20 };
const SETTINGS = { ...node, binlog, slot: { ...node.slot, raft } };

test('reads still work if the disks fill up between the parts of a transaction and their resolution', () =>
  withScriptedFailover({ slots: 2, node: SETTINGS }, async (cluster) => {
    const { sim } = cluster;
    await cluster.lead(1);
    const client = cluster.connect(1);
    await client.run('MSET a old b old');
    // With little room left, the nodes check their disks often.
    for (const machine of sim.machines) machine.fillDisk(2);
    await cluster.pass(2500);
    // The followers log the parts, but the leader learns of that only when the disks are nearly full.
    const resumes = [2, 3].map((machine) =>
      sim.network.streamFaults.inject(cluster.nodeId(machine), cluster.nodeId(1), 'ack', 'stall'),
    );
    client.send('MSET a new b new');
    await cluster.pass(10);
    for (const machine of sim.machines) machine.fillDisk(0.4);
    await sim.wait('the disks to fill up', 5000, () =>
      sim.machines.every(({ node }) => node!.replicas.diskPressure.localSpace === DISK_CRITICAL),
    );
    for (const resume of resumes) resume();
    assert.deepEqual(await client.replies(), ['OK']);
    await cluster.pass(5000);
    assert.match(String(await client.run('SET c 1')), /^MISCONF/);
    assert.deepEqual([...(await client.run('GET a')), ...(await client.run('DBSIZE'))], ['new', 2]);
  }));
