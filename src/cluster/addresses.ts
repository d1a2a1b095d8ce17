/**
 * Which nodes can be at the address that the topology has for them. Pure.
 *
 * A new node may get the address of a lost one. The lost node's entry then leads to the new node, so it is not dialled any more. A node that comes
 * back to its address, or gets another one, registers anew and is the latest there.
 */
import type { NodeInfo } from './topology.js';

/** All nodes but those whose peer address another node has taken over. */
export function latestAtEachAddress(nodes: readonly NodeInfo[]): readonly NodeInfo[] {
  const latest = new Map<string, NodeInfo>();
  for (const node of nodes) {
    const address = `${node.host} ${node.peerPort}`;
    const other = latest.get(address);
    if (other === undefined || isLater(node, other)) latest.set(address, node);
  }
  return [...latest.values()];
}

/** Entries of earlier versions have no epoch of registration: there the node with the larger id is the later one. */
function isLater(node: NodeInfo, other: NodeInfo): boolean {
  const [epoch, otherEpoch] = [node.registeredEpoch ?? 0, other.registeredEpoch ?? 0];
  return epoch === otherEpoch ? node.nodeId > other.nodeId : epoch > otherEpoch;
}
