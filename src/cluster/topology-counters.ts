/** Compares topologies by the counters that only increase, unless the metadata was restored from an outdated backup. */
import type { Topology } from './topology.js';

export type TopologyCounters = Pick<Topology, 'epoch' | 'nextGroupId'>;

export function countersOf({ epoch, nextGroupId = 0 }: TopologyCounters): Required<TopologyCounters> {
  return { epoch, nextGroupId };
}

/**
 * Returns whether `other` knows of tables or splits that `topology` has never had. Unlike a comparison of epochs, this
 * still holds after outdated metadata has recorded a few node restarts.
 */
export function lacksGroupsOf(topology: TopologyCounters, other: TopologyCounters): boolean {
  return (topology.nextGroupId ?? Number.POSITIVE_INFINITY) < (other.nextGroupId ?? 0);
}
