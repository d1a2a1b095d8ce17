/**
 * Knows the other nodes' latest starts, from topologies and from their own Hellos. A peer that names an older start, or another one with the same
 * number, runs on a copy of its data folder that lacks the votes and entries acknowledged since. It is refused, and so is a node that an operator has
 * removed from the cluster.
 */
import type { Boot } from '../cluster/topology.js';
import type { NodeId } from './transport.js';

export class KnownBoots {
  private readonly newest = new Map<NodeId, Boot>();
  private removed: ReadonlySet<NodeId> = new Set();

  /** Why the peer is refused. Undefined if it is accepted, and its start is then remembered. A peer of an earlier version names no start. */
  refusalOf(nodeId: NodeId, boot: Boot | undefined): string | undefined {
    if (this.removed.has(nodeId)) return `node ${nodeId} was removed from the cluster`;
    const seen = this.newest.get(nodeId);
    if (boot === undefined) return undefined;
    if (seen === undefined || boot.number > seen.number) {
      this.newest.set(nodeId, boot);
      return undefined;
    }
    if (boot.number === seen.number && boot.id === seen.id) return undefined;
    const what = boot.number < seen.number ? 'an older copy' : 'another copy';
    return `node ${nodeId} speaks for ${what} of its data folder: start ${boot.number}, its start ${seen.number} is known here`;
  }

  setRemoved(nodeIds: readonly NodeId[]): void {
    this.removed = new Set(nodeIds);
  }

  /** Remembers a start that the topology names. */
  learn(nodeId: NodeId, boot: Boot | undefined): void {
    if (boot !== undefined && boot.number > (this.newest.get(nodeId)?.number ?? 0))
      this.newest.set(nodeId, boot);
  }
}
