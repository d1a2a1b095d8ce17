/**
 * Drives all slots of a node: one turn takes what every woken slot has ready, and one binlog batch carries it all.
 * One turn of the event loop may hold several turns of the pump. What a slot does in its turn, and in which order, is in `Slot.collect` (slot.ts).
 *
 * Save, then send: a vote, an ack or any other message that depends on a record is sent when the record's batch is durable.
 *
 * Entries are formed only when no batch is in flight or one just ended, so that the writes that arrive while the disk works become
 * one entry per slot; everything else (votes, acks, followers' entries) goes to the binlog at once and shares its next batch.
 * A batch whose records may all be synced later is in flight only until it is written; the sync comes soon, or with the next batch that
 * wants one. Results of the disk and messages of peers are handled at once, as waiting for the next turn of the event loop costs more than the work.
 *
 * Only slots that wait for the clock get every tick. Resting slots, of which there may be a thousand, are checked now and then for expired keys.
 */

import { type Env, LOOP_BUDGET_MS, type Timer } from '../runtime/env.js';
import type { Binlog } from '../storage/binlog/binlog.js';
import { invariant } from '../util/assert.js';
import { SaveBatch } from './async/save-batch.js';
import type { Slot } from './slot.js';
import type { SlotScheduler } from './slot-deps.js';

/** How often resting slots get a tick. */
const QUIESCED_TICK_MS = 250;
/** The same for resting slots that have no keys to expire, as far as is known. */
const IDLE_TICK_MS = 1000;

/** A tick this late means that the event loop was blocked, and messages that peers sent meanwhile are not read yet. */
const STALL_THRESHOLD_MS = 100;
/** Time to read these messages, during which no peer counts as silent. */
const STALL_GRACE_MS = 200;

/** Delay of a sync that may wait: async tables promise a sync within a second, and the sync takes time itself. */
const DEFERRED_SYNC_MS = 500;

export class RaftScheduler<R> implements SlotScheduler<Slot<R>> {
  private readonly slots = new Set<Slot<R>>();
  /** Slots that have work for the pump's next turn. */
  private woken = new Set<Slot<R>>();
  /** Slots that may be waiting for the clock: checked at every tick. */
  private readonly awake = new Set<Slot<R>>();
  private nextQuiescedTickMs = 0;
  private nextIdleTickMs = 0;
  /** Called when a slot stops being awake. */
  onQuiesce: (slot: Slot<R>) => void = () => {};
  /** Slots that could apply nothing in this turn: they come first in the next one. */
  private runFirst: Slot<R>[] = [];
  /** When in this turn of the event loop the first slot began to apply. */
  private applyStartedAtMs: number | undefined;
  /** Slots that have had their share of this turn, and have more to do. */
  private runLast: Slot<R>[] = [];
  /** Slots that have something to propose and wait for the batch in flight. */
  private waitingToPropose = new Set<Slot<R>>();
  private scheduled = false;
  private batchesInFlight = 0;
  private batchEnded = false;
  /** Resolves when everything handed to the binlog so far is durable. */
  private allDurable: Promise<void> = Promise.resolve();
  private timer: Timer | undefined;
  /** Set while something is written and not synced. */
  private syncTimer: Timer | undefined;
  private closed = false;
  /** Set while slots take their turns: one that wakes now need not ask for another turn. */
  private isCoalescing = false;

