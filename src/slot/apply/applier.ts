/**
 * The apply loop: applies a replica's log entries to its state, in order and once each. Applying an entry may
 * pause for loads from the storage engine, or to yield the event loop.
 *
 * Log entries are stored in the *binlog*, the write-ahead log that all replicas on the node share. An *async
 * group* is a Raft group whose leader applies and acknowledges an entry before a quorum has it. If a new
 * leader overwrites such an entry, the state is rolled back to the last checkpoint.
 *
 * An entry is *settled* once it is both applied and committed. Entries come from three sources:
 * - Raft delivers committed entries.
 * - The leader of an async group applies its own entries *early*, as soon as they are in its binlog file.
 *   They settle when Raft delivers them as committed.
 * - After a rollback to a checkpoint (`slot/checkpoint/rollback.ts`), the committed entries after the
 *   checkpoint are read from the binlog again.
 *
 * Invariants:
 * - `index` advances by one at a time, unless a snapshot or a rollback replaces the entire state.
 * - Only committed entries are settled, in order and once each.
 * - An entry that was started is finished, or else the state is discarded.
 *
 * `slot/slot.ts` decides when to apply (a follower acknowledges first), handles the consequences of each
 * entry, and checks whether entries that were applied early are still in the log.
 */

import { FEATURE_LEVEL } from '../../cluster/features.js';
import type { Binlog, BinlogEntry } from '../../storage/binlog/binlog.js';
import { invariant } from '../../util/assert.js';
import { Queue } from '../../util/queue.js';
import { decodeEntry } from '../model/log-entry.js';
import type { LoopControl } from '../model/long-running-commands.js';
import type { StateMachine } from '../model/state-machine.js';
import type { Loader } from '../state/pool/loader.js';
import type { SlotState } from '../state/slot-state.js';
import { EntryExecution, type ExecutionHooks } from './entry-execution.js';
import { LookAhead } from './look-ahead.js';
import { TermHistory } from './term-history.js';

/** The members of `Slot` that the applier uses. */
export interface ApplierDeps<R> extends LoopControl {
  readonly replicaId: number;
  readonly leaderNodeId: number;
  readonly clock: { ageOf(stampMs: number, hasLeader: boolean): number };
  readonly disks: {
    readonly binlog: Pick<Binlog, 'read'>;
    /**
     * `isUncommittedFull` is true when the uncommitted changes, which cannot be checkpointed yet, have
     * reached their limit.
     */
    readonly checkpointer: { readonly isUncommittedFull: boolean };
  };
  readonly unreadable: {
    readonly maySkipWrites: boolean;
    readonly has: (name: string) => boolean;
    onReadFailed(error: unknown): void;
    onApplyFailed(corruption: Error, retry: () => void): void;
  };
  readonly serving: ApplyListener<R>;
  /** Returns true if no new entry may be started. */
  mustWaitToApply(): boolean;
  /**
   * Called before the applier works on an entry. If it returns false, the slot is rescheduled for a later
   * event loop iteration.
   */
  mayApply(): boolean;
  /** Called when the entry has been applied. `execution` is set for command entries. */
  onEntryApplied(entry: BinlogEntry, execution: EntryExecution<R> | undefined): void;
  /** Called when the entry is both committed and applied. */
  onEntrySettled(entry: BinlogEntry): void;
  wake(): void;
  /** Resumes in the next event loop iteration, after the other slots. */
  wakeLast(): void;
  fatal(error: unknown): void;
}

/** The client-facing callbacks for an entry that is being applied (`slot/serving.ts`). */
export interface ApplyListener<R> {
  /**
   * Returns the hooks to run with the entry's commands on this replica. `isCommitted` is false if the entry
   * is applied early.
   */
  hooksFor(entry: BinlogEntry, isCommitted: boolean): ExecutionHooks<R> | undefined;
  /** Returns true if keyspace events must be generated for the entry. */
  keyspaceEventsEnabled(entry: BinlogEntry): boolean;
  /** Called when part of an entry has been applied. */
  onPartialApply(): void;
}

/** Bytes of log to read at a time while catching up after a rollback. */
const REPLAY_BYTES = 1 << 20;

/** The index and term of a log entry. */
export interface LogPosition {
  readonly index: number;
  readonly term: number;
}

export interface ApplyProgress extends LogPosition {
  readonly runningIndex?: number | undefined;
}

export class Applier<R> {
  /** Index of the last fully applied entry. The state may also contain part of the next entry. */
  index: number;
  term: number;
  /**
   * Index of the last entry that has been both applied and committed. It exceeds `index` while the state
   * catches up after a rollback.
   */
  settledIndex: number;
  settledTerm: number;
  /** This process has applied every entry after this position, and has seen the replies to their commands. */
  startPosition: LogPosition;
  readonly terms: TermHistory;
  /** Committed entries from Raft, all of which come after `settledIndex`. */
  private readonly committed = new Queue<BinlogEntry>();
  /** This leader's own entries that are in the binlog file and may be applied early. */
  private written = new Queue<BinlogEntry>();
  /** Entries up to `settledIndex` that were read from the binlog to be reapplied. */
  private replayed = new Queue<BinlogEntry>();
  private current: { readonly entry: BinlogEntry; readonly execution: EntryExecution<R> } | undefined;
  /** True while a load from the engine or the binlog is in progress. */
  private loading = false;
  private readonly lookAhead: LookAhead<R>;

