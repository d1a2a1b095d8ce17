/**
 * Tests `talus start --leader` and `--hosts`, which control leader and replica placement. All tests share one
 * cluster.
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { waitUntil } from '../../testkit/processes.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';

const NODES = 6;
const HOSTS = 3;
const SLOTS = 16;
/**
 * The leader balancer waits until leaders and nodes are stable, and applies a cooldown to a group after each
 * transfer.
 */
const REBALANCE_MS_MAX = 90_000;
const FAILOVER_MS_MAX = 30_000;

interface Status {
  readonly nodes: readonly { readonly nodeId: number; readonly name: string; readonly machine: string }[];
  readonly tables: readonly {
    readonly slots: readonly {
      readonly leaderNodeId: number;
      readonly replicas: readonly { readonly nodeId: number }[];
    }[];
  }[];
}

let cluster: TalusCluster;

before(async () => {
  const args = ['--slots', `${SLOTS}`, '--hosts', `${HOSTS}`, '--leader', 'node-1'];
  cluster = await TalusCluster.start({ nodes: NODES, args });
});

after(() => cluster?.stop());

const status = async (): Promise<Status> => JSON.parse(await cluster.talusOutput('status', '--json'));

/** Returns the number of slots that have a replica on the node, and how many of them the node leads. */
function heldAndLed({ nodes, tables }: Status, name: string): { held: number; led: number } {
  const id = nodes.find((node) => node.name === name)!.nodeId;
  const held = tables[0]!.slots.filter(({ replicas }) => replicas.some(({ nodeId }) => nodeId === id));
  return { held: held.length, led: held.filter(({ leaderNodeId }) => leaderNodeId === id).length };
}

async function waitUntilLeadsAll(name: string): Promise<void> {
  const leadsAll = async (): Promise<boolean> => {
    const { held, led } = heldAndLed(await status(), name);
    return held > 0 && held === led;
  };
  assert.ok(
    await waitUntil(leadsAll, REBALANCE_MS_MAX, 500),
    JSON.stringify(heldAndLed(await status(), name)),
  );
}

test('with six nodes on three hosts, each slot has a replica on every host, spread evenly over its nodes', async () => {
  const { nodes, tables } = await status();
  assert.match(cluster.output, /simulating 3 hosts; preferred leader: node-1/);
  const machineOf = new Map(nodes.map(({ nodeId, machine }) => [nodeId, machine]));
  const held = new Map(nodes.map(({ nodeId }) => [nodeId, 0]));
  for (const { replicas } of tables[0]!.slots) {
    assert.deepEqual(replicas.map(({ nodeId }) => machineOf.get(nodeId)).sort(), [
      'host-1',
      'host-2',
      'host-3',
    ]);
    for (const { nodeId } of replicas) held.set(nodeId, held.get(nodeId)! + 1);
  }
  assert.deepEqual([...held.values()], new Array(NODES).fill((SLOTS * HOSTS) / NODES));
});

test('the preferred node leads all of its slots, and regains leadership after a restart', async () => {
  await waitUntilLeadsAll('node-1');
  await cluster.kill('node-1');
  const client = await cluster.connect(2, FAILOVER_MS_MAX);
  for (let key = 0; key < 100; key++) {
    // A request that was forwarded to the dead node has an unknown outcome. SET is safe to retry.
    const isSet = async (): Promise<boolean> => (await client.call('SET', `k:${key}`, 'v')).kind === 'ok';
    assert.ok(await waitUntil(isSet, FAILOVER_MS_MAX), `k:${key}`);
  }
  client.close();
  cluster.startAgain('node-1');
  await waitUntilLeadsAll('node-1');
});
