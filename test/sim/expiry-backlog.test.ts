/**
 * While thousands of keys expire at once, reads of the whole keyspace cause a bounded amount of work, and
 * return no expired key.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type ClockCluster, withClocks } from './clock-cluster.js';
import { entriesLogged } from './cluster-with-client.js';
import { FAULT_FREE_SCENARIO } from './crash-script.js';

const KEYS = 8000;
const { node } = FAULT_FREE_SCENARIO;
const MIB = 1 << 20;
/** A large pool and large log segments keep the simulation short. */
const LARGE_LIMITS = {
  machines: 1,
  replicas: 1,
  node: {
    ...node,
    slot: { ...node.slot, poolBytes: 64 * MIB },
    binlog: { ...node.binlog, segmentBytes: 16 * MIB, binlogBytesMax: 64 * MIB },
  },
} as const;

/**
 * Lets `count` keys expire with background removal switched off, so that all removals are caused by reads.
 */
async function expire(cluster: ClockCluster, count: number): Promise<void> {
  cluster.leader.node!.replicas.isActiveExpiryEnabled = false;
  const script = `for/i=1,${count}/do/redis.call('SET','key'..i,'v','PX',500)/end`.replaceAll('/', '\t');
  assert.deepEqual(await cluster.execute(`EVAL ${script} 0`), [null]);
  await cluster.advance(600);
}

function storedKeys({ sim }: ClockCluster): number {
  return sim.replicasOf(sim.groupIds()[0]!)[0]!.state.keys;
}

test('DBSIZE is exact after a few expiries, also in a pipeline with writes', () =>
  withClocks(LARGE_LIMITS, async (cluster) => {
    await expire(cluster, 2500);
    assert.deepEqual(await cluster.execute('SET a v', 'DBSIZE', 'SET b v', 'DBSIZE'), ['OK', 1, 'OK', 2]);
  }));

test('no read of the whole keyspace waits for a backlog of expired keys, or works it off', () =>
  withClocks(LARGE_LIMITS, async (cluster) => {
    await cluster.execute('SET stays v');
    await expire(cluster, KEYS);
    const before = entriesLogged(cluster.sim);
    for (let round = 0; round < 3; round++) {
      const [size, random, keys] = await cluster.execute('DBSIZE', 'RANDOMKEY', 'KEYS *');
      assert.deepEqual([size, random, keys], [storedKeys(cluster), 'stays', ['stays']]);
    }
    assert.ok(entriesLogged(cluster.sim) - before <= 5);
    assert.ok(storedKeys(cluster) > 1);
    cluster.leader.node!.replicas.isActiveExpiryEnabled = true;
    await cluster.sim.wait('the removal', 10_000, () => storedKeys(cluster) === 1);
    assert.deepEqual(await cluster.execute('DBSIZE'), [1]);
  }));

for (const by of [undefined, 'range'] as const)
  test(`RANDOMKEY in a table by ${by ?? 'hash'} finds the only live key in small steps, and returns null only if there is none`, () =>
    withClocks({ ...LARGE_LIMITS, by }, async (cluster) => {
      // The slot forgets its longest-lived key when that is deleted.
      await cluster.execute('SET stays v', 'SET deleted v', 'DEL deleted');
      await expire(cluster, KEYS / 2);
      const { scanIndex } = cluster.sim.replicasOf(cluster.sim.groupIds()[0]!)[0]!.state;
      const read = scanIndex.read.bind(scanIndex);
      let pages = 0;
      scanIndex.read = (walk) => {
        pages++;
        return read(walk);
      };
      assert.deepEqual(await cluster.execute('RANDOMKEY'), ['stays']);
      assert.ok(pages < 1000, `${pages} pages were read`);
      assert.deepEqual(await cluster.execute('DEL stays', 'RANDOMKEY', 'SET later v'), [1, null, 'OK']);
    }));

const QUIESCING = {
  node: { ...node, slot: { ...node.slot, raft: { ...node.slot.raft, quiesceAfterMs: 100 } } },
};

test('a quiesced slot is not polled for a distant expiry, and still removes a key that expires sooner', () =>
  withClocks(QUIESCING, async (cluster) => {
    await cluster.execute('SET distant v EX 86400');
    await cluster.advance(2000);
    const leader = cluster.leader.node!;
    const slot = leader.replicas.get(cluster.sim.groupIds()[0]!)!;
    assert.ok(slot.isQuiesced && slot.tickDueMs > leader.monotonicMs() + 3_600_000);
    await cluster.execute('SET soon v PX 3000');
    await cluster.advance(2000);
    assert.ok(slot.isQuiesced && slot.tickDueMs < leader.monotonicMs() + 1000);
    await cluster.advance(1500);
    assert.equal(slot.state.keys, 1);
  }));
