/**
 * The replica's side of a slot split or merge. `node/splits/splits.ts` and `node/splits/merges.ts` drive the
 * operation.
 *
 * A slot is a shard: a key range with its own Raft group. A split moves part of the range to a new slot. A
 * merge moves the entire range of a *source* slot to a *target* slot. Both are logged as commands, and are
 * followed on each node by a *handover*, which reassigns the affected rows (key-value pairs) in the node's
 * storage engine to their new slot.
 *
 * Before the leader logs the change, it pauses writes: new writes wait without being proposed, while reads
 * continue. Once the change is applied, each replica stops applying entries and serving reads
 * (`Slot.mayRead`) until its node has handed the rows over from one slot to the other.
 *
 * All waiting requests are then rejected as `moved`, including those whose keys stayed, and the clients'
 * nodes reroute them (`node/routing/pipeline.ts`).
 */

import type { Raft } from '../raft/raft.js';
import { maxOf } from '../util/lists.js';
import type { Applier } from './apply/applier.js';
import type { StoredState } from './checkpoint/stored-states.js';
import type { InternalCommand } from './model/internal-commands.js';
import type { Serving } from './serving.js';
import type { ResidentState } from './state/pool/resident.js';
import type { StateMeta } from './state/record-codec.js';
import type { SlotState } from './state/slot-state.js';

/** The members of `Slot` that this file uses. `stored` is replaced together with the slot's state. */
export interface SplitMergeSlot<R> {
  readonly state: SlotState;
  readonly raft: Raft;
  readonly applier: Applier<R>;
  readonly serving: Serving<R>;
  readonly isClosed: boolean;
  stored: StoredState | undefined;
  report(event: { readonly kind: 'handoverDue' }): void;
  wake(): void;
  wakeToPropose(): void;
}

export class SplitMergeState<R> {
  /** True between `pauseWrites` and `resumeWrites`. */
  isPaused = false;
  /**
   * The id of the last state for which `handoverDue` was reported, so that the node is notified only once.
   * Either the handover or a snapshot replaces that state.
   */
  private handoverStateId: number | undefined;
  /**
   * True while requests are waiting for keys that the applied state does not own. Committed entries that are
   * not applied yet may still change the range.
   */
  hasOutOfRangeRequests = false;
  /** An upper bound on the index of the last entry that was proposed through this class. */
  private proposedIndex = 0;
  /**
   * True from the proposal of a split or merge command until it is applied or this replica loses leadership.
   * Writes wait during that time, even if the operation was abandoned, because they were checked against the
   * old range but would be logged after the command that changes it.
   */
  hasPendingCommand = false;

  constructor(private readonly slot: SplitMergeSlot<R>) {}

  /** True while new writes must wait instead of being proposed. */
  get blocksWrites(): boolean {
    return this.isPaused || this.hasPendingCommand || this.blocksReads;
  }

  /**
   * True while a read would miss keys that are moving out or have not arrived yet. Such a read waits for the
   * change and is then rerouted.
   */
  get blocksReads(): boolean {
    const { needsHandover, isMergingAway } = this.slot.state.ownership;
    return this.hasOutOfRangeRequests || needsHandover || isMergingAway;
  }

  /**
   * True while the group's membership must not change, because a split or merge is in progress or may be
   * contained in unapplied entries.
   */
  get isBusy(): boolean {
    const { expectedSource, mergeTarget, needsHandover } = this.slot.state.ownership;
    return (
      this.isPaused ||
      !this.hasAppliedProposals ||
      needsHandover ||
      (expectedSource ?? mergeTarget) !== undefined
    );
  }

  /**
   * Whether the leader has applied the entries of earlier terms and the split or merge commands that it
   * proposed itself.
   */
  private get hasAppliedProposals(): boolean {
    const { applier, raft } = this.slot;
    return applier.term === raft.term && applier.index >= Math.min(this.proposedIndex, raft.status.lastIndex);
  }