  constructor(
    applied: LogPosition,
    private readonly state: SlotState,
    private readonly stateMachine: StateMachine<R>,
    private readonly loader: Loader,
    private readonly deps: ApplierDeps<R>,
  ) {
    this.index = applied.index;
    this.term = applied.term;
    this.settledIndex = applied.index;
    this.settledTerm = applied.term;
    this.startPosition = applied;
    this.lookAhead = new LookAhead(state, stateMachine, loader);
    this.terms = new TermHistory(applied.index, applied.term);
  }

  /** True while an entry is partially applied. */
  get isMidEntry(): boolean {
    return this.current !== undefined;
  }

  /** The index of the partially applied entry, unless corrupt data keeps it from completing. */
  get runningIndex(): number | undefined {
    return this.current?.execution.isRetrying ? undefined : this.current?.entry.index;
  }

  /** True while the state contains changes from entries that may still be truncated from the log. */
  get hasUncommitted(): boolean {
    return this.index > this.settledIndex;
  }

  get isCatchingUp(): boolean {
    return this.index < this.settledIndex;
  }

  /** True if every known entry is applied and settled. */
  get isIdle(): boolean {
    const hasMore = this.isMidEntry || this.committed.length > 0 || this.written.length > 0;
    return !hasMore && this.index === this.settledIndex;
  }

  /** The latest entry that is fully or partially applied. */
  get latestStarted(): LogPosition {
    return this.current?.entry ?? this;
  }

  addCommitted(entries: readonly BinlogEntry[]): void {
    for (const entry of entries) this.committed.push(entry);
  }

  /** Queues entries of an async group, which may be applied before they are committed. */
  addWritten(entries: readonly BinlogEntry[]): void {
    const isOutOfOrder = (this.written.last?.index ?? 0) > entries[0]!.index;
    // An entry may already have been committed and applied before this call.
    for (const entry of entries) if (entry.index > this.index) this.written.push(entry);
    // Batches may complete out of order. Without sorting, the queue would be stuck until its entries are
    // committed.
    if (isOutOfOrder) this.written = new Queue([...this.written].sort((a, b) => a.index - b.index));
  }

  /** Stops applying entries early. Called when the replica loses leadership. */
  clearWritten(): void {
    this.written.clear();
  }

  applyAvailable(): void {
    // Reads run only between entries. If every entry has to wait for a load, they would otherwise starve.
    const wasInterrupted = this.isMidEntry;
    for (let isFirst = true; !this.loading; isFirst = false) {
      this.settle();
      const entry = this.current?.entry ?? this.nextEntry();
      if (entry === undefined || (isFirst && !this.deps.mayApply())) return;
      if (entry.kind === 'command' && !this.runCommands(entry)) return;
      const execution = this.current?.execution;
      this.finishEntry(entry);
      if (!this.isIdle && (wasInterrupted || execution?.endsIteration || this.deps.shouldYield()))
        return this.deps.wakeLast();
    }
  }

  /** Called when a snapshot that ends with this committed entry has replaced the state. */
  resetToSnapshot({ index, term }: LogPosition): void {
    this.resetTo({ index, term });
    this.committed.clear();
    this.written.clear();
    this.settledIndex = index;
    this.settledTerm = term;
    this.terms.onCommitted(index, term);
  }

  /**
   * Called when an older state has replaced the current one. The settled entries after `position` will be
   * applied again.
   */
  rollBackTo(position: LogPosition): void {
    this.resetTo(position);
  }

  /**
   * Aborts the entry that is being applied. Its partial changes do not matter, because the state is about to
   * be replaced.
   */
  abortExecution(): void {
    this.lookAhead.release();
    if (this.current !== undefined) this.loader.release(this.current.execution);
    this.current = undefined;
  }

  private resetTo({ index, term }: LogPosition): void {
    this.abortExecution();
    this.replayed.clear();
    this.startPosition = { index, term };
    this.index = index;
    this.term = term;
  }

  /** Settles the applied entries that are now committed. */
  private settle(): void {
    while ((this.committed.first?.index ?? Number.POSITIVE_INFINITY) <= this.index) this.settleFirst();
  }

  private settleFirst(): void {
    const entry = this.committed.shift()!;
    const { settledIndex } = this;
    invariant(entry.index === settledIndex + 1, 'entry committed out of order', {
      settledIndex,
      got: entry.index,
    });
    this.settledIndex = entry.index;
    this.settledTerm = entry.term;
    this.terms.onCommitted(entry.index, entry.term);
    this.deps.onEntrySettled(entry);
  }

