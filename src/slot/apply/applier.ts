/**
 * Applies a replica's log to its state: one entry after the other, each once, in a run that may stop for loads from the engine, and
 * for other work of the event loop.
 *
 * Entries have three sources. Raft hands out committed ones. The leader of an async group applies its own entries *early*, as soon as they
 * are in its binlog file; they are *settled* when Raft hands them out as well. And after a rollback to a checkpoint (async/early-apply.ts),
 * the committed entries after that checkpoint are read from the binlog again.
 *
 * Invariants: `index` grows by one, unless a snapshot or a rollback replaces the whole state; only committed entries are settled, in order and
 * once each; an entry that was begun is finished, or the state is dropped.
 * Left to slot.ts: when to apply (a follower acknowledges first), what follows from an entry, and whether what was applied early is still in the log.
 */

import { FEATURE_LEVEL } from '../../cluster/features.js';
import type { Binlog, BinlogEntry } from '../../storage/binlog/binlog.js';
import { invariant } from '../../util/assert.js';
import { Queue } from '../../util/queue.js';
import type { LoopControl } from '../model/long-running-commands.js';
import type { StateMachine } from '../model/state-machine.js';
import type { Loader } from '../state/pool/loader.js';
import type { SlotState } from '../state/slot-state.js';
import { EntryExecution, type ExecutionHooks } from './entry-execution.js';

/** The slot (slot.ts) as its applier sees it. */
export interface ApplierDeps<R> extends LoopControl {
  readonly replicaId: number;
  readonly disks: {
    readonly binlog: Pick<Binlog, 'read'>;
    /** `isUncommittedFull`: uncommitted changes, which no checkpoint may write yet, have reached their limit. */
    readonly checkpointer: { readonly isUncommittedFull: boolean };
  };
  readonly serving: ApplyListener<R>;
  /** True when no further entry may be begun. */
  mustWaitToApply(): boolean;
  /** Called before the applier works on an entry. False: not in this turn of the event loop; a later turn is arranged. */
  mayApply(): boolean;
  /** Called when the entry is applied. `run` is set for commands. */
  onEntryApplied(entry: BinlogEntry, execution: EntryExecution<R> | undefined): void;
  /** Called when the entry is both committed and applied. */
  onEntrySettled(entry: BinlogEntry): void;
  wake(): void;
  /** Continues in the next turn, after the other slots. */
  wakeLast(): void;
  fatal(error: unknown): void;
}

/** The clients' side of an entry that is being applied (serving.ts). */
export interface ApplyListener<R> {
  /** What to do around the entry's commands on this replica. `isCommitted` is false when the entry is applied early. */
  hooksFor(entry: BinlogEntry, isCommitted: boolean): ExecutionHooks<R> | undefined;
  /** Whether any client listens to events of the keys that the entry changes. */
  keyspaceEventsEnabled(entry: BinlogEntry): boolean;
  /** Called when a part of an entry is applied. */
  onPartialApply(): void;
}

/** Bytes of the log that are read at a time when a rolled back state catches up. */
const REPLAY_BYTES = 1 << 20;

/** A place in the log. */
export interface LogPosition {
  readonly index: number;
  readonly term: number;
}

