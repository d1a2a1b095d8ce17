/**
 * The Raft core's in-memory view of the replicated log (etcd's `raftLog`): a cache of recent entries, the
 * terms of all retained entries, and the indexes that track each entry's progress. The driver does the disk
 * I/O, and the roles decide what may be appended.
 *
 * Invariants:
 * - `compactedIndex <= appliedIndex <= deliveredIndex <= commitIndex <= lastIndex`
 * - `deliveredIndex <= savedIndex <= inProgressIndex <= lastIndex`
 * - No entry at or below `commitIndex` is ever truncated.
 * - Every entry above `min(appliedIndex, savedIndex)` is in memory.
 *
 * `commitIndex` may be ahead of `savedIndex`, because other members can commit entries that this member is
 * still writing. Such entries are not applied until they are durable here.
 *
 * `savedIndex` advances by tracking write batches in order, not by index alone. After a truncation and a new
 * append, the same (index, term) can be on its way to the disk twice, with a different entry in between, and
 * only the last write counts.
 */
import { invariant } from '../util/assert.js';
import { EntryCache, entryBytes } from './entry-cache.js';
import type { Entry, Index, SnapshotMetadata, Term } from './message.js';
import type { RecoveredLog } from './ready.js';
import { TermRuns } from './term-runs.js';

interface InProgressBatch {
  readonly first: Index;
  readonly last: Index;
  readonly lastTerm: Term;
  readonly sequence: number;
}

/**
 * A member caches this many applied entries even if it knows of no one who lacks them, so that as a new leader
 * it can serve a slightly slower follower from memory. More would survive into the garbage collector's old generation.
 */
const RECENT_ENTRIES = 16;

export class RaftLog {
  /** Index of the last entry discarded by log compaction. The retained log starts right after it. */
  compactedIndex: Index;
  compactedTerm: Term;
  lastIndex: Index;
  commitIndex: Index;
  appliedIndex: Index;
  /** The last index known to be durable on this member. */
  savedIndex: Index;
  /** Size of the entries that are committed but not yet applied. It grows when the state machine is slow. */
  unappliedBytes = 0;
  /** Indexes of the configuration entries that have not been applied yet. */
  readonly pendingConfigurations: Index[] = [];

  /** Entries overwritten by a leader's conflicting entries since the last call to `takeTruncated`. */
  private truncated: Entry[] = [];
  /** The last index handed to the driver to be applied. */
  private deliveredIndex: Index;
  /** The last index handed to the driver to be saved. */
  private inProgressIndex: Index;
  /** Batches handed to the driver and not yet reported durable, oldest first. */
  private inProgress: InProgressBatch[] = [];
  private readonly cache: EntryCache;
  private readonly terms: TermRuns;

  constructor(
    start: RecoveredLog,
    appliedIndex: Index,
    commitHint: Index,
    private readonly cacheBytesMax: () => number,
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
    // A torn final batch may have persisted the commit hint but lost the entries that it covers, so the hint
    // is capped at `lastIndex` below. This member never acknowledged those entries.
    this.commitIndex = appliedIndex;
    // A leader proposes a configuration change only after the previous one is applied. A log with two
    // configuration entries therefore proves that the first is committed, regardless of the hint. Election
    // safety depends on this; see `raft/membership.ts`.
    const provenCommit = this.pendingConfigurations.at(-2) ?? 0;
    this.commitTo(Math.min(Math.max(commitHint, appliedIndex, provenCommit), lastIndex));
  }

  get lastTerm(): Term {
    return this.term(this.lastIndex)!;
  }

  get cachedBytes(): number {
    return this.cache.bytes;
  }

  /** The first index held in memory. Older retained entries must be loaded from disk. */
  get firstCachedIndex(): Index {
    return this.cache.first;
  }

  /**
   * Returns the term of the entry at `index`, or undefined if `index` is outside `[compactedIndex,
   * lastIndex]`.
   */
  term(index: Index): Term | undefined {
    if (index > this.lastIndex || index < this.compactedIndex) return undefined;
    if (index === this.compactedIndex) return this.compactedTerm;
    return this.cache.get(index)?.term ?? this.terms.at(index);
  }

  matches(index: Index, term: Term): boolean {
    return this.term(index) === term;
  }

  /**
   * Returns true if a log that has an entry of `term` at `index` must lack some of the entries committed
   * here. Relies on terms never decreasing along a log.
   */
  contradictsCommitted(index: Index, term: Term): boolean {
    if (index > this.commitIndex) return term < this.term(this.commitIndex)!;
    return index < this.compactedIndex ? term > this.compactedTerm : term !== this.term(index);
  }