  private nextEntry(): BinlogEntry | undefined {
    if (this.isCatchingUp) return this.nextReplayed();
    const isIdle = this.committed.length === 0 && this.written.length === 0;
    return isIdle || this.deps.mustWaitToApply() ? undefined : (this.committed.first ?? this.nextWritten());
  }

  private nextWritten(): BinlogEntry | undefined {
    const entry = this.written.first;
    return entry?.index === this.index + 1 && !this.deps.disks.checkpointer.isUncommittedFull
      ? entry
      : undefined;
  }

  /**
   * Returns the next entry to reapply. The dirty data limits do not apply here: the same data was dirty
   * before the rollback, and no checkpoint can be written until the replay is done.
   */
  private nextReplayed(): BinlogEntry | undefined {
    const entry = this.replayed.first;
    if (entry !== undefined) return entry;
    this.loading = true;
    this.readSettled(this.index + 1).catch((error) => this.deps.fatal(error));
    return undefined;
  }

  private async readSettled(from: number): Promise<void> {
    const entries = await this.deps.disks.binlog.read(this.deps.replicaId, from, REPLAY_BYTES);
    this.loading = false;
    // The state may have been replaced again during the read.
    if (this.index + 1 === from && this.isCatchingUp) {
      invariant(entries[0]?.index === from, 'settled entry is missing from the log', { from });
      this.replayed = new Queue(entries.filter(({ index }) => index <= this.settledIndex));
    }
    this.deps.wake();
  }

  /**
   * Runs the entry's commands. Returns false if they must wait for a load or for the next event loop
   * iteration.
   */
  private runCommands(entry: BinlogEntry): boolean {
    this.current ??= { entry, execution: this.startExecution(entry) };
    const { execution } = this.current;
    if (execution.entry.featureLevel > FEATURE_LEVEL)
      return this.failOnUnknownFeatureLevel(entry.index, execution.entry.featureLevel);
    const { accesses } = this.state;
    if (accesses)
      accesses.entryAgeMs = this.deps.clock.ageOf(execution.entry.timeMs, this.deps.leaderNodeId !== 0);
    const needs = execution.resume(this.loader);
    if (accesses) accesses.entryAgeMs = 0;
    if (needs === undefined) return true;
    if (!execution.isRetrying) this.deps.serving.onPartialApply();
    const { unreadable } = this.deps;
    const corruption = execution.corruptionOf(needs);
    if (
      needs.length === 0 ||
      (corruption && unreadable.maySkipWrites && execution.trySkip(needs, unreadable.has))
    ) {
      this.deps.wakeLast();
      return false;
    }
    this.loading = true;
    if (corruption) {
      execution.forgetFailedLoads();
      unreadable.onApplyFailed(corruption, this.onLoaded);
      return false;
    }
    void this.loader.load(needs, execution.progress, execution).then((failure) => {
      // The entry may get by without the data, for example if only a read needed it.
      if (failure) {
        execution.onLoadFailed(needs, failure);
        unreadable.onReadFailed(failure);
      }
      this.onLoaded();
    });
    if (needs[0]!.kind === 'record')
      this.lookAhead.start(entry.index, this.isCatchingUp ? this.replayed : this.committed);
    return false;
  }

  private readonly onLoaded = (): void => {
    this.loading = false;
    this.deps.wake();
  };

  /**
   * Stops applying entries, because the entry's feature level (the version of the command behavior that it
   * requires) is newer than this build. Diverging from the other replicas would be worse than stopping.
   */
  private failOnUnknownFeatureLevel(index: number, level: number): false {
    // This flag is never cleared, so nothing more is applied.
    this.loading = true;
    const detail = `log entry ${index} requires feature level ${level}, but this build supports only up to ${FEATURE_LEVEL}`;
    this.deps.fatal(
      new Error(`${detail}; restart this node with the newer version that the cluster is running`),
    );
    return false;
  }

  private startExecution(entry: BinlogEntry): EntryExecution<R> {
    const { deps, state, stateMachine } = this;
    const isCommitted = entry.index <= this.settledIndex || this.committed.length > 0;
    const hooks = deps.serving.hooksFor(entry, isCommitted);
    return new EntryExecution(
      state,
      stateMachine,
      hooks?.proposed ?? decodeEntry(entry.data),
      entry.index,
      deps,
      hooks,
      deps.serving.keyspaceEventsEnabled(entry),
    );
  }

  private finishEntry(entry: BinlogEntry): void {
    const { index, term } = entry;
    invariant(index === this.index + 1, 'entry applied out of order', { at: this.index, got: index });
    const execution = this.current?.execution;
    if (execution !== undefined) this.loader.release(execution);
    this.lookAhead.onApplied(index);
    this.current = undefined;
    // Writes that were waiting for an entry of the leader's own term can now be proposed.
    if (term !== this.term) this.deps.wake();
    this.index = index;
    this.term = term;
    if (this.replayed.first === entry) this.replayed.shift();
    // `written` may contain this entry even if it came from another queue.
    while ((this.written.first?.index ?? Number.POSITIVE_INFINITY) <= index) this.written.shift();
    this.settle();
    this.deps.onEntryApplied(entry, execution);
  }
}
