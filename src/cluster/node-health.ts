/**
 * A node's observations of its peers, and of the followers in the Raft groups that it leads. Every report to
 * the placement manager (PM) includes them, and PM derives from them the risks that `talus status` shows.
 * Only problems are listed, so the report is empty in a healthy cluster.
 */

/**
 * A peer is reported as a risk after it has been unreachable for this long, which is longer than a
 * reconnection takes.
 */
export const UNREACHABLE_AFTER_MS = 3000;
/** A follower is considered lagging once it has been missing a log entry for this long. */
export const LAGGING_AFTER_MS = 10_000;

export interface NodeHealth {
  /**
   * Every node in the topology with which this node is not exchanging heartbeats, even if the outage has only
   * just begun.
   */
  readonly unreachablePeers: readonly UnreachablePeer[];
  /** Reachable peers whose manager port does not accept connections from this node. */
  readonly blockedManagerNodeIds: readonly number[];
  /** Lagging voters of the groups that this node leads. Voters on unreachable peers are omitted. */
  readonly laggingFollowers: readonly LaggingFollower[];
  readonly incomingSnapshots: readonly IncomingSnapshot[];
}

export interface UnreachablePeer {
  readonly nodeId: number;
  readonly forMs: number;
  /** True if this node's connection to the peer is open, but no heartbeats arrive from the peer. */
  readonly isConnected: boolean;
}

export interface LaggingFollower {
  readonly groupId: number;
  readonly nodeId: number;
  /** Age of the oldest entry that the follower has not acknowledged. */
  readonly lagMs: number;
}

export interface IncomingSnapshot {
  readonly groupId: number;
  /** Bytes received so far. */
  readonly bytes: number;
}

export function isUnreachable({ forMs }: UnreachablePeer): boolean {
  return forMs >= UNREACHABLE_AFTER_MS;
}
