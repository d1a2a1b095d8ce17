/**
 * Gradual backpressure: paces a leader's proposals according to the *write pressure*, a number from 0 to 1
 * that says how far checkpoints, compactions or garbage collection have fallen behind
 * (`slot/checkpoint/write-pressure.ts`).
 *
 * Writes are held back before they enter the log. A read must wait for all committed entries to be applied, so
 * stalling later, when entries are applied, would stall reads as well. For the same reason, the amount of work
 * that is proposed but not yet applied is limited.
 */
import type { Timer } from '../../runtime/env.js';
import { Queue } from '../../util/queue.js';
import type { ServedSlot } from './served-slot.js';

/** The cost of an entry is its size plus this much for each argument, which approximates the data that it makes dirty. */
const ARGUMENT_COST_BYTES = 256;
const UNAPPLIED_COST_MAX = 8 * 1024 * 1024;
/** The rate at which entries are admitted at a pressure of one half. It falls to zero as the pressure approaches 1. */
const BYTES_PER_MS_AT_HALF = 128 * 1024;
const DELAY_MS_MAX = 200;
/** A timer cannot wait for less, so shorter delays accumulate. */
const DELAY_MS_MIN = 1;
/** How often the pressure is checked while it is 1. */
const POLL_MS = 5;

export class WriteThrottle {
  private readonly unapplied = new Queue<{ readonly index: number; readonly cost: number }>();
  private unappliedCost = 0;
  /** The delay that earlier entries have incurred and that has not been served yet. */
  private owedMs = 0;
  private pressure = 0;
  private timer: Timer | undefined;

  constructor(private readonly slot: ServedSlot<unknown>) {}

  /** Returns true if writes may be proposed now. Otherwise the slot is woken when it should ask again. */
  admits(): boolean {
    if (this.timer !== undefined) return false;
    const { unapplied, slot } = this;
    while ((unapplied.first?.index ?? Number.POSITIVE_INFINITY) <= slot.applier.index)
      this.unappliedCost -= unapplied.shift()!.cost;
    if (this.unappliedCost >= UNAPPLIED_COST_MAX) return this.wakeAfter(DELAY_MS_MIN);
    this.pressure = slot.writePressure(this.unappliedCost);
    if (this.pressure === 0) this.owedMs = 0;
    if (this.pressure < 1 && this.owedMs < DELAY_MS_MIN) return true;
    const delayMs = Math.max(this.pressure < 1 ? 0 : POLL_MS, Math.min(this.owedMs, DELAY_MS_MAX));
    this.owedMs = 0;
    slot.shared.stats.writeDelays++;
    slot.shared.stats.writeDelayMs += delayMs;
    return this.wakeAfter(delayMs);
  }

  onProposed(index: number, bytes: number, argumentCount: number): void {
    const cost = bytes + argumentCount * ARGUMENT_COST_BYTES;
    this.unapplied.push({ index, cost });
    this.unappliedCost += cost;
    this.owedMs += (cost / BYTES_PER_MS_AT_HALF) * (this.pressure / (1 - this.pressure));
  }

  /** Called when the replica loses leadership, because its entries may be truncated. */
  reset(): void {
    this.timer?.cancel();
    this.timer = undefined;
    this.unapplied.clear();
    this.unappliedCost = 0;
    this.owedMs = 0;
  }

  private wakeAfter(delayMs: number): false {
    this.timer = this.slot.env.after(delayMs, () => {
      this.timer = undefined;
      this.slot.wakeToPropose();
    });
    return false;
  }
}
