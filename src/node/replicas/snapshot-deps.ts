/**
 * The dependencies and counters shared by the code that sends and receives Raft snapshots
 * (`node/replicas/snapshots.ts`).
 */

import type { NodeId, PeerTransport } from '../../rpc/transport/transport.js';
import type { Env } from '../../runtime/env.js';
import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import type { Slot } from '../../slot/slot.js';
import type { SnapshotSettings } from '../../slot/snapshot/sender.js';
import type { ViewableEngine } from '../../storage/engine/read-view.js';

export interface SnapshotsDeps<R> {
  readonly env: Env;
  readonly engine: ViewableEngine;
  readonly checkpointer: Checkpointer;
  readonly settings: SnapshotSettings;
  readonly getSlot: (groupId: number) => Slot<R> | undefined;
  readonly send: PeerTransport['send'];
  readonly isReachable: (nodeId: NodeId) => boolean;
  /**
   * Returns whether the topology has a split planned for the group. The split may already have happened
   * without the placement manager knowing.
   */
  readonly hasPendingSplit: (groupId: number) => boolean;
  /** Returns whether the disk is nearly full, in which case incoming snapshots are rejected. */
  readonly diskLow: () => boolean;
  /**
   * Called after a snapshot is installed, to notify the built-in placement manager and the simulator's
   * checks.
   */
  readonly onInstalled: (slot: Slot<R>) => void;
  readonly fatal: (reason: unknown) => void;
}

/** Snapshot counters since the node started. */
export interface SnapshotStats {
  sent: number;
  received: number;
  /** Number of incoming and outgoing snapshots that failed for any reason. */
  failed: number;
  sentBytes: number;
  receivedBytes: number;
}
