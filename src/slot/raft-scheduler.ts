/**
 * The Raft scheduler (Ready loop): drives all replicas on this node. Each *pass* handles the pending Raft
 * work of every woken slot and writes the resulting records to the binlog in one batch (group commit). One
 * event loop iteration may contain several passes. `Slot.handleReady` (`slot/slot.ts`) defines what a slot
 * does in a pass.
 *
 * A `Slot` is this node's replica of one shard. The binlog is the write-ahead log that all of them share, so
 * one sync covers many Raft groups.
 *
 * Records are persisted before messages are sent: a vote, an ack or any other message that depends on a
 * record is sent only once that record's batch is durable.
 *
 * New entries are proposed only when no batch is in flight or a batch has just completed. The writes that
 * arrive while the disk is busy thus share entries. All other records (votes, acks, entries on
 * followers) go to the binlog immediately and share its next batch.
 *
 * A batch that needs no immediate sync counts as in flight only until it is written. It is synced after a
 * short delay, or with the next batch that needs a sync. Disk completions and peer messages are handled
 * immediately, because waiting for the next event loop iteration would cost more than the work itself. Only a sole
 * replica waits for the rest of the input, because it proposes before it applies (`runtime/loop-stages.ts`).
 *
 * Only slots with pending timers are checked on every tick. Quiesced slots, of which there may be a thousand,
 * are ticked when their next key is about to expire.
 */

import { type Env, LOOP_BUDGET_MS, type Timer } from '../runtime/env.js';
import { STAGE } from '../runtime/loop-stages.js';
import type { Binlog } from '../storage/binlog/binlog.js';
import { invariant } from '../util/assert.js';
import { SaveBatch } from './async/save-batch.js';
import type { Slot } from './slot.js';
import type { SlotScheduler } from './slot-deps.js';

/** Interval between ticks of quiesced slots. */
const QUIESCED_TICK_MS = 250;
/** A clock step wakes no slot, so all slots are ticked occasionally, at a cost that is independent of their number. */
const IDLE_TICK_MS_MIN = 1000;
const IDLE_TICK_MS_PER_SLOT = 20;

/**
 * A tick that is this late means that the event loop was blocked, and that messages sent by peers in the
 * meantime have not been read yet.
 */
const STALL_THRESHOLD_MS = 100;
/**
 * Grace period after an event loop stall for reading those messages. Peer timeouts are suspended during this
 * period.
 */
const STALL_GRACE_MS = 200;

/**
 * Delay of a deferred sync. Async tables guarantee a sync within one second, and the sync itself takes time.
 */
const DEFERRED_SYNC_MS = 500;

export class RaftScheduler<R> implements SlotScheduler<Slot<R>> {
  private readonly slots = new Set<Slot<R>>();
  /** Slots that have work for the next pass. */
  private woken = new Set<Slot<R>>();
  /** Slots that may have pending timers. They are checked on every tick. */
  private readonly awake = new Set<Slot<R>>();
  private nextQuiescedTickMs = 0;
  private nextIdleTickMs = 0;
  /** Called when a slot quiesces. */
  onQuiesce: (slot: Slot<R>) => void = () => {};
  /** Slots that got no time to apply entries in this event loop iteration. They run first in the next one. */
  private runFirst: Slot<R>[] = [];
  /** The time at which the first slot started applying entries in this event loop iteration. */
  private applyStartedAtMs: number | undefined;
  /** Slots that used up their time slice and have more work. They run last in the next iteration. */
  private runLast: Slot<R>[] = [];
  /** Slots that have something to propose. They all run in the next pass in which entries may be proposed. */
  private waitingToPropose = new Set<Slot<R>>();
  private scheduled = false;
  private batchesInFlight = 0;
  private batchEnded = false;
  /** Resolves when everything handed to the binlog so far is durable. */
  private allDurable: Promise<void> = Promise.resolve();
  private timer: Timer | undefined;
  /** Set while the binlog has data that is written but not synced. */
  private syncTimer: Timer | undefined;
  private closed = false;
  /** True inside `collectWakes`, which a pass follows, so a slot that wakes does not need to schedule one. */
  private isCoalescing = false;
  /**
   * True in a pass that starts the next batch before the last one is applied, so that the disk and the CPU work at the same
   * time. A group with followers does that anyway, because its batch ends before it is committed.
   */
  private isProposingFirst = false;

  constructor(
    private readonly env: Env,
    private readonly binlog: Binlog,
    private readonly tickMs: number,
    private readonly fatal: (error: unknown) => void,
    /**
     * Called when the messages of a pass may be sent. The node then flushes its outbox
     * (`node/peers/outbox.ts`).
     */
    private readonly flushMessages: () => void,
  ) {}

  start(): void {
    const delayMs = this.awake.size > 0 ? this.tickMs : QUIESCED_TICK_MS;
    const dueMs = this.env.monotonicMs() + delayMs;
    this.timer = this.env.after(delayMs, () => {
      this.timer = undefined;
      const nowMs = this.env.monotonicMs();
      if (nowMs - dueMs >= STALL_THRESHOLD_MS) this.onLoopStall(nowMs);
      this.tick(nowMs);
      if (!this.closed) this.start();
    });
  }

