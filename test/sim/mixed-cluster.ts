/** Simulates the feature levels of a rolling upgrade. All nodes run the current code. */
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { SimCluster } from './sim-cluster.js';

export const PREVIOUS_LEVEL = FEATURE_LEVEL - 1;

/** Restarts PM, so that the nodes register again. Each learns of the new level when the topology reaches it. */
export function raiseLevel({ placement }: SimCluster): void {
  placement.nodeFeatureLevel = FEATURE_LEVEL;
  if (placement.pm === undefined) return;
  placement.crash();
  placement.start();
}

/** Must be called before the cluster starts. With an even seed, the level rises at about the time of the first burst of commands. */
export function planUpgrade(sim: SimCluster, seed: number): void {
  sim.placement.nodeFeatureLevel = PREVIOUS_LEVEL;
  const { fromUs, toUs } = sim.scenario.bursts[0]!;
  if (seed % 2 === 0) sim.scheduler.after((fromUs + toUs) / 2, 'upgrade', undefined, () => raiseLevel(sim));
}
