/**
 * A replica's own side of a split or a merge of its slot (node/splits/splits.ts, merges.ts).
 *
 * The leader's replica is held before such a change is logged: new writes wait, and go into no entry yet, while reads still run. Once the change is
 * applied, each replica neither applies entries nor serves reads (`Slot.mayRead`) until its node has handed the rows from one slot to the other. Then
 * the waiting requests are refused as `moved`, also those whose keys stay, and their clients' nodes route them again (node/routing/session-queue.ts).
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

/** The slot (slot.ts) as this file sees it. `stored` is replaced together with its state. */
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
  /** True from `hold` until `resumeWrites`. */
  isPaused = false;
  /** True from the `handoverDue` event until `done`, so that the node is asked only once. */
  private isHandoverRequested = false;
  /** True while requests wait for keys that the applied state doesn't own: committed entries that are not applied yet may change that. */
  hasOutOfRangeRequests = false;
  /** An upper bound for the index of the last entry that was proposed here. */
  private proposedIndex = 0;
  /**
   * True from the proposal of a step until it is applied or this replica stops leading. Writes wait meanwhile, even if the attempt has been
   * abandoned: they were checked against the old range, and would be logged behind the step that changes it.
   */
  hasPendingCommand = false;

  constructor(private readonly slot: SplitMergeSlot<R>) {}

  /** True while new writes wait, and go into no entry. */
  get blocksWrites(): boolean {
    return this.isPaused || this.hasPendingCommand || this.blocksReads;
  }

  /** True while a read would miss keys that are leaving or have not arrived. It waits for the change, and is then routed again. */
  get blocksReads(): boolean {
    const { needsHandover, isMergingAway } = this.slot.state.ownership;
    return this.hasOutOfRangeRequests || needsHandover || isMergingAway;
  }

  /** True while the group's members must not change, because a split or a merge is under way, or may be in unapplied entries. */
  get isBusy(): boolean {
    const { expectedSource, mergeTarget, needsHandover } = this.slot.state.ownership;
    return (
      this.isPaused ||
      !this.hasAppliedProposals ||
      needsHandover ||
      (expectedSource ?? mergeTarget) !== undefined
    );
  }

  /** Whether a leader has applied what earlier leaders logged, and what it has proposed itself. */
  private get hasAppliedProposals(): boolean {
    const { applier, raft } = this.slot;
    return applier.term === raft.term && applier.index >= Math.min(this.proposedIndex, raft.status.lastIndex);
  }

  /** True while lagging members need the whole log: no snapshot can be made of rows that another slot has taken in. */
  get blocksLogCompaction(): boolean {
    return this.slot.state.ownership.mergeTarget !== undefined;
  }

  /** Whether a request for keys that the slot doesn't own must wait for unapplied entries. If not, it is refused. */
  holdOutOfRangeRequests(): boolean {
    this.hasOutOfRangeRequests ||= !this.isUpToDate;
    return this.hasOutOfRangeRequests;
  }

  private get isUpToDate(): boolean {
    const { applier, raft } = this.slot;
    return applier.term === raft.term && applier.index >= raft.commitIndex;
  }

  /** True when the whole log is applied, and no change of members or leader is under way. */
  get isStable(): boolean {
    const { applier, raft } = this.slot;
    const { configuration, lastIndex, transferringTo } = raft.status;
    const isSimpleConfiguration = configuration.votersOutgoing.length + configuration.learners.length === 0;
    return isSimpleConfiguration && transferringTo === 0 && applier.isIdle && applier.index === lastIndex;
  }

  /** At the leader: entries that some member does not have on its disk yet. */
  get lagEntries(): number {
    const { raft } = this.slot;
    return maxOf(
      raft.peers.map(({ match }) => raft.status.lastIndex - match),
      0,
    );
  }

  /** The meta row of the last checkpoint; undefined if the state has changed since. */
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

  /** Proposes a step of the change: the only thing that is proposed while the slot is held. */
  propose(command: InternalCommand): boolean {
    const isProposed = this.slot.serving.proposals.proposeInternal(command);
    this.proposedIndex = this.slot.raft.status.lastIndex;
    this.hasPendingCommand ||= isProposed;
    this.slot.wake();
    return isProposed;
  }

  /** Called in each turn, after entries were applied. */
  afterApply(): void {
    const { applier, raft, serving, state } = this.slot;
    if (this.hasPendingCommand && (raft.kind !== 'leader' || this.hasAppliedProposals)) {
      this.hasPendingCommand = false;
      this.slot.wakeToPropose();
    }
    if (state.ownership.needsHandover && !applier.hasUncommitted && !this.isHandoverRequested) {
      this.isHandoverRequested = true;
      this.slot.report({ kind: 'handoverDue' });
    }
    if (!this.hasOutOfRangeRequests || !this.isUpToDate) return;
    this.hasOutOfRangeRequests = false;
    serving.onRangeChanged();
    this.slot.wakeToPropose();
  }

  /** Called when the engine has the new state. */
  completeHandover(stored: StoredState, resident: ResidentState): void {
    if (this.slot.isClosed) return;
    this.isHandoverRequested = false;
    this.slot.state.replace(stored.stateId, stored.meta.keys, resident);
    this.slot.stored = stored;
    this.slot.serving.onRangeChanged();
    this.slot.wakeToPropose();
    this.slot.wake();
  }
}
