/**
 * What a client sees when its pipelines meet messages, merges and leadership transfers. The keys `a` and `b` are in
 * different slots.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMMITTED_PREFIX, listParts } from '../../src/slot/txn/part.js';
import { sha1Hex } from '../../src/util/hashes.js';
import { withScriptedFailover } from './scripted-failover.js';

test('a transaction that waits for a merge does not keep the slot from forgetting its commits', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.lead(1);
    const client = cluster.connect();
    await client.run('MSET a 1 b 1');
    await cluster.pass(10);
    const { state, admission } = cluster.leaders[1]!;
    const hasCommits = (): boolean => listParts(state.internal, COMMITTED_PREFIX).length > 0;
    assert.ok(hasCommits());
    // A merge does this, and then waits for the records to be deleted.
    admission.lockQueue.close();
    client.send('MSET a 2 b 2');
    await cluster.pass(5);
    for (; hasCommits(); await cluster.pass(0.05))
      assert.ok(admission.lockQueue.grants.blocksWrites, 'the transaction had to give up first');
    assert.equal(cluster.sim.machines[0]!.node!.replicas.stats.lockWaits, 0);
    admission.lockQueue.reopen();
    assert.deepEqual(await client.replies(), ['OK']);
  }));

test('a commit is resolved without recovery if a slot transfers its leadership meanwhile', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    const client = cluster.connect();
    for (const delayMs of [0.25, 0.5, 0.75, 1]) {
      await cluster.lead(1);
      client.send('MSET a 1 b 1');
      await cluster.pass(delayMs);
      cluster.leaders[1]!.transferLeadershipTo(cluster.nodeId(3));
      assert.deepEqual(await client.replies(), ['OK']);
      // Recovery takes at least one sweep interval, which is longer.
      await cluster.pass(100);
      assert.deepEqual(
        cluster.leaders.map(({ state }) => state.locks.hasNoLockHolders),
        [true, true],
      );
    }
  }));

test('the message of a script does not overtake an earlier PUBLISH', async () => {
  for (const slots of [1, 2])
    await withScriptedFailover({ slots }, async (cluster) => {
      await cluster.lead(1);
      const [client, subscriber] = [cluster.connect(), cluster.connect()];
      await subscriber.run('HELLO 3');
      subscriber.send('SUBSCRIBE c');
      await cluster.pass(50);
      const script = (message: number): string => `EVAL redis.call('publish','c',${message}) 0`;
      await client.run('SET a 1', 'PUBLISH c 1', script(2), 'PUBLISH c 3', 'MULTI', script(4), 'EXEC');
      await cluster.pass(50);
      assert.deepEqual(
        subscriber.pushes.slice(1),
        ['1', '2', '3', '4'].map((message) => ['message', 'c', message]),
      );
    });
});

test('SCRIPT EXISTS does not see the later commands of its pipeline', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    await cluster.lead(1);
    const exists = `SCRIPT EXISTS ${sha1Hex(Buffer.from('return(7)'))}`;
    const replies = await cluster.connect(2).run(exists, 'EVAL return(7) 0', exists, 'SCRIPT FLUSH', exists);
    assert.deepEqual(replies, [[0], 7, [1], 'OK', [0]]);
  }));
