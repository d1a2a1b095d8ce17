/** What a slot is constructed with: its settings, and the parts of the node that it uses. */
import type { Env } from '../env.js';
import type { Message } from '../raft/message.js';
import type { RaftSettings } from '../raft/ready.js';
import type { Binlog, BinlogEntry } from '../storage/binlog/binlog.js';
import type { Engine } from '../storage/engine/engine.js';
import type { LostWriteCount } from './async/lost-writes.js';
import type { Waiter } from './blocked/clients.js';
import { nodeOf, type ReplicaDescriptor, ringDistance } from './model/descriptor.js';
import type { Group } from './model/group.js';
import type { StateMachine } from './model/machine.js';
import type { Notice } from './model/txn.js';
import type { SlotSnapshots } from './snapshot/install.js';
import type { DuePace } from './state/due-keys.js';
import type { PoolFigures } from './state/pool-figures.js';
import type { StaleKeys } from './state/readers.js';
import type { SharedPool } from './state/shared-pool.js';

export interface SlotSettings {
  /** `memoryBytesMax` is for all slots of the node together. */
  readonly raft: Omit<RaftSettings, 'placeOf'>;
  /** An entry takes no further command once it is this large. */
  readonly entryBytesTarget: number;
  /** Most requests that may be taken and not yet answered; further ones are refused. */
  readonly outstandingRequestsMax: number;
  /** A request without an answer for this long is refused, or answered `unknown` if it is in the log. */
  readonly requestTimeoutMs: number;
  /** Most read-index rounds in flight; later reads wait and share the next round. */
  readonly readRoundsMax: number;
  /** Applied entries kept in the binlog for followers that lag, over all slots of the node. */
  readonly logTailBytes: number;
  /** Bytes of pages that one read may load: its reply is hardly smaller, and a larger one can't be sent. */
  readonly readBytesMax: number;
  /** Clean records and pages in memory, over all slots of the node (state/shared-pool.ts). */
  readonly poolBytes: number;
  /** When a leader's node is gone, each voter campaigns this much later than the one before it, so that they don't collide. */
  readonly campaignStaggerMs: number;
}

/** `S` is the type of the slot that is passed to these functions. */
export interface SlotParts<R, S> {
  readonly env: Env;
  readonly engine: Engine;
  readonly binlog: Binlog;
  readonly machine: StateMachine<R>;
  readonly settings: SlotSettings;
  readonly figures: PoolFigures;
  readonly pool: SharedPool;
  /** Wakes the slot, as something has happened. */
  readonly wake: (slot: S) => void;
  /** Whether the slot may begin to apply in this turn of the event loop; else it comes first in the next one. */
  readonly mayApply: (slot: S) => boolean;
  /** Wakes the slot after the others that are woken by then: it has had its share of this turn of the event loop. */
  readonly wakeLast: (slot: S) => void;
  /** Wakes the slot to propose its waiting writes. */
  readonly wakeToPropose: (slot: S) => void;
  readonly send: (slot: S, message: Message) => void;
  readonly statusChanged: (slot: S) => void;
  readonly snapshots: SlotSnapshots<S>;
  /** Called for each entry that is applied and committed; for oracles and metrics. */
  readonly entryApplied: (slot: S, entry: BinlogEntry) => void;
  /** Sends an entry's messages to clients that listen to channels, on any node. */
  readonly publish: (slot: S, notices: readonly Notice[]) => void;
  /** Called when keys have changed that clients keep copies of. */
  readonly copiesAreOld: (news: readonly StaleKeys[]) => void;
  /** Whether any client listens to key events. */
  readonly keysAreFollowed: () => boolean;
  /** Called for an async group when writes are lost that this replica had taken as a leader, answered or not. */
  readonly writesCut: (slot: S, count: LostWriteCount) => void;
  /** Called when the slot's state was rolled back to its last checkpoint. */
  readonly rolledBack: (slot: S) => void;
  /** Called when the slot was split, or has to take in another slot's keys, and waits for that. */
  readonly reshape: (slot: S) => void;
  /** Whether applying must wait, as too much is dirty. Called between entries. */
  readonly applyHeld: (slot: S) => boolean;
  /** True when async groups have applied as much uncommitted data as is allowed; no checkpoint can write it yet. */
  readonly aheadIsFull: () => boolean;
  /** Runs work during which no round of checkpoints may run. */
  readonly exclusive: (work: () => Promise<void>) => Promise<void>;
  /** Number of slots that share the node's bounds, this one included. */
  readonly slotCount: () => number;
  /** True when the group's disks are too full for this write: it is refused, and others go on. */
  readonly diskLow: (slot: S, group: Group) => boolean;
  /** Notifies a blocked client's node that an element has arrived for it. False: the node can't be notified now. */
  readonly tellBlocked: (slot: S, waiter: Waiter) => boolean;
  /** Notifies a node (undefined: this one) that this replica has dropped all its blocked clients, which must ask again. */
  readonly tellAllBlocked: (slot: S, from: number | undefined) => void;
  /** The lowest feature level of the cluster's nodes (cluster/features.ts). */
  readonly featureLevel: () => number;
  readonly duePace: DuePace;
  /** Announces to peers that the event loop will be held up for this long. */
  readonly announceBusy: (forMs: number) => void;
  /** Whether the node can't be reached: a group doesn't wait for its members before it sleeps. */
  readonly isDown: (nodeId: number) => boolean;
  readonly fatal: (why: unknown) => void;
}

/** Raft's settings for one group: what is bounded for the node is shared by its present slots. */
export function raftSettings(
  { settings, slotCount }: Pick<SlotParts<unknown, unknown>, 'settings' | 'slotCount'>,
  { memberId, isAsync }: ReplicaDescriptor,
): RaftSettings {
  return {
    ...settings.raft,
    sendEveryMs: isAsync ? settings.raft.sendEveryMs : 0,
    placeOf: (member) => ringDistance(nodeOf(memberId), nodeOf(member)),
    get memoryBytesMax() {
      return settings.raft.memoryBytesMax / slotCount();
    },
  };
}
