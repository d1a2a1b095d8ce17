/**
 * Hard state tracking: decides when a `Ready` must include the hard state, and when it must be synced
 * (compare etcd's `MustSync`). It tracks which hard state was last handed to the driver, and whether that
 * write may still be in progress.
 *
 * The driver (`slot/raft-scheduler.ts`) sends the `messagesAfterSave` of a `Ready` once the records of that
 * `Ready` are durable. A `Ready` without records would have nothing to wait for, yet its messages may reveal
 * a vote that an earlier `Ready` is still writing. In that case the hard state is written again as a barrier.
 * The binlog preserves order, so the earlier vote is durable when the barrier is.
 *
 * The persisted commit index is only a hint, and normally waits for the next entries to be synced. The
 * exception is a commit index that passes a configuration entry. A member that restarted without it would use
 * the previous configuration, and might need votes from members that no longer exist.
 */
import type { HardState, Message } from './message.js';
import type { RaftState } from './state.js';

export class HardStateTracker {
  private readonly state: RaftState;
  private lastEmitted: HardState;
  /** The commit index in the latest `Ready` that had to be synced. The driver may discard any other. */
  private syncedCommit: number;
  /**
   * Sequence number of the latest `Ready` that changed the term or vote. `durableSequence` is that of the
   * latest `Ready` known to be durable.
   */
  private termOrVoteSequence = 0;
  private durableSequence = 0;

  constructor(state: RaftState, lastEmitted: HardState) {
    this.state = state;
    this.lastEmitted = lastEmitted;
    this.syncedCommit = lastEmitted.commit;
  }

  get current(): HardState {
    const { term, votedFor, log } = this.state;
    return { term, votedFor, commit: log.commitIndex };
  }

  get changed(): boolean {
    return this.hasTermOrVoteChanged || this.lastEmitted.commit !== this.state.log.commitIndex;
  }

  markDurable(sequence: number): void {
    this.durableSequence = Math.max(this.durableSequence, sequence);
  }

  /** Returns the `hardState` and `mustSync` fields for the `Ready` with this sequence number and contents. */
  take(
    sequence: number,
    contents: {
      readonly entries: boolean;
      readonly messagesAfterSave: readonly Message[];
      readonly committedConfiguration: boolean;
    },
  ): { readonly hardState: HardState | undefined; readonly mustSync: boolean } {
    const termOrVoteChanged = this.hasTermOrVoteChanged;
    const needsSync = termOrVoteChanged || contents.entries;
    const dependsOnPendingWrite =
      contents.messagesAfterSave.length > 0 &&
      !needsSync &&
      this.dependsOnUnsaved(contents.messagesAfterSave);
    const barrier = dependsOnPendingWrite || contents.committedConfiguration;
    const mustSync = needsSync || barrier;
    const { commitIndex } = this.state.log;
    const isCommitDue = mustSync && commitIndex !== this.syncedCommit;
    const hardState = barrier || isCommitDue || this.changed ? this.current : undefined;
    if (mustSync) this.syncedCommit = commitIndex;
    if (termOrVoteChanged) this.termOrVoteSequence = sequence;
    if (hardState !== undefined) this.lastEmitted = hardState;
    return { hardState, mustSync };
  }

  /**
   * True if the term or vote has changed. Other members may come to rely on these, whereas the commit index
   * is only a hint.
   */
  private get hasTermOrVoteChanged(): boolean {
    return this.lastEmitted.term !== this.state.term || this.lastEmitted.votedFor !== this.state.votedFor;
  }

  private dependsOnUnsaved(messages: readonly Message[]): boolean {
    if (this.termOrVoteSequence > this.durableSequence) return true;
    const { savedIndex } = this.state.log;
    return messages.some(
      (message) => message.kind === 'appendReply' && !message.rejected && message.index > savedIndex,
    );
  }
}
