/**
 * The replicated log as the core sees it: a memory tail, the terms of all that is kept, and the cursors.
 *
 * Invariants, in the order of a healthy entry's life:
 *   compacted <= applied <= delivered <= commit <= last      (delivered: handed out to be applied)
 *   delivered <= saved <= handed <= last                     (handed: given out to be saved)
 *   nothing at or below commit is ever truncated
 *   entries above min(applied, saved) are in memory
 * commit may run ahead of saved: others may have committed what this disk is still writing. Such entries wait.
 *
 * `saved` follows the batches handed out, in their order, not bare indexes: after a truncation and a re-append the same
 * (index, term) may be on its way to disk twice with another entry in between, and only the last of them counts.
 *
 * Left out: the disk (the driver's), and who may append what (the roles').
 */
import { invariant } from '../util/assert.js';
import { EntryCache, entryBytes } from './entry-cache.js';
import type { Entry, Index, SnapshotMetadata, Term } from './message.js';
import type { RaftSettings, RecoveredLog } from './ready.js';
import { TermRuns } from './term-runs.js';

interface InProgressBatch {
  readonly first: Index;
  readonly last: Index;
  readonly lastTerm: Term;
  readonly sequence: number;
}

export class RaftLog {
  compactedIndex: Index;
  compactedTerm: Term;
  lastIndex: Index;
  commitIndex: Index;
  appliedIndex: Index;
  savedIndex: Index;
  /** Bytes of entries that are committed and not applied: a slow state machine makes this replica hold them. */
  unappliedBytes = 0;
  /** Indexes of the configuration entries not yet applied. */
  readonly pendingConfigurations: Index[] = [];

  /** Entries that were replaced by others since takeCut() was last called. */
  private truncated: Entry[] = [];
  private deliveredIndex: Index;
  private inProgressIndex: Index;
  /** Handed out and not yet reported saved, oldest first. */
  private inProgress: InProgressBatch[] = [];
  private readonly cache: EntryCache;
  private readonly terms: TermRuns;

  constructor(
    start: RecoveredLog,
    appliedIndex: Index,
    commitHint: Index,
    private readonly settings: Pick<RaftSettings, 'memoryBytesMax'>,
  ) {
    const { compactedIndex, compactedTerm, lastIndex } = start;
    const coversApplied = appliedIndex >= compactedIndex && appliedIndex <= lastIndex;
    const range = { appliedIndex, compactedIndex, lastIndex };
    invariant(coversApplied, 'the applied index is outside the retained log', range);
    const firstRun = start.terms[0];
    const isTermOrdered = firstRun === undefined || firstRun.term >= compactedTerm;
    invariant(isTermOrdered, 'the first retained entry has a lower term than the last compacted entry', {
      compactedTerm,
      firstRun,
    });
    this.compactedIndex = compactedIndex;
    this.compactedTerm = compactedTerm;
    this.lastIndex = lastIndex;
    this.appliedIndex = appliedIndex;
    this.deliveredIndex = appliedIndex;
    this.savedIndex = lastIndex;
    this.inProgressIndex = lastIndex;
    this.terms = new TermRuns(start.terms);
    this.cache = this.recoverCache(start);
    // A torn last batch may have kept the hint and lost the entries that it counts. No other member knows of these.
    this.commitIndex = appliedIndex;
    // A second configuration entry was proposed only because the first was applied: whoever holds it knows the first to be
    // committed, whatever the hint says. Election quorums rest on that, see membership.ts.
    const provenCommit = this.pendingConfigurations.at(-2) ?? 0;
    this.commitTo(Math.min(Math.max(commitHint, appliedIndex, provenCommit), lastIndex));
  }

  get lastTerm(): Term {
    return this.term(this.lastIndex)!;
  }

  /** First index held in memory; what is older and kept must be loaded. */
  get firstCachedIndex(): Index {
    return this.cache.first;
  }

  /** Term of an entry; undefined outside of [compacted, last]. */
  term(index: Index): Term | undefined {
    if (index > this.lastIndex || index < this.compactedIndex) return undefined;
    if (index === this.compactedIndex) return this.compactedTerm;
    return this.cache.get(index)?.term ?? this.terms.at(index);
  }

  matches(index: Index, term: Term): boolean {
    return this.term(index) === term;
  }

  /** Whether a log that has an entry of `term` at `index` must lack some of the entries that are committed here. Terms never fall along a log. */
  contradictsCommitted(index: Index, term: Term): boolean {
    if (index > this.commitIndex) return term < this.term(this.commitIndex)!;
    return index < this.compactedIndex ? term > this.compactedTerm : term !== this.term(index);
  }

  /** Raft's freshness: last term first, then length. */
  isUpToDate(lastIndex: Index, lastTerm: Term): boolean {
    const localTerm = this.lastTerm;
    return lastTerm > localTerm || (lastTerm === localTerm && lastIndex >= this.lastIndex);
  }