  /**
   * True while lagging members need the entire log, because rows that another slot has taken over cannot be
   * sent in a snapshot.
   */
  get blocksLogCompaction(): boolean {
    return this.slot.state.ownership.mergeTarget !== undefined;
  }

  /**
   * Returns true if a request for keys outside the slot's range must wait for unapplied entries. If false,
   * the request is rejected.
   */
  holdOutOfRangeRequests(): boolean {
    this.hasOutOfRangeRequests ||= !this.isUpToDate;
    return this.hasOutOfRangeRequests;
  }

  private get isUpToDate(): boolean {
    const { applier, raft } = this.slot;
    return applier.term === raft.term && applier.index >= raft.commitIndex;
  }

  /** True if the entire log is applied and no membership change or leadership transfer is in progress. */
  get isStable(): boolean {
    const { applier, raft, serving } = this.slot;
    const { configuration, lastIndex, transferringTo } = raft.status;
    const isSimpleConfiguration = configuration.votersOutgoing.length + configuration.learners.length === 0;
    const isApplied = applier.isIdle && applier.index === lastIndex;
    return isSimpleConfiguration && transferringTo === 0 && isApplied && !serving.proposals.hasRunningTxn;
  }

  /** On the leader, the number of entries that the slowest member does not have on disk yet. */
  get lagEntries(): number {
    const { raft } = this.slot;
    return maxOf(
      raft.peers.map(({ match }) => raft.status.lastIndex - match),
      0,
    );
  }

  /** The metadata of the last checkpoint, or undefined if the state has changed since. */
  get checkpointedMeta(): StateMeta | undefined {
    const { applier, state, stored } = this.slot;
    const isCheckpointed = stored?.meta.appliedIndex === applier.index && !applier.isMidEntry;
    return isCheckpointed && !state.hasUnwritten ? stored?.meta : undefined;
  }

  isAppliedExactlyTo(index: number): boolean {
    return this.slot.applier.index === index && !this.slot.applier.isMidEntry;
  }

  pauseWrites(): void {
    this.isPaused = true;
  }

  resumeWrites(): void {
    this.isPaused = false;
    this.slot.wakeToPropose();
  }

  /** Proposes a split or merge command. Nothing else is proposed while writes are paused. */
  propose(command: InternalCommand): boolean {
    const isProposed = this.slot.serving.proposals.proposeInternal(command);
    this.proposedIndex = this.slot.raft.status.lastIndex;
    this.hasPendingCommand ||= isProposed;
    this.slot.wake();
    return isProposed;
  }

  /**
   * Called in each scheduler pass, after entries have been applied.
   *
   * It unblocks writes once the proposed split or merge command is no longer pending, and asks the node for
   * the handover once that command is committed. When the replica has caught up with the log, it also
   * reroutes the requests that were waiting for keys outside its range.
   */
  afterApply(): void {
    const { applier, raft, serving, state } = this.slot;
    if (this.hasPendingCommand && (raft.kind !== 'leader' || this.hasAppliedProposals)) {
      this.hasPendingCommand = false;
      this.slot.wakeToPropose();
    }
    if (state.ownership.needsHandover && !applier.hasUncommitted && this.handoverStateId !== state.stateId) {
      this.handoverStateId = state.stateId;
      this.slot.report({ kind: 'handoverDue' });
    }
    if (!this.hasOutOfRangeRequests || !this.isUpToDate) return;
    this.hasOutOfRangeRequests = false;
    serving.onRangeChanged();
    this.slot.wakeToPropose();
  }

  /** Switches to the new state once the engine has it. */
  completeHandover(stored: StoredState, resident: ResidentState): void {
    if (this.slot.isClosed) return;
    this.slot.state.replace(stored.stateId, stored.meta.keys, resident);
    this.slot.stored = stored;
    this.slot.serving.onRangeChanged();
    this.slot.wakeToPropose();
    this.slot.wake();
  }
}
