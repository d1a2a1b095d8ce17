/**
 * The interfaces between the execution of a transaction and the slots that it uses (docs/internals/transactions.md). A
 * *participant* is such a slot, whose data does not change while the transaction runs.
 */

import type { Reply } from '../../resp/reply.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { PrecomputedReplies } from '../../slot/model/receipts.js';
import type { WatchedKeys } from '../../slot/model/request-body.js';
import type { PageNeed, ScanRange } from '../../slot/model/txn.js';
import type { Generation } from '../../slot/model/value-body.js';
import type { RejectionReason, Writer } from '../../slot/requests/request.js';
import type { CompactRecord } from '../../slot/state/pool/cached-record.js';
import type { PageId } from '../../slot/state/pool/page-pool.js';
import type { ScanIndexPage } from '../../slot/state/scan/scan-index.js';
import type { PageNumber, TreePage } from '../../slot/tree/tree.js';
import type { Changes } from '../../slot/txn/part.js';
import type { NodeSlot } from '../node-slot.js';

/** The methods that return data throw `PageFault` if it must be loaded first, or is locked. They include expired keys. */
export interface Participant {
  /** The local replica, if this node is the leader. */
  readonly slot: NodeSlot | undefined;
  /** The timestamp of the slot's last entry. */
  readonly stampMs: number;
  /** Undefined while the slot as a whole cannot be read. `load` makes it available, with a need of kind `range`. */
  readonly keyCount: number | undefined;
  hasRecord(name: string, isHeadEnough: boolean): boolean;
  record(key: Buffer, name: string, isHeadEnough: boolean): CompactRecord | undefined;
  readPage(page: PageId): TreePage;
  prefetchPages(generation: Generation, pages: readonly PageNumber[]): void;
  isFullyCached(generation: Generation): boolean;
  names(range: ScanRange): ScanIndexPage;
  /** Returns undefined unless the internal record is loaded and not locked. Two-phase commit has neither method. */
  internal?(name: string): { readonly value: Buffer | undefined } | undefined;
  /** Rejects with `Blocked` if the record is locked. */
  loadInternal?(name: string): Promise<void>;
  /** Starts loading declared keys. Returns undefined if there is nothing to wait for. Locked keys are skipped. */
  preload(keys: DeclaredKeys): Promise<void> | undefined;
  /** Only the first need is certain. It rejects with `Blocked` if that one is locked, and the others are then skipped. */
  load(needs: readonly PageNeed[], limits: LoadLimits): Promise<void>;
  /** Called when the command that caused a load has ended. */
  endCommand(): void;
  isUntouched(watched: WatchedKeys): boolean | Promise<boolean>;
  track(nodeId: number, keys: readonly Buffer[]): void;
}

export interface DeclaredKeys {
  readonly keys: Buffer[];
  /** The keys whose values are not needed. */
  readonly heads: Buffer[];
}

export interface LoadLimits {
  /** The number of arguments that the command processes again after the load. */
  readonly weight: number;
  /** Undefined for a write. */
  readonly readBytesMax: number | undefined;
}

/** The slots of one attempt, and the protocol with which it commits. */
export interface Participants {
  /** False if the commit cannot carry effects, flushes or internal records, but only rows. */
  readonly logsEffects: boolean;
  /** The latest timestamp of the slots that have joined. */
  readonly stampMs: number;
  /** Returns the participant if the slot has joined, or can join at once. */
  find(groupId: number): Participant | undefined;
  /** Joins those of the slots that are available. Rejects with `AttemptLost`. */
  join(wanted: ReadonlyMap<number, DeclaredKeys>, countsKeys?: boolean): Promise<void>;
  /** Like `join`, for slots that the attempt cannot do without. Rejects with `Blocked` if one is unavailable. */
  require(groupIds: readonly number[], countsKeys?: boolean): Promise<void>;
  /** Absent if the attempt does not use grants. */
  heldGrants?(): { readonly txnId: string; readonly groupIds: readonly number[] };
  /** Throws `AttemptLost` if a slot may have changed. */
  check(): void;
  /** Ends an attempt that has changed nothing. Rejects with `AttemptLost` unless all its reads were current. */
  confirm(): Promise<void> | undefined;
  /** Ends an attempt by committing one part for each slot that it has used. It throws like `check` before that. */
  commit(parts: readonly Part[], writer: Writer | undefined): Promise<CommitOutcome>;
  /** Gives up the slots. It does nothing after `commit`. */
  release(): void;
}

export interface Part {
  readonly groupId: number;
  readonly changes: Changes;
  /** The replies to the forwarded transactions that were sent to this slot. */
  readonly receipts: readonly PrecomputedReplies[];
}

export type CommitOutcome =
  /** `positions` has the log entry of each part, as far as it is known. */
  | { readonly kind: 'committed'; readonly positions: ReadonlyMap<number, LogPosition> }
  | { readonly kind: 'aborted'; readonly reason: RejectionReason }
  /** `lateCommit` resolves if this node learns of a commit after all. */
  | { readonly kind: 'unknown'; readonly lateCommit?: Promise<void> };

/** The whole attempt has no effect, and starts over. */
export class AttemptLost extends Error {
  override readonly name = 'AttemptLost';

  /** `contested` is a slot that an older transaction holds. */
  constructor(readonly contested?: number) {
    super();
  }
}

/** One transaction needs an unavailable slot or a locked key. The others of its batch go on. */
export class Blocked extends Error {
  override readonly name = 'Blocked';
}

/** A script takes so long that the earlier units of its batch commit without it. It then starts over. */
export class Postponed extends Blocked {}

/** A transaction starts over in an attempt that may use all numbered databases. */
export class NeedsDatabases extends Blocked {}

/** One transaction fails without effect. */
export class Refused extends Error {
  override readonly name = 'Refused';

  constructor(readonly reason: RejectionReason | Reply) {
    super();
  }
}
