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
import type { State } from './state.js';

export class Saves {
  private readonly state: State;
  private handed: HardState;
  /** The newest Ready that changed term or vote, and the newest known durable. */
  private bindingSequence = 0;
  private durableSequence = 0;

  constructor(state: State, handed: HardState) {
    this.state = state;
    this.handed = handed;
  }

  get current(): HardState {
    const { term, votedFor, log } = this.state;
    return { term, votedFor, commit: log.commitIndex };
  }

  get changed(): boolean {
    return this.bindingChanged || this.handed.commit !== this.state.log.commitIndex;
  }

  durable(sequence: number): void {
    this.durableSequence = Math.max(this.durableSequence, sequence);
  }

  /** The part of a Ready that concerns the hard state. */
  take(
    sequence: number,
    brings: {
      readonly entries: boolean;
      readonly messagesAfterSave: readonly Message[];
      readonly committedConfiguration: boolean;
    },
  ): { readonly hardState: HardState | undefined; readonly mustSync: boolean } {
    const binding = this.bindingChanged;
    const synced = binding || brings.entries;
    const leans =
      brings.messagesAfterSave.length > 0 && !synced && this.leansOnUnsaved(brings.messagesAfterSave);
    const barrier = leans || brings.committedConfiguration;
    const hardState = barrier || this.changed ? this.current : undefined;
    if (binding) this.bindingSequence = sequence;
    if (hardState !== undefined) this.handed = hardState;
    return { hardState, mustSync: synced || barrier };
  }

  /** Whether term or vote has changed, on which other members may come to rely. A commit index alone is a hint. */
  private get bindingChanged(): boolean {
    return this.handed.term !== this.state.term || this.handed.votedFor !== this.state.votedFor;
  }

  private leansOnUnsaved(messages: readonly Message[]): boolean {
    if (this.bindingSequence > this.durableSequence) return true;
    const { savedIndex } = this.state.log;
    return messages.some(
      (message) => message.kind === 'appendReply' && !message.rejected && message.index > savedIndex,
    );
  }
}
