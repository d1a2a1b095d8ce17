/** Tests when a node gives up the log that it retains for the next incremental backup. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BACKUP_GRACE_MS } from '../../../src/node/disk/disk-monitor.js';
import { withSimCluster } from '../cluster-with-client.js';
import { FAULT_FREE_SCENARIO } from '../crash-script.js';
import { ScriptedFailover } from '../scripted-failover.js';

const { node } = FAULT_FREE_SCENARIO;
const settings = { ...node, binlog: { ...node.binlog, freeBytesMin: 1 << 20 } };

test('the log for backups outlasts a manual compaction, but low disk space only until a running backup has read it', () =>
  withSimCluster({ slots: 1, node: settings }, async (sim) => {
    const cluster = new ScriptedFailover(sim);
    const machine = sim.machines[0]!;
    machine.isBackedUp = true;
    await cluster.connect().run('SET a 1', 'SET b 2');
    const [slot] = machine.node!.replicas.all;
    const retainsWrites = (): boolean => slot!.logRetention.retainsUpTo(writtenIndex);
    await cluster.pass(200);
    const writtenIndex = slot!.status.lastIndex;

    void machine.node!.checkpointer.runRound();
    await cluster.pass(200);
    slot!.releaseLogTail();
    assert.ok(retainsWrites());

    machine.fillDisk(0.9);
    await cluster.pass(BACKUP_GRACE_MS - 1000);
    assert.ok(retainsWrites());
    await sim.wait('the log is released', 20_000, () => !retainsWrites());
  }));
