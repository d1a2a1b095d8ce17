/**
 * The dependencies of a `Slot`, which is this node's replica of one shard: its settings, four services of its
 * node (scheduler, storage, peers and Pub/Sub), and a listener for its events.
 */

import type { NodeLatency } from '../raft/ack-latency.js';
import type { Message } from '../raft/message.js';
import type { RaftSettings } from '../raft/ready.js';
import type { Env } from '../runtime/env.js';
import type { Binlog, BinlogEntry } from '../storage/binlog/binlog.js';
import type { Engine } from '../storage/engine/engine.js';
import type { LogPosition } from './apply/applier.js';
import type { EntryExecution } from './apply/entry-execution.js';
import type { WritesLostEvent } from './async/early-apply.js';
import type { BlockedClientNotifier } from './blocked/blocked-clients.js';
import type { Checkpointer } from './checkpoint/checkpointer.js';
import type { ClusterTime } from './model/cluster-time.js';
import type { DigestStep } from './model/internal-commands.js';
import type { RequestBody } from './model/request-body.js';
import type { StateMachine } from './model/state-machine.js';
import type { Notice } from './model/txn.js';
import type { RequestSettings } from './requests/served-slot.js';
import type { SlotSnapshots } from './snapshot/install.js';
import type { Invalidation } from './state/client-tracking.js';
import type { PoolStats } from './state/pool/pool-stats.js';
import type { SharedPool } from './state/pool/shared-pool.js';

export interface SlotSettings extends RequestSettings {
  /** `memoryBytesMax` is the total for all slots of the node. */
  readonly raft: Omit<RaftSettings, 'followerRank' | 'latencyOf'>;
  /**
   * Bytes of applied entries to retain in the binlog for lagging followers, in total for all slots of the
   * node.
   */
  readonly logTailBytes: number;
  /**
   * Buffer pool size: bytes of clean records and pages in memory, in total for all slots of the node
   * (`slot/state/pool/shared-pool.ts`).
   */
  readonly poolBytes: number;
  /** Memory for the replies to forwarded writes, in total for all slots of the node. */
  readonly retainedReplyBytes: number;
  /** The target duration of a read on the event loop (`slot/state/pool/inline-reads.ts`). */
  readonly inlineReadMicros?: number;
  /**
   * After the leader's node fails, each voter campaigns this much later than the previous one, to avoid split
   * votes.
   */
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
  readonly outcomes?: SlotOutcomes<R>;
  onEvent(slot: S, event: SlotEvent): void;
}

/** Keeps the replies to forwarded writes available across a failover (`node/replicas/write-outcomes.ts`). */
export interface SlotOutcomes<R> {
  /** Called for each applied entry that has receipts, or resolves the part of a transaction. */
  onApplied(logPosition: LogPosition, execution: EntryExecution<R>, groupId: number): void;
  /** Encodes replies for the log. Returns undefined if they are larger than `bytesMax`. */
  encode(replies: readonly R[], bytesMax: number): readonly Buffer[] | undefined;
}

/** The limits and counters that all slots of a node share. */
export interface SharedSlotResources {
  /** Number of slots that share the node's limits. */
  readonly slotCount: number;
  readonly pool: SharedPool;
  /** If false (`DEBUG SET-ACTIVE-EXPIRE`), expired keys are removed only by writes to their slot, or on access. */
  readonly isActiveExpiryEnabled: boolean;
  readonly stats: PoolStats;
}

/** Schedules the work of slots (`slot/raft-scheduler.ts`). */
export interface SlotScheduler<S> {
  /** Schedules the slot, because it has new work. */
  wake(slot: S): void;
  /**
   * Schedules the slot after all other slots, because it has used up its time slice in this event loop
   * iteration.
   */
  wakeLast(slot: S): void;
  /** Schedules the slot for a pass in which waiting writes are proposed. */
  wakeToPropose(slot: S): void;
  /**
   * Returns true if the slot may start applying entries in this event loop iteration. Otherwise it runs first
   * in the next one.
   */
  mayApply(slot: S): boolean;
}

/** The node's storage for logs and state, and its disk space check. */
export interface SlotStorage<S> {
  readonly binlog: Binlog;
  readonly engine: Engine;
  readonly checkpointer: Pick<
    Checkpointer,
    | 'shouldStallWrites'
    | 'writePressure'
    | 'isNearlyFull'
    | 'isUncommittedFull'
    | 'isAboutToFreeze'
    | 'exclusive'
    | 'runRound'
  >;
  /** `rejects` returns true if the disks of the slot's Raft group are too full for this write. */
  readonly pressure: { rejects(slot: S, body: RequestBody): boolean };
  /** Returns true if the tail of the log must not expire, because the next incremental backup will read it. */
  readonly backupsNeedLog?: (() => boolean) | undefined;
}

/**
 * The slot's access to other nodes. `createSlotServices` (`node/replicas/open-replica.ts`) implements it, and
 * `send` leads to `node/peers/outbox.ts`.
 */
export interface SlotPeers<S> {
  send(slot: S, message: Message): void;
  /**
   * Returns true if the node is unreachable. A group may then quiesce without waiting for its members on that
   * node.
   */
  isDown(nodeId: number): boolean;
  /** Returns the estimate that all slots share of how fast the node acknowledges entries. */
  readonly latencyOf?: (nodeId: number) => NodeLatency;
  /** Announces that this node's event loop will be blocked for this long. */
  announceStall(forMs: number): void;
  /**
   * Returns the lowest feature level of any node in the cluster (`cluster/features.ts`). A feature level is
   * the version of the formats and behavior that a node supports.
   */
  featureLevel(): number;
  /**
   * Returns cluster time, the time according to the majority of the hosts' wall clocks, for a current reading
   * of the monotonic clock. If absent, a leader uses its own wall clock.
   */
  readonly clusterTime?: ((atMs: number) => ClusterTime) | undefined;
  readonly snapshots: SlotSnapshots<S>;
}

/** Sends push notifications (anything other than the reply to a request) to clients on any node. */
export interface SlotPubSub extends BlockedClientNotifier {
  /** Sends an entry's Pub/Sub messages and keyspace events to their subscribers. */
  publish(groupId: number, notices: readonly Notice[], source?: LogPosition): void;
  /** Returns true if any client subscribes to keyspace events. */
  keyspaceEventsEnabled(): boolean;
  /** Sends invalidations for changed keys to the clients that track them (client-side caching). */
  invalidate(stale: readonly Invalidation[]): void;
}

/** The events that a slot reports to its node. */
export type SlotEvent =
  /** The replica's role, term, leader or membership has changed. */
  | { readonly kind: 'statusChanged' }
  /** The entry is both applied and committed. */
  | { readonly kind: 'entryApplied'; readonly entry: BinlogEntry }
  /**
   * A split or merge has been applied. The slot waits until the node has handed over its rows, or taken over
   * the other slot's rows.
   */
  | { readonly kind: 'handoverDue' }
  /**
   * A digest entry, which asks each replica to hash its data for a consistency check, has just been applied.
   * With asynchronous replication it may not be committed yet.
   */
  | { readonly kind: 'digestDue'; readonly step: DigestStep }
  | WritesLostEvent
  /** The state has been rolled back to the last checkpoint. */
  | { readonly kind: 'rolledBack' }
  /** A read has met corrupt data. The replica can continue without it. */
  | { readonly kind: 'unreadable'; readonly error: Error }
  /** The replica cannot continue, because its data is corrupt or a disk has failed. */
  | { readonly kind: 'failed'; readonly error: unknown };
