/** What a slot is constructed with: its settings, four services of its node (pump, disks, peers, channels), and a listener for its events. */

import type { Message } from '../raft/message.js';
import type { RaftSettings } from '../raft/ready.js';
import type { Env } from '../runtime/env.js';
import type { Binlog, BinlogEntry } from '../storage/binlog/binlog.js';
import type { Engine } from '../storage/engine/engine.js';
import type { AsyncEvent } from './async/early-apply.js';
import type { BlockedClientNotifier } from './blocked/blocked-clients.js';
import type { Checkpointer } from './checkpoint/checkpointer.js';
import type { ClusterTime } from './model/cluster-time.js';
import type { DigestCommand } from './model/internal-commands.js';
import type { RequestBody } from './model/request-body.js';
import type { StateMachine } from './model/state-machine.js';
import type { Notice } from './model/txn.js';
import type { RequestSettings } from './requests/served-slot.js';
import type { SlotSnapshots } from './snapshot/install.js';
import type { Invalidation } from './state/client-tracking.js';
import type { ExpiryPacer } from './state/expiry/active-expiry.js';
import type { PoolStats } from './state/pool/pool-stats.js';
import type { SharedPool } from './state/pool/shared-pool.js';

export interface SlotSettings extends RequestSettings {
  /** `memoryBytesMax` is for all slots of the node together. */
  readonly raft: Omit<RaftSettings, 'followerRank'>;
  /** Applied entries kept in the binlog for followers that lag, over all slots of the node. */
  readonly logTailBytes: number;
  /** Clean records and pages in memory, over all slots of the node (slot/state/pool/shared-pool.ts). */
  readonly poolBytes: number;
  /** When a leader's node is gone, each voter campaigns this much later than the one before it, so that they don't collide. */
  readonly campaignStaggerMs: number;
}

/** `S` is the type of the slot, which passes itself to the services that all slots of a node share. */
export interface SlotDeps<R, S> {
  readonly env: Env;
  readonly stateMachine: StateMachine<R>;
  readonly settings: SlotSettings;
  readonly shared: SharedSlotResources;
  readonly scheduler: SlotScheduler<S>;
  readonly disks: SlotStorage<S>;
  readonly peers: SlotPeers<S>;
  readonly pubsub: SlotPubSub;
  onEvent(slot: S, event: SlotEvent): void;
}

/** The bounds and counters that the slots of a node have in common. */
export interface SharedSlotResources {
  /** Number of slots that share the node's bounds. */
  readonly slotCount: number;
  readonly pool: SharedPool;
  readonly expiryPacer: ExpiryPacer;
  readonly stats: PoolStats;
}

/** Gives slots their turns (raft-scheduler.ts). */
export interface SlotScheduler<S> {
  /** Asks for a turn, as something has happened. */
  wake(slot: S): void;
  /** Asks for a turn after the other slots: this one has had its share of this turn of the event loop. */
  wakeLast(slot: S): void;
  /** Asks for a turn in which waiting writes are proposed. */
  wakeToPropose(slot: S): void;
  /** Whether the slot may begin to apply in this turn of the event loop; else it comes first in the next one. */
  mayApply(slot: S): boolean;
}

/** Where log and state are kept, and how much room is left there. */
export interface SlotStorage<S> {
  readonly binlog: Binlog;
  readonly engine: Engine;
  readonly checkpointer: Pick<Checkpointer, 'shouldStallWrites' | 'isUncommittedFull' | 'exclusive'>;
  /** `rejects`: the disks of the slot's group are too full for this write. */
  readonly pressure: { rejects(slot: S, body: RequestBody): boolean };
}

/** The other nodes. `createSlotServices` (node/replicas/open-replica.ts) implements this; `send` ends in node/peers/outbox.ts. */
export interface SlotPeers<S> {
  send(slot: S, message: Message): void;
  /** Whether the node can't be reached: a group may then go to sleep without waiting for its members on that node. */
  isDown(nodeId: number): boolean;
  /** Announces that this node's event loop will be held up for this long. */
  announceStall(forMs: number): void;
  /** The lowest feature level of the cluster's nodes (cluster/features.ts). */
  featureLevel(): number;
  /** The time by the clocks of the cluster's machines, at a current reading of the monotonic clock. Without it a leader uses its own clock. */
  readonly clusterTime?: ((atMs: number) => ClusterTime) | undefined;
  readonly snapshots: SlotSnapshots<S>;
}

/** Sends clients, on any node, what is not the reply to a request. */
export interface SlotPubSub extends BlockedClientNotifier {
  /** Sends an entry's messages and key events to the clients that listen. */
  publish(groupId: number, notices: readonly Notice[]): void;
  /** Whether any client listens to key events. */
  keyspaceEventsEnabled(): boolean;
  /** Reports changed keys to the clients that keep copies of them. */
  invalidate(stale: readonly Invalidation[]): void;
}

/** All that a slot reports to its node. */
export type SlotEvent =
  /** Its role, term, leader or members have changed. */
  | { readonly kind: 'statusChanged' }
  /** The entry is applied and committed. */
  | { readonly kind: 'entryApplied'; readonly entry: BinlogEntry }
  /** A split or a merge is applied: the slot waits until the node has handed over its rows, or taken in the other slot's. */
  | { readonly kind: 'handoverDue' }
  /** A digest entry has just been applied; in an async group it may not be committed yet. */
  | { readonly kind: 'digestDue'; readonly command: DigestCommand }
  | AsyncEvent
  /** The slot can't go on: its data is damaged, or a disk has failed. */
  | { readonly kind: 'failed'; readonly error: unknown };