  /**
   * Returns true if a log that ends at the given index and term is at least as up to date as this one (Raft
   * paper, section 5.4.1). The last terms are compared first, then the lengths.
   */
  isUpToDate(lastIndex: Index, lastTerm: Term): boolean {
    const localTerm = this.lastTerm;
    return lastTerm > localTerm || (lastTerm === localTerm && lastIndex >= this.lastIndex);
  }

  /** Appends one entry at the end of the log. */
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
   * Appends a leader's entries, which must follow a matching entry. Truncates only at an actual conflict, so
   * that a delayed, shorter append never removes matching entries that follow it.
   */
  merge(entries: readonly Entry[]): void {
    let position = 0;
    while (position < entries.length && this.containsEntry(entries[position]!)) position++;
    if (position === entries.length) return;
    const from = entries[position]!.index;
    if (from <= this.lastIndex) this.truncateFrom(from);
    for (; position < entries.length; position++) this.append(entries[position]!);
  }

  /**
   * Asserts that at most one configuration entry is uncommitted. A leader proposes a configuration change
   * only after the previous one is applied, and the commit index in its appends reflects that.
   */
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
   * Returns the last index at or below `index` whose term is at most `term`. This is the best guess for where
   * two diverging logs still match. Compacted entries are committed, so they always match.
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

  /**
   * Returns the entries that have not been handed to the driver for saving yet, and marks them as in
   * progress. `sequence` identifies the `Ready` that carries them.
   */
  takeUnsaved(sequence: number): Entry[] {
    if (this.inProgressIndex === this.lastIndex) return [];
    const first = this.inProgressIndex + 1;
    const last = this.lastIndex;
    this.inProgress.push({ first, last, lastTerm: this.lastTerm, sequence });
    this.inProgressIndex = last;
    return this.cache.range(first, last);
  }

  /**
   * Marks all batches up to the one that ends at (`lastIndex`, `lastTerm`) as durable. Returns the sequence
   * number of that batch's `Ready`, or undefined if no such batch is in progress.
   */
  saved(lastIndex: Index, lastTerm: Term): number | undefined {
    const position = this.inProgress.findIndex(
      (batch) => batch.last === lastIndex && batch.lastTerm === lastTerm,
    );
    if (position < 0) return undefined;
    const { sequence } = this.inProgress[position]!;
    this.inProgress.splice(0, position + 1);
    // Entries that have since been truncated, or that a later batch overwrites, do not count as durable.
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

  /**
   * Returns the next entries that are both committed and durable on this member. Each entry is returned only
   * once.
   */
  takeCommitted(): Entry[] {
    const to = Math.min(this.commitIndex, this.savedIndex);
    if (to <= this.deliveredIndex) return [];
    const entries = this.cache.range(this.deliveredIndex + 1, to);
    this.deliveredIndex = to;
    return entries;
  }

  /** Returns the entries truncated since the last call. They were never committed. */
  takeTruncated(): readonly Entry[] {
    const { truncated } = this;
    if (truncated.length > 0) this.truncated = [];
    return truncated;
  }

  /** Returns the uncommitted entries starting at `from`. They are always in memory. */
  uncommitted(from = this.commitIndex + 1): readonly Entry[] {
    return from > this.lastIndex ? [] : this.cache.range(from, this.lastIndex);
  }

  /** Returns the entry at `index` if it is cached. Unapplied entries always are. */
  entry(index: Index): Entry | undefined {
    return this.cache.get(index);
  }

  /**
   * Returns cached entries starting at `from`, up to about `bytesMax`. `from` must be at least
   * `firstCachedIndex`.
   */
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

  /**
   * Restarts the log at an installed snapshot. If the log contains the snapshot's last entry, the entries
   * after it are kept. Otherwise the entire log is discarded.
   */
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
    // The snapshot covers every entry up to `index`, so none of those entries needs to be saved anymore.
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

  /** Evicts applied entries. They are cached only for the sake of other members. */
  trimCache(bytesMax = this.cacheBytesMax()): void {
    const evictableIndex = Math.min(this.appliedIndex, this.savedIndex);
    while (this.cache.bytes > bytesMax && this.cache.first <= evictableIndex) this.cache.dropFirst();
  }

  /** Evicts the applied entries up to `index`, except for the most recent ones. */
  evictUpTo(index: Index): void {
    const evictableIndex = Math.min(index, this.appliedIndex - RECENT_ENTRIES, this.savedIndex);
    while (this.cache.first <= evictableIndex) this.cache.dropFirst();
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
