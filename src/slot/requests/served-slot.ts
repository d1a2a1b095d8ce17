/**
 * The members and settings of `Slot` (`slot/slot.ts`), this node's replica of one shard, that the
 * request-handling code uses. This interface avoids an import cycle.
 */

import type { Raft } from '../../raft/raft.js';
import type { Env } from '../../runtime/env.js';
import type { LogPosition } from '../apply/applier.js';
import type { ResolveCommand } from '../model/internal-commands.js';
import type { ReplicaDescriptor } from '../model/replica-descriptor.js';
import type { RequestBody } from '../model/request-body.js';
import type { IndexSettings } from '../model/secondary-index.js';
import type { SlotClock } from '../model/slot-clock.js';
import type { StateMachine } from '../model/state-machine.js';
import type { ActiveExpiry } from '../state/expiry/active-expiry.js';
import type { IndexedSlot } from '../state/index/index-reader.js';
import type { Loader } from '../state/pool/loader.js';
import type { PoolStats } from '../state/pool/pool-stats.js';
import type { SharedPool } from '../state/pool/shared-pool.js';
import type { SlotState } from '../state/slot-state.js';
import type { UnreadableData } from './unreadable-data.js';

export interface RequestSettings {
  /** Raft rejects entries larger than `proposalBytesMax`. */
  readonly raft: { readonly proposalBytesMax: number };
  /** No more commands are added to an entry once it has reached this size. */
  readonly entryBytesTarget: number;
  /** Maximum number of accepted requests that have not completed. Further requests are rejected. */
  readonly outstandingRequestsMax: number;
  /**
   * A request that has not completed after this long is rejected, or completes as `unknown` if it is in the
   * log.
   */
  readonly requestTimeoutMs: number;
  /** Maximum number of read index rounds in flight. Later reads wait and share the next round. */
  readonly readRoundsMax: number;
  /**
   * Maximum bytes of pages that one read may load. The reply is about as large as the pages, and a larger
   * reply could not be sent.
   */
  readonly readBytesMax: number;
  readonly indexes?: IndexSettings;
}

export interface ServedSlot<R> extends Pick<IndexedSlot, 'isClosed'> {
  fatal(error: unknown): void;
  readonly env: Env;
  readonly stateMachine: StateMachine<R>;
  readonly settings: RequestSettings;
  readonly shared: {
    readonly slotCount: number;
    readonly stats: PoolStats;
    readonly pool: SharedPool;
    readonly isActiveExpiryEnabled: boolean;
  };
  readonly peers: { featureLevel(): number };
  /** `encode` prepares replies for the log. It returns undefined if they are larger than `bytesMax`. */
  readonly outcomes:
    | { encode(replies: readonly R[], bytesMax: number): readonly Buffer[] | undefined }
    | undefined;
  readonly descriptor: ReplicaDescriptor;
  readonly raft: Raft;
  readonly clock: SlotClock;
  readonly state: SlotState;
  readonly unreadable: UnreadableData;
  readonly loader: Loader;
  /** The position of the last applied entry. */
  readonly applier: LogPosition & { readonly isMidEntry: boolean; readonly isCatchingUp: boolean };
  /**
   * `holdOutOfRangeRequests` returns true if a request for keys outside the slot's range must wait instead of
   * being rejected, because unapplied entries may still change the range.
   */
  readonly splitMerge: IndexedSlot['splitMerge'] & { holdOutOfRangeRequests(): boolean };
  readonly serving: IndexedSlot['serving'] & {
    readonly activeExpiry: ActiveExpiry;
    readonly proposals: { readonly hasWork: boolean };
    readonly admission: { readonly lockQueue: { readonly grants: { onPartLoggedAlone(): void } } };
  };
  /** See `slot/requests/early-resolution.ts`. */
  readonly earlyResolution: {
    readonly passengers: readonly RequestBody[] | undefined;
    lastChangeAt(index: number): number;
    logAlone(): void;
    tryApply(body: RequestBody, command: ResolveCommand): readonly R[] | undefined;
    onCarried(index: number): void;
  };
  readonly isLeader: boolean;
  /**
   * True if this replica is the leader and has applied all entries of earlier terms. Only then does it know
   * every lock and every timestamp.
   */
  readonly isLeaderUpToDate: boolean;
  readonly isClosed: boolean;
  /** Returns true if reads may access the state now. */
  mayRead(): boolean;
  /** Returns true if the disks of the Raft group are too full for this write. */
  isDiskFullFor(body: RequestBody): boolean;
  /** Returns how far the node's storage has fallen behind this slot's writes, from 0 to 1. */
  writePressure(unappliedBytes: number): number;
  isWriteBufferNearlyFull(): boolean;
  shouldYield(): boolean;
  announceStall(forMs: number): void;
  /** Schedules the slot for the Raft scheduler's next pass. */
  wake(): void;
  /** Resumes in the next event loop iteration, after the other slots. */
  wakeLast(): void;
  /** Schedules the slot for the next pass in which waiting writes are proposed. */
  wakeToPropose(): void;
  /** Wakes the Raft group, or keeps it from quiescing. */
  unquiesce(): void;
}
