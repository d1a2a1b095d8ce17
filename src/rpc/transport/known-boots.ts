/**
 * Detects peers that run on a stale or cloned data directory. A boot is one start of a node's process,
 * identified by a counter and a random ID. This class tracks the latest boot of every other node, learned
 * from the topology and from peer handshakes.
 *
 * A peer that presents an older boot, or a different boot with the same number, is running on a copy of its
 * data directory that lacks the votes and entries acknowledged since. It is rejected, and so is a node that
 * an operator has removed from the cluster. A later boot must wait while an earlier one is still connected,
 * because it may be a clone.
 */
import type { Boot } from '../../cluster/topology.js';
import type { NodeId } from './transport.js';

/**
 * How long a node that has a new address waits while its old port is open, but does not answer. The limit exists because
 * an unrelated program may have taken over that port.
 */
export const STALL_MAX_MS = 30_000;

export class KnownBoots {
  private readonly latestBoots = new Map<NodeId, Boot>();
  private removed: ReadonlySet<NodeId> = new Set();

  /** `connectedBoot` returns the boot of a node that has a live connection to this node. */
  constructor(private readonly connectedBoot: (nodeId: NodeId) => Boot | undefined) {}

  /**
   * Returns the reason why the peer must wait for its earlier boot to disconnect, or undefined if it need not
   * wait. After a genuine restart, the old connection ends within the keepalive timeout.
   */
  checkConcurrentBoot(nodeId: NodeId, boot: Boot | undefined): string | undefined {
    const connected = this.connectedBoot(nodeId);
    // A boot that appears in the topology has already been accepted by the placement manager.
    if (
      boot === undefined ||
      connected === undefined ||
      boot.number <= (this.latestBoots.get(nodeId)?.number ?? 0)
    )
      return undefined;
    return `node ${nodeId} is still connected with boot counter ${connected.number}, so the process with boot counter ${boot.number} may be a clone`;
  }

  /**
   * Returns the reason for rejecting the peer, or records its boot and returns undefined.
   */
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
    return `node ${nodeId} is running on ${copyKind} of its data directory: its boot counter is ${boot.number}, but boot ${latest.number} has already been recorded for this node`;
  }

  setRemoved(nodeIds: readonly NodeId[]): void {
    this.removed = new Set(nodeIds);
  }

  /** Records a boot that appears in the topology. */
  recordFromTopology(nodeId: NodeId, boot: Boot | undefined): void {
    if (boot !== undefined && boot.number > (this.latestBoots.get(nodeId)?.number ?? 0))
      this.latestBoots.set(nodeId, boot);
  }
}

/**
 * Returns the error message for a process that was started from a copy of a running node's data directory.
 */
export function formatCloneRejection(nodeId: NodeId, name: string, address: string): string {
  return `node ${nodeId} (${name}) is already running at ${address}, and this data directory is a clone of that node's directory. To add this machine, join with an empty data directory`;
}