  /** Appends a leader's own entry. */
  append(entry: Entry): void {
    invariant(entry.index === this.lastIndex + 1, 'appended entry does not directly follow the last index', {
      index: entry.index,
      last: this.lastIndex,
    });
    this.terms.append(entry.index, entry.term);
    this.cache.push(entry);
    this.lastIndex = entry.index;
    if (entry.kind === 'configuration') this.pendingConfigurations.push(entry.index);
  }

  /**
   * Merges a leader's entries that follow a matching entry. Truncates at a real conflict only, so that a late, short message
   * never cuts a longer log that matches it.
   */
  merge(entries: readonly Entry[]): void {
    let position = 0;
    while (position < entries.length && this.containsEntry(entries[position]!)) position++;
    if (position === entries.length) return;
    const from = entries[position]!.index;
    if (from <= this.lastIndex) this.truncateFrom(from);
    for (; position < entries.length; position++) this.append(entries[position]!);
  }

  /** Checks that at most one configuration is pending: a leader proposes one only when the one before is applied, and its appends show that by their commit. */
  checkOneConfigurationPending(): void {
    const secondLast = this.pendingConfigurations.at(-2);
    invariant(
      secondLast === undefined || secondLast <= this.commitIndex,
      'more than one configuration change is uncommitted',
      {
        configurations: this.pendingConfigurations,
        commit: this.commitIndex,
      },
    );
  }

  /**
   * Where a leader and a follower that disagree may still agree: the last index at or below `index` whose term is at
   * most `term`. What is compacted is committed, thus agreed upon.
   */
  findConflictByTerm(index: Index, term: Term): Index {
    if (index <= this.compactedIndex) return index;
    return Math.max(this.terms.findConflictByTerm(index, term), this.compactedIndex);
  }

  commitTo(index: Index): void {
    if (index <= this.commitIndex) return;
    invariant(index <= this.lastIndex, 'commit index is beyond the last log index', {
      index,
      last: this.lastIndex,
    });
    for (let at = this.commitIndex + 1; at <= index; at++)
      this.unappliedBytes += entryBytes(this.cache.get(at)!);
    this.commitIndex = index;
  }

  appliedTo(index: Index): void {
    if (index <= this.appliedIndex) return;
    invariant(index <= this.deliveredIndex, 'applied index is beyond the entries delivered for applying', {
      index,
      delivered: this.deliveredIndex,
    });
    for (let at = this.appliedIndex + 1; at <= index; at++)
      this.unappliedBytes -= entryBytes(this.cache.get(at)!);
    this.appliedIndex = index;
    this.trimCache();
  }

  /** Entries to save that were not handed out yet; `sequence` names the Ready that carries them. */
  takeUnsaved(sequence: number): Entry[] {
    if (this.inProgressIndex === this.lastIndex) return [];
    const first = this.inProgressIndex + 1;
    const last = this.lastIndex;
    this.inProgress.push({ first, last, lastTerm: this.lastTerm, sequence });
    this.inProgressIndex = last;
    return this.cache.range(first, last);
  }

  /** The sequence of the newest Ready now known durable, or undefined when the report names none that waits. */
  saved(lastIndex: Index, lastTerm: Term): number | undefined {
    const position = this.inProgress.findIndex(
      (batch) => batch.last === lastIndex && batch.lastTerm === lastTerm,
    );
    if (position < 0) return undefined;
    const { sequence } = this.inProgress[position]!;
    this.inProgress.splice(0, position + 1);
    // What a later batch replaces, or what was truncated since, is not durable in its present form.
    let durableIndex = Math.min(lastIndex, this.inProgressIndex);
    for (const batch of this.inProgress) durableIndex = Math.min(durableIndex, batch.first - 1);
    if (durableIndex > this.savedIndex) this.savedIndex = durableIndex;
    this.trimCache();
    return sequence;
  }

  get hasUnsaved(): boolean {
    return this.inProgressIndex < this.lastIndex;
  }

  get hasCommitted(): boolean {
    return Math.min(this.commitIndex, this.savedIndex) > this.deliveredIndex;
  }

  /** Entries that are committed and durable here, each answered once. */
  takeCommitted(): Entry[] {
    const to = Math.min(this.commitIndex, this.savedIndex);
    if (to <= this.deliveredIndex) return [];
    const entries = this.cache.range(this.deliveredIndex + 1, to);
    this.deliveredIndex = to;
    return entries;
  }

  /** Entries that were cut off since the last call: they were never committed. */
  takeTruncated(): readonly Entry[] {
    const { truncated } = this;
    if (truncated.length > 0) this.truncated = [];
    return truncated;
  }