  constructor(
    private readonly env: Env,
    private readonly binlog: Binlog,
    private readonly tickMs: number,
    private readonly fatal: (error: unknown) => void,
    /** Called when the messages of this turn may be sent: the node flushes its outbox (node/peers/outbox.ts). */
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

  /** Continues the slot in the next turn, after all that are woken until then. */
  wakeLast(slot: Slot<R>): void {
    this.runLast.push(slot);
    this.schedulePass();
  }

  /**
   * Whether a slot may begin to apply in this turn of the event loop: the first always may, others until the turn's budget is used up. Without this
   * limit, one command with keys in all slots would block the node for as long as all its parts take.
   */
  mayApply(slot: Slot<R>): boolean {
    const nowMs = this.env.loopIterationMs();
    this.applyStartedAtMs ??= nowMs;
    if (nowMs - this.applyStartedAtMs < LOOP_BUDGET_MS) return true;
    this.runFirst.push(slot);
    this.schedulePass();
    return false;
  }

  /** Wakes a slot that only has something to propose: it gets no turn while proposals wait for the batch in flight. */
  wakeToPropose(slot: Slot<R>): void {
    if (this.mayPropose || this.closed || !this.slots.has(slot)) return this.wake(slot);
    this.waitingToPropose.add(slot);
    this.markAwake(slot);
  }

  /** Gives all slots that `run` wakes, such as by the frames of one message, one turn together and at once. Their proposals follow. */
  coalesce(run: () => void): void {
    this.isCoalescing = true;
    try {
      run();
    } finally {
      this.isCoalescing = false;
    }
    if (this.woken.size > 0) this.runPass(false);
    this.scheduleProposals();
  }

  close(): void {
    this.closed = true;
    this.timer?.cancel();
    this.syncTimer?.cancel();
    this.woken.clear();
    this.runFirst = [];
    this.runLast = [];
  }

  private onLoopStall(nowMs: number): void {
    for (const slot of this.awake) slot.suspendPeerTimeouts(nowMs + STALL_GRACE_MS);
  }

  private tick(nowMs: number): void {
    for (const slot of this.awake) {
      if (nowMs < slot.tickDueMs && slot.tickDueMs !== Number.POSITIVE_INFINITY) continue;
      slot.tick(nowMs);
      if (!slot.isQuiesced || this.woken.has(slot)) continue;
      this.awake.delete(slot);
      this.onQuiesce(slot);
    }
    if (nowMs >= this.nextQuiescedTickMs) this.tickQuiesced(nowMs);
  }

  private tickQuiesced(nowMs: number): void {
    this.nextQuiescedTickMs = nowMs + QUIESCED_TICK_MS;
    const tickAll = nowMs >= this.nextIdleTickMs;
    if (tickAll) this.nextIdleTickMs = nowMs + IDLE_TICK_MS;
    for (const slot of this.slots)
      if ((tickAll || nowMs >= slot.tickDueMs) && !this.awake.has(slot)) slot.tick(nowMs);
  }

  /** Includes the slot in every tick. */
  private markAwake(slot: Slot<R>): void {
    if (this.awake.size === 0 && this.timer !== undefined) {
      // The timer was set for resting slots.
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
    this.env.defer(() => {
      this.scheduled = false;
      this.runPass(true);
    });
  }

  /** Whether new entries may be formed. */
  private get mayPropose(): boolean {
    return this.batchesInFlight === 0 || this.batchEnded;
  }

  /** Proposes soon, but not in this callback: more writes for the same entries may have arrived in this turn of the event loop. */
  private scheduleProposals(): void {
    if (this.waitingToPropose.size === 0 || this.closed || !this.mayPropose) return;
    for (const slot of this.waitingToPropose) this.woken.add(slot);
    // A new set instead of `clear`, whose discarded hash table would keep its successor in memory (util/churn-map.ts).
    this.waitingToPropose = new Set();
    this.schedulePass();
  }

  /** `isEndOfIteration`: all input of this turn of the event loop has been read, so new entries may be formed. */
  private runPass(isEndOfIteration: boolean): void {
    if (isEndOfIteration) this.requeueDeferredSlots();
    if (this.closed || this.woken.size === 0) return;
    const slots = this.woken;
    this.woken = new Set();
    const shouldPropose = isEndOfIteration && this.mayPropose;
    if (isEndOfIteration) this.batchEnded = false;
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
      // Even without records in this turn a message may depend on what an earlier batch is writing.
      else if (afterEarlier.length > 0) this.allDurable = this.runAfter(this.allDurable, afterEarlier);
    }
    this.flushMessages();
  }

  /** Wakes the slots that the previous turn left unfinished (`first` and `last`). */
  private requeueDeferredSlots(): void {
    this.applyStartedAtMs = undefined;
    if (this.runFirst.length > 0) {
      const starved = this.runFirst.filter((slot) => this.slots.has(slot));
      this.woken = new Set([...starved, ...this.woken]);
      this.runFirst = [];
    }
    for (const slot of this.runLast) {
      // It may have been woken again meanwhile: it keeps its place behind the others.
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

  /** Writes a batch that may be synced later. */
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

  /** Stops the pump: messages that wait for a failed batch depend on records that may be missing. */
  private fail(error: unknown): void {
    if (this.closed) return;
    this.close();
    this.fatal(error);
  }

  /** Runs what waited for a batch to be saved; most of it is `Slot.afterSave`. */
  private runSaveCallbacks(afterSave: readonly (() => void)[]): void {
    if (this.closed) return;
    for (const callback of afterSave) callback();
    this.flushMessages();
  }

  /** Called when a batch has ended: the next one may be formed. */
  private onBatchEnded(callbacks: readonly (() => void)[]): void {
    invariant(this.batchesInFlight > 0, 'a binlog batch completed although none was in flight');
    this.batchesInFlight--;
    if (this.closed) return;
    this.batchEnded = true;
    this.coalesce(() => {
      for (const callback of callbacks) callback();
      // What waited for the batch is sent before anything new.
      this.flushMessages();
    });
  }
}