  get awakeSlots(): Iterable<Slot<R>> {
    return this.awake;
  }

  add(slot: Slot<R>): void {
    this.slots.add(slot);
    this.wake(slot);
  }

  remove(slot: Slot<R>): void {
    this.slots.delete(slot);
    this.woken.delete(slot);
    this.awake.delete(slot);
    this.waitingToPropose.delete(slot);
  }

  wake(slot: Slot<R>): void {
    if (this.closed || !this.slots.has(slot)) return;
    this.woken.add(slot);
    this.markAwake(slot);
    if (!this.isCoalescing) this.schedulePass();
  }

  /** Resumes the slot in the next event loop iteration, after all other slots that are woken by then. */
  wakeLast(slot: Slot<R>): void {
    this.runLast.push(slot);
    this.schedulePass();
  }

  /**
   * Returns true if a slot may start applying entries in this event loop iteration. The first slot always
   * may, and others may until the iteration's time budget is used up. Without this limit, one command with
   * keys in every slot would block the node until all of its parts were applied.
   */
  mayApply(slot: Slot<R>): boolean {
    const nowMs = this.env.loopIterationMs();
    this.applyStartedAtMs ??= nowMs;
    if (!this.isProposingFirst && nowMs - this.applyStartedAtMs < LOOP_BUDGET_MS) return true;
    this.runFirst.push(slot);
    this.schedulePass();
    return false;
  }

  /** Wakes a slot whose only work is a proposal. Passes in which it could not propose leave it out. */
  wakeToPropose(slot: Slot<R>): void {
    if (this.closed || !this.slots.has(slot)) return;
    this.waitingToPropose.add(slot);
    this.markAwake(slot);
    if (!this.isCoalescing) this.scheduleProposals();
  }

  /**
   * Calls `run`, and then immediately handles all the slots that it woke (for example, through the frames of
   * one peer message) in a single pass. Their proposals follow in a later pass.
   */
  coalesce(run: () => void): void {
    this.collectWakes(run);
    this.runWoken();
  }

  close(): void {
    this.closed = true;
    this.timer?.cancel();
    this.syncTimer?.cancel();
    this.woken.clear();
    this.runFirst = [];
    this.runLast = [];
  }

  private collectWakes(run: () => void): void {
    this.isCoalescing = true;
    try {
      run();
    } finally {
      this.isCoalescing = false;
    }
  }

  private runWoken(): void {
    if (this.woken.size > 0) this.runPass(false);
    this.scheduleProposals();
  }

  private onLoopStall(nowMs: number): void {
    for (const slot of this.awake) slot.suspendPeerTimeouts(nowMs + STALL_GRACE_MS);
  }

  private tick(nowMs: number): void {
    for (const slot of this.awake) {
      if (nowMs < slot.tickDueMs && slot.tickDueMs !== Number.POSITIVE_INFINITY) continue;
      slot.tick(nowMs);
      if (!slot.isQuiesced || this.woken.has(slot) || this.waitingToPropose.has(slot)) continue;
      this.awake.delete(slot);
      this.onQuiesce(slot);
    }
    if (nowMs >= this.nextQuiescedTickMs) this.tickQuiesced(nowMs);
  }

  private tickQuiesced(nowMs: number): void {
    this.nextQuiescedTickMs = nowMs + QUIESCED_TICK_MS;
    const tickAll = nowMs >= this.nextIdleTickMs;
    if (tickAll)
      this.nextIdleTickMs = nowMs + Math.max(IDLE_TICK_MS_MIN, this.slots.size * IDLE_TICK_MS_PER_SLOT);
    for (const slot of this.slots)
      if ((tickAll || nowMs >= slot.tickDueMs) && !this.awake.has(slot)) slot.tick(nowMs);
  }

  /** Includes the slot in every tick. */
  private markAwake(slot: Slot<R>): void {
    if (this.awake.size === 0 && this.timer !== undefined) {
      // The timer was set to the longer interval for quiesced slots.
      this.timer.cancel();
      this.awake.add(slot);
      this.start();
    } else {
      this.awake.add(slot);
    }
  }

  private schedulePass(): void {
    if (this.scheduled) return;
    this.scheduled = true;
    this.env.stages.defer(() => {
      this.scheduled = false;
      this.runPass(true);
    }, STAGE.raft);
  }

  /** Whether new entries may be proposed. */
  private get mayPropose(): boolean {
    return this.batchesInFlight === 0 || this.batchEnded;
  }

  /**
   * Schedules the waiting proposals. They are deferred because more writes for the same entries may arrive in
   * this event loop iteration.
   */
  private scheduleProposals(): void {
    if (this.waitingToPropose.size > 0 && !this.closed && this.mayPropose) this.schedulePass();
  }

  private wakeProposers(): void {
    if (this.waitingToPropose.size === 0) return;
    for (const slot of this.waitingToPropose) this.woken.add(slot);
    // Allocate a new set instead of calling `clear`, whose discarded hash table would keep its successor
    // alive (see `util/churn-map.ts`).
    this.waitingToPropose = new Set();
  }