export class Applier<R> {
  /** The state is the one after this entry, and may have a part of the next. */
  index: number;
  term: number;
  /** Applied entries up to here are committed. Larger than `index` while the state catches up from a checkpoint. */
  settledIndex: number;
  settledTerm: number;
  /** Committed entries from Raft, all after settledIndex. */
  private readonly committed = new Queue<BinlogEntry>();
  /** This leader's own entries that are in the binlog file, and may be applied early. */
  private written = new Queue<BinlogEntry>();
  /** Entries read from the binlog, up to settledIndex. */
  private replayed = new Queue<BinlogEntry>();
  private current: { readonly entry: BinlogEntry; readonly execution: EntryExecution<R> } | undefined;
  /** A load from engine or binlog is under way. */
  private loading = false;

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
  }

  /** True while an entry is partly applied. */
  get isMidEntry(): boolean {
    return this.current !== undefined;
  }

  /** True while the state has changes that may still be cut from the log. */
  get hasUncommitted(): boolean {
    return this.index > this.settledIndex;
  }

  get isCatchingUp(): boolean {
    return this.index < this.settledIndex;
  }

  /** True when every known entry is applied and settled. */
  get isIdle(): boolean {
    const hasMore = this.isMidEntry || this.committed.length > 0 || this.written.length > 0;
    return !hasMore && this.index === this.settledIndex;
  }

  /** The newest entry of which the state has any part. */
  get latestStarted(): LogPosition {
    return this.current?.entry ?? this;
  }

  addCommitted(entries: readonly BinlogEntry[]): void {
    for (const entry of entries) this.committed.push(entry);
  }

  /** Entries of an async group, which may be applied before they are committed. */
  addWritten(entries: readonly BinlogEntry[]): void {
    const isOutOfOrder = (this.written.last?.index ?? 0) > entries[0]!.index;
    // A committed entry may have been applied before this call.
    for (const entry of entries) if (entry.index > this.index) this.written.push(entry);
    // Batches may be reported out of order. Without sorting, the queue would be stuck until its entries are committed.
    if (isOutOfOrder) this.written = new Queue([...this.written].sort((a, b) => a.index - b.index));
  }

  /** Called when the replica leads no more: nothing new is applied early. */
  clearWritten(): void {
    this.written.clear();
  }

  applyAvailable(): void {
    for (let isFirst = true; !this.loading; isFirst = false) {
      this.settle();
      const entry = this.current?.entry ?? this.nextEntry();
      if (entry === undefined || (isFirst && !this.deps.mayApply())) return;
      if (entry.kind === 'command' && !this.runCommands(entry)) return;
      this.finishEntry(entry);
      if (!this.isIdle && this.deps.shouldYield()) return this.deps.wakeLast();
    }
  }

  /** The state was replaced by the state after this entry, which is committed. */
  resetToSnapshot({ index, term }: LogPosition): void {
    this.resetTo({ index, term });
    this.committed.clear();
    this.written.clear();
    this.settledIndex = index;
    this.settledTerm = term;
  }

  /** The state was replaced by an older one: settled entries after `place` are applied again. */
  rollBackTo(position: LogPosition): void {
    this.resetTo(position);
  }

  /** Drops the present run. Its changes don't matter, as the state will be replaced. */
  abortExecution(): void {
    if (this.current !== undefined) this.loader.release(this.current.execution);
    this.current = undefined;
  }

  private resetTo({ index, term }: LogPosition): void {
    this.abortExecution();
    this.replayed.clear();
    this.index = index;
    this.term = term;
  }

  /** Settles entries that were applied early and are committed now. */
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

  /** Next entry to apply again. Bounds on dirty data don't hold it up: the data was dirty before, and no checkpoint can be written until it is done. */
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
    // The state may have been replaced again meanwhile.
    if (this.index + 1 === from && this.isCatchingUp) {
      invariant(entries[0]?.index === from, 'settled entry is missing from the log', { from });
      this.replayed = new Queue(entries.filter(({ index }) => index <= this.settledIndex));
    }
    this.deps.wake();
  }

  /** Runs the entry's commands. False when they must wait for a load or for the next turn. */
  private runCommands(entry: BinlogEntry): boolean {
    this.current ??= { entry, execution: this.startExecution(entry) };
    const { execution } = this.current;
    if (execution.entry.featureLevel > FEATURE_LEVEL)
      return this.failOnUnknownFeatureLevel(entry.index, execution.entry.featureLevel);
    const needs = execution.resume();
    if (needs === undefined) return true;
    this.deps.serving.onPartialApply();
    if (needs.length === 0) {
      this.deps.wakeLast();
      return false;
    }
    this.loading = true;
    void this.loader.load(needs, execution.progress, execution).then(() => {
      this.loading = false;
      this.deps.wake();
    });
    return false;
  }

  /** Stops applying: a result that differs from the other replicas' would be worse than none. */
  private failOnUnknownFeatureLevel(index: number, level: number): false {
    // From now on nothing is applied.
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
      entry.data,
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
    this.current = undefined;
    // Writes that waited for an entry of the leader's own term may now be stamped.
    if (term !== this.term) this.deps.wake();
    this.index = index;
    this.term = term;
    if (this.replayed.first === entry) this.replayed.shift();
    // `written` may hold this entry even if it was taken from another queue.
    while ((this.written.first?.index ?? Number.POSITIVE_INFINITY) <= index) this.written.shift();
    this.settle();
    this.deps.onEntryApplied(entry, execution);
  }
}
