/**
 * Test fixture: a simulated cluster without faults that uses the built-in PM, with a metadata replica on
 * every node.
 */
import { managerGroupId } from '../../src/cluster/manager-table.js';
import { generateScenario } from './scenario.js';
import { SimCluster } from './sim-cluster.js';

const SETTLED_MS_MAX = 60_000;

export async function startBuiltInPmCluster(seed: number, machines: 3 | 5 = 3): Promise<SimCluster> {
  const { network, ...scenario } = generateScenario(seed, 'short');
  const overrides = { machines, replicas: 3, slots: 1, asyncTable: undefined, hasSuspends: false };
  const sim = new SimCluster({
    seed,
    scenario: { ...scenario, ...overrides, isCarried: true, network: { ...network, unreliable: undefined } },
  });
  await sim.start();
  await sim.wait(
    'a metadata replica on each node',
    SETTLED_MS_MAX,
    () => sim.replicasOf(metadataGroup(sim)).length === machines && sim.hasConverged(),
  );
  return sim;
}

export function metadataGroup(sim: SimCluster): number {
  return managerGroupId(sim.placement.topology!.tables)!;
}
