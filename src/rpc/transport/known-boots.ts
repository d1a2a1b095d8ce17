/**
 * Knows the other nodes' latest starts, from topologies and from their own Hellos. A peer that names an older start, or another one with the same
 * number, runs on a copy of its data folder that lacks the votes and entries acknowledged since. It is refused, and so is a node that an operator has
 * removed from the cluster. A later start has to wait while an earlier one is still connected, because it may be a clone.
 */
import type { Boot } from '../../cluster/topology.js';
import type { NodeId } from './transport.js';

export class KnownBoots {
  private readonly latestBoots = new Map<NodeId, Boot>();
  private removed: ReadonlySet<NodeId> = new Set();

  /** `connectedBoot` returns the start of a node that has a live connection with this one. */
  constructor(private readonly connectedBoot: (nodeId: NodeId) => Boot | undefined) {}

  /** Why the peer can't connect yet; undefined if it can. After a restart the old connection ends within the keepalive timeout. */
  checkConcurrentBoot(nodeId: NodeId, boot: Boot | undefined): string | undefined {
    const connected = this.connectedBoot(nodeId);
    // The placement manager has accepted a start that the topology names.
    if (
      boot === undefined ||
      connected === undefined ||
      boot.number <= (this.latestBoots.get(nodeId)?.number ?? 0)
    )
      return undefined;
    return `boot ${connected.number} of node ${nodeId} is still connected, so its boot ${boot.number} may be a clone`;
  }

  /** Why the peer is refused. Undefined if it is accepted, and its start is then remembered. A peer of an earlier version names no start. */
  checkAndRecordBoot(nodeId: NodeId, boot: Boot | undefined): string | undefined {
    if (this.removed.has(nodeId)) return `node ${nodeId} was removed from the cluster`;
    const latest = this.latestBoots.get(nodeId);
    if (boot === undefined) return undefined;
    if (latest === undefined || boot.number > latest.number) {
      this.latestBoots.set(nodeId, boot);
      return undefined;
    }
    if (boot.number === latest.number && boot.id === latest.id) return undefined;
    const copyKind = boot.number < latest.number ? 'an older copy' : 'a different copy';
    return `node ${nodeId} is running on ${copyKind} of its data directory: it reports boot ${boot.number}, but its boot ${latest.number} is already known`;
  }

  setRemoved(nodeIds: readonly NodeId[]): void {
    this.removed = new Set(nodeIds);
  }

  /** Remembers a start that the topology names. */
  recordFromTopology(nodeId: NodeId, boot: Boot | undefined): void {
    if (boot !== undefined && boot.number > (this.latestBoots.get(nodeId)?.number ?? 0))
      this.latestBoots.set(nodeId, boot);
  }
}

/** The message for a process that was started from a copy of a running node's data directory. */
export function formatCloneRejection(nodeId: NodeId, name: string, address: string): string {
  return `node ${nodeId} (${name}) is already running at ${address}, and this data directory is a clone of that node's. To add this machine, join with an empty data directory`;
}
