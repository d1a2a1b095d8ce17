/**
 * A run-length encoding of the terms in a Raft log. Terms never decrease along a log, so a few runs describe
 * millions of entries. `RaftLog` uses the runs to look up the terms of entries that are no longer cached, and
 * to skip an entire term at once when it resolves a conflict with another member's log.
 *
 * This class does not know where the log begins and ends. Callers must pass only indexes of retained entries.
 *
 * Invariant: both `from` and `term` strictly increase from one run to the next.
 */
import { invariant } from '../util/assert.js';
import type { Index, Term } from './message.js';

export interface TermRun {
  readonly from: Index;
  readonly term: Term;
}

export class TermRuns {
  private runs: TermRun[] = [];

  constructor(runs: readonly TermRun[]) {
    for (const run of runs) this.append(run.from, run.term);
  }

  /** Records the term of a new entry. `index` must directly follow the last recorded entry. */
  append(index: Index, term: Term): void {
    const last = this.runs.at(-1);
    if (last !== undefined && last.term === term) return;
    invariant(
      last === undefined || (term > last.term && index > last.from),
      'terms must not decrease along the log',
      {
        index,
        term,
        last,
      },
    );
    this.runs.push({ from: index, term });
  }

  /** Returns the term of the retained entry at `index`. */
  at(index: Index): Term {
    const run = this.runs[this.findRun(index)];
    invariant(run !== undefined, 'term requested for an index before the start of the log', { index });
    return run.term;
  }

  /**
   * Returns the largest retained index at or below `index` whose term is at most `term`, or 0 if there is
   * none.
   */
  findConflictByTerm(index: Index, term: Term): Index {
    let position = this.findRun(index);
    let candidate = index;
    while (position >= 0) {
      const run = this.runs[position]!;
      if (run.term <= term) return candidate;
      candidate = run.from - 1;
      position--;
    }
    return 0;
  }

  truncateFrom(index: Index): void {
    while (this.runs.length > 0 && this.runs.at(-1)!.from >= index) this.runs.pop();
  }

  /** Discards the terms up to and including `index`. `lastIndex` is the end of the log. */
  dropThrough(index: Index, lastIndex: Index): void {
    if (index >= lastIndex) {
      this.runs = [];
      return;
    }
    const position = this.findRun(index + 1);
    const retained = this.runs.slice(position);
    retained[0] = { from: index + 1, term: retained[0]!.term };
    this.runs = retained;
  }

  /**
   * Returns the position of the run that contains `index`, or -1 if `index` precedes the first run. Checks
   * the last run first, because most lookups hit it.
   */
  private findRun(index: Index): number {
    let low = -1;
    let high = this.runs.length - 1;
    if (high >= 0 && this.runs[high]!.from <= index) return high;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.runs[middle]!.from <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}
