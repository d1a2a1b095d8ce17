/**
 * A node's observations of its peers and of the followers that it leads. It is part of every report to the placement manager, which derives the
 * cluster's risks from it. Only problems are listed, so the report of a healthy node is empty.
 */

/** A peer must be unreachable for this long before it is a risk: longer than a reconnection takes. */
export const UNREACHABLE_AFTER_MS = 3000;
/** A follower is lagging once it has lacked a log entry for this long. */
export const LAGGING_AFTER_MS = 10_000;

export interface NodeHealth {
  /** Every node of the topology that this node does not exchange heartbeats with, however briefly. */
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
