/** Client-side caching of keys that transactions change. The keys `a` and `b` are in different slots. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ScriptedFailover, withScriptedFailover } from './scripted-failover.js';

/** Holds back the entries of machine 1, but not its heartbeats. Returns the function that ends the stall. */
function stallReplication(cluster: ScriptedFailover): () => void {
  const resumes = [2, 3].map((machine) =>
    cluster.sim.network.streamFaults.inject(cluster.nodeId(1), cluster.nodeId(machine), 'sync', 'stall'),
  );
  return () => {
    for (const resume of resumes) resume();
  };
}

function invalidates(pushes: readonly unknown[], key: string): boolean {
  return (pushes as readonly [string, string[] | null][]).some(([, keys]) => keys?.includes(key) ?? true);
}

for (const slots of [1, 2])
  test(`the first BCAST client hears of a script that was already waiting, with ${slots} slots`, () =>
    withScriptedFailover({ slots }, async (cluster) => {
      const [writer, tracker] = [cluster.connect(1), cluster.connect(1)];
      await cluster.lead(1);
      await writer.run('MSET a old b old');
      await cluster.pass(500);
      // The script has to wait for an earlier write.
      const resume = stallReplication(cluster);
      cluster.connect(1).send('SET b older');
      await cluster.pass(10);
      writer.send(`EVAL redis.call('MSET','a','new','b','new') 2 a b`);
      await cluster.pass(10);
      await tracker.run('HELLO 3', 'CLIENT TRACKING ON BCAST');
      assert.deepEqual(await tracker.run('GET a'), ['old']);
      resume();
      await writer.replies();
      await cluster.pass(3000);
      assert.deepEqual(await writer.run('GET a'), ['new']);
      assert.ok(invalidates(tracker.pushes, 'a'), JSON.stringify(tracker.pushes));
    }));

test('a BCAST client hears of a transaction that commits after its node has stopped waiting', () =>
  withScriptedFailover({ slots: 2 }, async (cluster) => {
    const [writer, tracker] = [cluster.connect(1), cluster.connect(3)];
    await cluster.lead(1);
    await writer.run('MSET a old b old');
    await tracker.run('HELLO 3', 'CLIENT TRACKING ON BCAST');
    assert.deepEqual(await tracker.run('MGET a b'), [['old', 'old']]);
    await cluster.pass(500);
    const terms = cluster.leaders.map(({ raft }) => raft.term);
    const earlier = tracker.pushes.length;
    const resume = stallReplication(cluster);
    assert.match(String(await writer.run('MSET a new b new')), /^UNCERTAIN/);
    resume();
    await cluster.pass(3000);
    assert.deepEqual(await writer.run('MGET a b'), [['new', 'new']]);
    assert.deepEqual(
      cluster.leaders.map(({ raft }) => raft.term),
      terms,
    );
    assert.ok(invalidates(tracker.pushes.slice(earlier), 'a'), JSON.stringify(tracker.pushes));
  }));