  /**
   * Runs one pass over the woken slots. `isEndOfIteration` means that all input of this event loop iteration
   * has been read, so new entries may be proposed.
   *
   * Each slot adds its records and callbacks to one batch. The batch is then synced at once if any record
   * requires that, and is otherwise only written, with a deferred sync.
   */
  private runPass(isEndOfIteration: boolean): void {
    const shouldPropose = (isEndOfIteration || this.isProposingFirst) && this.mayPropose;
    if (shouldPropose) this.wakeProposers();
    if (isEndOfIteration) this.requeueDeferredSlots();
    if (this.closed || this.woken.size === 0) return;
    const slots = this.woken;
    this.woken = new Set();
    if (shouldPropose) this.batchEnded = false;
    const batch = new SaveBatch();
    for (const slot of slots) {
      if (shouldPropose) slot.proposeWaiting();
      else if (slot.wantsToPropose) this.waitingToPropose.add(slot);
      slot.handleReady(batch);
    }
    if (batch.needsSync) this.allDurable = this.save(batch);
    else {
      if (!batch.isEmpty) void this.write(batch);
      const { afterEarlier } = batch;
      if (this.batchesInFlight === 0) for (const callback of afterEarlier) callback();
      // Even if this pass wrote no records, a message may depend on a record that an earlier batch is still
      // writing.
      else if (afterEarlier.length > 0) this.allDurable = this.runAfter(this.allDurable, afterEarlier);
    }
    this.flushMessages();
  }

  /** Wakes the slots that the previous iteration left unfinished (`runFirst` and `runLast`). */
  private requeueDeferredSlots(): void {
    this.applyStartedAtMs = undefined;
    if (this.runFirst.length > 0) {
      const starved = this.runFirst.filter((slot) => this.slots.has(slot));
      this.woken = new Set([...starved, ...this.woken]);
      this.runFirst = [];
    }
    for (const slot of this.runLast) {
      // The slot may have been woken again in the meantime, but it must still run after the others.
      this.woken.delete(slot);
      if (this.slots.has(slot)) this.woken.add(slot);
    }
    this.runLast = [];
  }

  private async runAfter(earlier: Promise<void>, afterSave: readonly (() => void)[]): Promise<void> {
    await earlier;
    this.runSaveCallbacks(afterSave);
  }

  private async save(batch: SaveBatch): Promise<void> {
    this.batchesInFlight++;
    try {
      await this.binlog.append(batch.records);
    } catch (error) {
      return this.fail(error);
    }
    this.onBatchEnded([...batch.afterWrite, ...batch.afterEarlier, ...batch.afterSave]);
  }

  /** Writes a batch whose sync may be deferred. */
  private async write(batch: SaveBatch): Promise<void> {
    this.batchesInFlight++;
    const { written, durable } = this.binlog.appendUnsynced(batch.records);
    durable.then(
      () => this.runSaveCallbacks(batch.afterSave),
      (error) => this.fail(error),
    );
    try {
      await written;
    } catch (error) {
      return this.fail(error);
    }
    this.onBatchEnded(batch.afterWrite);
    this.scheduleSync();
  }

  private scheduleSync(): void {
    if (this.closed) return;
    this.syncTimer ??= this.env.after(DEFERRED_SYNC_MS, () => {
      this.syncTimer = undefined;
      this.binlog.sync().catch((error) => this.fail(error));
    });
  }

  /**
   * Stops the scheduler. The messages that wait for a failed batch must not be sent, because the records they
   * depend on may be missing.
   */
  private fail(error: unknown): void {
    if (this.closed) return;
    this.close();
    this.fatal(error);
  }

  /**
   * Runs the callbacks that were waiting for a batch to become durable. Most of them call `Slot.afterSave`.
   */
  private runSaveCallbacks(afterSave: readonly (() => void)[]): void {
    if (this.closed) return;
    for (const callback of afterSave) callback();
    this.flushMessages();
  }

  /** Called when a batch is no longer in flight, which allows the next entries to be proposed. */
  private onBatchEnded(callbacks: readonly (() => void)[]): void {
    invariant(this.batchesInFlight > 0, 'a binlog batch completed although none was in flight');
    this.batchesInFlight--;
    if (this.closed) return;
    this.batchEnded = true;
    this.collectWakes(() => {
      for (const callback of callbacks) callback();
      // Send the messages that waited for this batch before any new ones.
      this.flushMessages();
    });
    if (!this.somePendingSlot((slot) => slot.isSoleReplica)) return this.runWoken();
    this.env.stages.defer(this.proposeFirst, STAGE.proposals);
    this.schedulePass();
  }

  private readonly proposeFirst = (): void => {
    if (!this.somePendingSlot((slot) => slot.wantsToPropose)) return;
    this.isProposingFirst = true;
    this.runPass(false);
    this.isProposingFirst = false;
  };

  private somePendingSlot(test: (slot: Slot<R>) => boolean): boolean {
    for (const slot of this.woken) if (test(slot)) return true;
    for (const slot of this.waitingToPropose) if (test(slot)) return true;
    return false;
  }
}
