/** A real cluster client scans every master while the leaders move. `test/sim/cluster-port.test.ts` has more cases. */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { Cluster } from 'ioredis';
import { leadersBySlot } from '../../testkit/leaders.js';
import { PORT_OFFSETS, TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';

const SLOTS = 4;
const KEYS = Array.from({ length: 400 }, (_, at) => `key:${at}`).sort();

const cluster = await TalusCluster.start({ args: ['--slots', String(SLOTS)] });
after(() => cluster.stop());

const addressOf = (node: number) => ({
  host: '127.0.0.1',
  port: cluster.respPort(node) + PORT_OFFSETS.cluster,
});

async function placeLeaders(nodes: readonly number[]): Promise<void> {
  const wanted = nodes.map((node) => `127.0.0.1:${addressOf(node).port}`);
  await within(`the leaders are ${nodes}`, async () => {
    const leaders = await leadersBySlot(addressOf(1), SLOTS);
    const slot = wanted.findIndex((address, at) => leaders[at] !== address);
    if (slot !== -1) await cluster.talus('slot', 'transfer', 'default', String(slot), `node-${nodes[slot]}`);
    return slot === -1;
  });
}

test('ioredis finds every key although slots move to a node that it does not scan', async (context) => {
  await placeLeaders([1, 2, 1, 2]);
  const client = new Cluster([addressOf(1)]);
  context.after(() => client.disconnect());
  await Promise.all(KEYS.map((key) => client.set(key, 'v')));
  const found = new Set<string>();
  let calls = 0;
  for (const master of client.nodes('master')) {
    let cursor = '0';
    do {
      if (++calls === 2) await placeLeaders([1, 2, 3, 3]);
      const [next, keys] = await master.scan(cursor, 'COUNT', 20);
      for (const key of keys) found.add(key);
      cursor = next;
    } while (cursor !== '0');
  }
  assert.deepEqual([...found].sort(), KEYS);
});