  /** Uncommitted entries from `from` on; always in memory. */
  uncommitted(from = this.commitIndex + 1): readonly Entry[] {
    return from > this.lastIndex ? [] : this.cache.range(from, this.lastIndex);
  }

  /** An entry not yet applied, or recent. */
  entry(index: Index): Entry | undefined {
    return this.cache.get(index);
  }

  /** From memory only: `from` >= memoryFirst. */
  batch(from: Index, bytesMax: number): Entry[] {
    return this.cache.batch(from, bytesMax);
  }

  compact(index: Index): void {
    invariant(index <= this.appliedIndex, 'cannot compact the log beyond the applied index', {
      index,
      applied: this.appliedIndex,
    });
    if (index <= this.compactedIndex) return;
    this.compactedTerm = this.term(index)!;
    this.compactedIndex = index;
    this.terms.dropThrough(index, this.lastIndex);
    while (this.cache.length > 0 && this.cache.first <= index) this.cache.dropFirst();
    if (this.cache.length === 0) this.cache.reset(this.lastIndex + 1);
  }

  /** The state is now a snapshot's: a suffix that continues it is kept, any other goes. */
  restore(metadata: SnapshotMetadata): void {
    const { index, term } = metadata;
    invariant(
      index >= this.deliveredIndex,
      'snapshot is older than the entries already delivered for applying',
      {
        index,
        delivered: this.deliveredIndex,
      },
    );
    const logMatches = this.matches(index, term);
    invariant(logMatches || index > this.commitIndex, 'snapshot conflicts with the committed log', {
      index,
      term,
    });
    while (this.pendingConfigurations.length > 0 && (!logMatches || this.pendingConfigurations[0]! <= index))
      this.pendingConfigurations.shift();
    if (logMatches) this.commitTo(index);
    this.compactedIndex = index;
    this.compactedTerm = term;
    this.deliveredIndex = index;
    if (logMatches) this.keepSuffixAfter(index);
    else this.resetTo(index);
    this.appliedIndex = index;
    this.savedIndex = Math.max(this.savedIndex, index);
  }

  private keepSuffixAfter(index: Index): void {
    this.terms.dropThrough(index, this.lastIndex);
    while (this.cache.length > 0 && this.cache.first <= index) this.cache.dropFirst();
    if (this.cache.length === 0) this.cache.reset(this.lastIndex + 1);
    // The mark covers everything up to it, so batches that end there or before have nothing left to report.
    this.inProgressIndex = Math.max(this.inProgressIndex, index);
    this.unappliedBytes = 0;
    for (let at = index + 1; at <= this.commitIndex; at++)
      this.unappliedBytes += entryBytes(this.cache.get(at)!);
  }

  private resetTo(index: Index): void {
    this.terms.dropThrough(this.lastIndex, this.lastIndex);
    this.cache.reset(index + 1);
    this.lastIndex = index;
    this.commitIndex = index;
    this.savedIndex = index;
    this.inProgressIndex = index;
    this.inProgress = [];
    this.unappliedBytes = 0;
  }

  private containsEntry(entry: Entry): boolean {
    return this.matches(entry.index, entry.term);
  }

  private truncateFrom(index: Index): void {
    invariant(index > this.commitIndex, 'cannot truncate a committed entry', {
      index,
      commit: this.commitIndex,
    });
    this.truncated = [...this.truncated, ...this.uncommitted(index)];
    this.cache.truncateFrom(index);
    this.terms.truncateFrom(index);
    this.lastIndex = index - 1;
    this.savedIndex = Math.min(this.savedIndex, index - 1);
    this.inProgressIndex = Math.min(this.inProgressIndex, index - 1);
    while (this.pendingConfigurations.length > 0 && this.pendingConfigurations.at(-1)! >= index)
      this.pendingConfigurations.pop();
  }

  private trimCache(): void {
    const evictableIndex = Math.min(this.appliedIndex, this.savedIndex);
    const { memoryBytesMax } = this.settings;
    while (this.cache.bytes > memoryBytesMax && this.cache.first <= evictableIndex) this.cache.dropFirst();
  }

  private recoverCache(start: RecoveredLog): EntryCache {
    const cache = new EntryCache(start.lastIndex + 1 - start.entries.length);
    invariant(cache.first <= this.appliedIndex + 1, 'unapplied entries are missing from the entry cache', {
      first: cache.first,
      applied: this.appliedIndex,
    });
    for (const entry of start.entries) {
      invariant(
        entry.term === this.terms.at(entry.index),
        'the term of a recovered entry does not match the recovered term runs',
        {
          index: entry.index,
          term: entry.term,
        },
      );
      cache.push(entry);
      if (entry.kind === 'configuration' && entry.index > this.appliedIndex)
        this.pendingConfigurations.push(entry.index);
    }
    return cache;
  }
}
