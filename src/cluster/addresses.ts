/**
 * Resolves conflicts between nodes that have the same peer address in the topology.
 *
 * A new node may reuse the address of a failed node. The failed node's entry then points to the new node, so
 * it must no longer be dialed. A node that returns to its old address, or moves to a new one, registers again
 * and thereby becomes the latest node at that address.
 */
import type { NodeInfo } from './topology.js';

/** Returns all nodes except those whose peer address has been taken over by another node. */
export function latestAtEachAddress(nodes: readonly NodeInfo[]): readonly NodeInfo[] {
  const latest = new Map<string, NodeInfo>();
  for (const node of nodes) {
    const address = `${node.host} ${node.peerPort}`;
    const other = latest.get(address);
    if (other === undefined || isLater(node, other)) latest.set(address, node);
  }
  return [...latest.values()];
}

/**
 * Returns whether `node` registered after `other`. Entries written by older versions have no registration
 * epoch, so the larger node id wins.
 */
function isLater(node: NodeInfo, other: NodeInfo): boolean {
  const [epoch, otherEpoch] = [node.registeredEpoch ?? 0, other.registeredEpoch ?? 0];
  return epoch === otherEpoch ? node.nodeId > other.nodeId : epoch > otherEpoch;
}
