/**
 * Knows which hard state was handed out and what of it may still be on its way to the disk, and so when a Ready must bring a synced
 * record of its own.
 *
 * The driver (slot/raft-scheduler.ts) makes them durable, and sends messagesAfterSave when its Ready's records are. A Ready without records
 * would have nothing to wait for. But its messages may tell of a vote that an earlier Ready is still writing: then the hard state
 * is written once more. The binlog keeps the order, so when this record is durable, the vote before it is, too.
 *
 * The commit index is a hint, and waits for the next entries, except when it has passed a configuration entry: a member that restarted without
 * it would go by the configuration before, and need the votes of members that are gone.
 */
import type { HardState, Message } from './message.js';
import type { RaftState } from './state.js';

export class HardStateTracker {
  private readonly state: RaftState;
  private lastEmitted: HardState;
  /** The newest Ready that changed term or vote, and the newest known durable. */
  private termOrVoteSequence = 0;
  private durableSequence = 0;

  constructor(state: RaftState, lastEmitted: HardState) {
    this.state = state;
    this.lastEmitted = lastEmitted;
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

  /** The part of a Ready that concerns the hard state. */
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
    const hardState = barrier || this.changed ? this.current : undefined;
    if (termOrVoteChanged) this.termOrVoteSequence = sequence;
    if (hardState !== undefined) this.lastEmitted = hardState;
    return { hardState, mustSync: needsSync || barrier };
  }

  /** Whether term or vote has changed, on which other members may come to rely. A commit index alone is a hint. */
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
