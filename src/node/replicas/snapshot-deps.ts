/** Dependencies and counters of a node's snapshots. */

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
  /** Whether the group's slot is to be split, or was split and PM doesn't know it yet. */
  readonly hasPendingSplit: (groupId: number) => boolean;
  /** Whether the disk is nearly full: then no snapshot is received. */
  readonly diskLow: () => boolean;
  /** Called when a snapshot is installed, for the manager's replica and the simulator's checks. */
  readonly onInstalled: (slot: Slot<R>) => void;
  /** Called when rows of the slot's state are damaged. */
  readonly onCorrupt: (slot: Slot<R>, reason: string) => void;
  readonly fatal: (reason: unknown) => void;
}

/** Counts since the start. */
export interface SnapshotStats {
  sent: number;
  received: number;
  /** Failed snapshots, sent and received ones, for any reason. */
  failed: number;
  sentBytes: number;
  receivedBytes: number;
}
