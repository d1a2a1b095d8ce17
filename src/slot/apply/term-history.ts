/**
 * Remembers where the most recent terms ended in a group's committed log, like Kafka's leader epoch cache. This
 * shows which of an async leader's writes have survived, even after their entries have been compacted.
 *
 * The history is kept in memory, and covers only the entries that this process has applied itself.
 */

/** What is known about the entries that were written in one term. */
export interface TermProgress {
  /** The term's entries up to this index are committed. */
  readonly committedIndex: number;
  /** True if no later entry of the term can ever be committed. */
  readonly isFinal: boolean;
}

export const UNKNOWN_PROGRESS: TermProgress = { committedIndex: 0, isFinal: false };

const TERMS_MAX = 32;

export class TermHistory {
  private readonly ends: { readonly index: number; readonly term: number; readonly nextTerm: number }[] = [];

  constructor(
    private index: number,
    private term: number,
  ) {}

  /** Records a committed position. If it skips entries, as a snapshot does, their terms stay unknown. */
  onCommitted(index: number, term: number): void {
    if (term !== this.term && index === this.index + 1) {
      this.ends.push({ index: this.index, term: this.term, nextTerm: term });
      if (this.ends.length > TERMS_MAX) this.ends.shift();
    }
    this.index = index;
    this.term = term;
  }

  progressOf(term: number): TermProgress {
    if (term === this.term) return { committedIndex: this.index, isFinal: false };
    const end = this.ends.find((candidate) => candidate.term <= term && term < candidate.nextTerm);
    if (end === undefined) return UNKNOWN_PROGRESS;
    return { committedIndex: end.term === term ? end.index : 0, isFinal: true };
  }
}
