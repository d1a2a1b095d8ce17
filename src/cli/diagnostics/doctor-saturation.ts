/**
 * The CPU check of `talus doctor`. A node executes commands on one thread, so it can be saturated while its
 * machine has idle cores. Performs no I/O.
 */
import { LOCAL_NODES_MAX } from '../../node/config/config.js';
import type { AdminActivity, AdminNode } from '../../rpc/admin/admin-wire.js';
import type { Finding } from './doctor-findings.js';

type NodeActivity = AdminActivity['nodes'][number];
type Node = Pick<AdminNode, 'nodeId' | 'name' | 'machine' | 'alive'>;

/** Event loop utilization at which a node counts as saturated. */
const SATURATED_PER_MILLE = 900;
/** Event loop utilization below which a node could take over load. */
const UNDERUSED_PER_MILLE = 500;
/** The CPU that a busy node needs, including disk I/O and garbage collection, in thousandths of a core. */
const NODE_CPU_PER_MILLE = 1500;

/** Returns true if the node is saturated although its machine has enough idle CPU for another node. */
export function isLimitedByOneThread({ busyPerMille, idleCpuPerMille }: NodeActivity): boolean {
  return busyPerMille >= SATURATED_PER_MILLE && idleCpuPerMille >= NODE_CPU_PER_MILLE;
}

/** Returns a warning for each node that is limited by its thread in all samples. */
export function saturationFindings(
  nodes: readonly Node[],
  samples: readonly (readonly NodeActivity[])[],
): readonly Finding[] {
  const activityOf = ({ nodeId }: Node, sample = samples.at(-1)): NodeActivity | undefined =>
    sample?.find((activity) => activity.nodeId === nodeId);
  return nodes.flatMap((node): Finding[] => {
    const activity = activityOf(node);
    const isSustained = samples.every((sample) => {
      const sampled = activityOf(node, sample);
      return sampled !== undefined && isLimitedByOneThread(sampled);
    });
    if (activity === undefined || !isSustained) return [];
    const local = nodes.filter(
      (other) => other === node || (other.alive && other.machine !== '' && other.machine === node.machine),
    );
    const underused = local.find((other) => (activityOf(other)?.busyPerMille ?? 0) < UNDERUSED_PER_MILLE);
    const count = local.length + Math.floor(activity.idleCpuPerMille / NODE_CPU_PER_MILLE);
    const spread = 'spread the load with `talus table slots` and `talus rebalance`, or set `spread-leaders`';
    const remedy =
      underused === undefined
        ? `run more nodes there (\`talus init\` or \`talus join\` with --nodes ${Math.min(count, LOCAL_NODES_MAX)}), then ${spread}`
        : `${underused.name} on the same machine has spare capacity, so ${spread}`;
    const idleCores = (activity.idleCpuPerMille / 1000).toFixed(1);
    const text = `${node.name} (${node.nodeId}) is saturated while its machine has ${idleCores} idle cores: ${remedy}`;
    return [{ kind: 'look', text }];
  });
}
