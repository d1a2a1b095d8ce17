/**
 * Gradual backpressure: paces a leader's proposals according to the *write pressure*, a number from 0 to 1
 * that says how far checkpoints, compactions or garbage collection have fallen behind
 * (`slot/checkpoint/write-pressure.ts`).
 *
 * Writes are held back before they enter the log. A read must wait for all committed entries to be applied, so
 * stalling later, when entries are applied, would stall reads as well. For the same reason, the amount of work
 * that is proposed but not yet applied is limited.
 *
 * Requests time out only while their slot makes no progress. Below a pressure of 1, the throttle therefore admits
 * small entries often, instead of large ones rarely.
 */
import type { Timer } from '../../runtime/env.js';
import { Queue } from '../../util/queue.js';
import type { ServedSlot } from './served-slot.js';

/** The cost of an entry is its size plus this much for each argument, which approximates the data that it makes dirty. */
const ARGUMENT_COST_BYTES = 256;
const UNAPPLIED_COST_MAX = 8 * 1024 * 1024;
/** A short command may rewrite a large value. A ratio below `min` is ignored, and one above `max` is capped. */
const AMPLIFICATION = { min: 8, max: 256 };
/** The rate at which a node admits entries at a pressure of one half. It falls to zero as the pressure approaches 1. */
const BYTES_PER_MS_AT_HALF = 128 * 1024;
/** No more commands are added to an entry that already delays the next one by this much. */
const ENTRY_DELAY_MS = 50;
/** However large a single command is, it delays the next by at most this share of the request timeout. */
const TIMEOUT_SHARE_MAX = 0.25;
/** A timer cannot wait for less, so shorter delays accumulate. */
const DELAY_MS_MIN = 1;
/** How often the pressure is checked during a delay. */
const POLL_MS = 10;

export interface EntrySize {
  readonly bytes: number;
  readonly argumentCount: number;
}

const costOf = ({ bytes, argumentCount }: EntrySize): number => bytes + argumentCount * ARGUMENT_COST_BYTES;

export class WriteThrottle {
  private readonly unapplied = new Queue<{ readonly index: number; readonly cost: number }>();
  private unappliedCost = 0;
  /** The bytes that the latest applied entries made dirty, divided by their cost. The next entries are assumed to be alike. */
  private amplification = 1;
  /** `WriteBuffer.bytesAdded` when `unapplied` last shrank or was empty. */
  private bytesAdded = 0;
  /** The cost of earlier entries that no delay has paid for yet, and the time at which it is forgiven. */
  private owedCost = 0;
  private owedUntilMs = 0;
  /** This slot's share of the node's rate, which is infinite without pressure. */
  private bytesPerMs = Number.POSITIVE_INFINITY;
  private timer: Timer | undefined;

  constructor(private readonly slot: ServedSlot<unknown>) {}

  /** Returns true if writes may be proposed now. Otherwise the slot is woken when it should ask again. */
  admits(): boolean {
    if (this.timer !== undefined) return false;
    const { slot } = this;
    this.accountForApplied();
    if (this.amplification * this.unappliedCost >= UNAPPLIED_COST_MAX) return this.wakeAfter(DELAY_MS_MIN);
    const { stats } = slot.shared;
    const pressure = slot.writePressure(this.unappliedCost);
    this.bytesPerMs = (BYTES_PER_MS_AT_HALF * (1 - pressure)) / pressure / (1 + stats.slotsDelayed);
    if (pressure === 0 || slot.env.monotonicMs() >= this.owedUntilMs) this.owedCost = 0;
    const delayMs = pressure < 1 ? Math.min(POLL_MS, this.owedCost / this.bytesPerMs) : POLL_MS;
    if (delayMs < DELAY_MS_MIN) return true;
    this.owedCost -= delayMs * this.bytesPerMs;
    stats.writeDelays++;
    stats.writeDelayMs += delayMs;
    return this.wakeAfter(delayMs);
  }

  isEntryFull(size: EntrySize): boolean {
    return (
      this.amplification * costOf(size) >= Math.min(UNAPPLIED_COST_MAX, ENTRY_DELAY_MS * this.bytesPerMs)
    );
  }

  onProposed(index: number, size: EntrySize): void {
    const cost = costOf(size);
    this.unapplied.push({ index, cost });
    this.unappliedCost += cost;
    if (this.bytesPerMs === Number.POSITIVE_INFINITY) return;
    const { env, settings } = this.slot;
    this.owedCost += cost;
    this.owedUntilMs = env.monotonicMs() + TIMEOUT_SHARE_MAX * settings.requestTimeoutMs;
  }

  /** Called when the replica loses leadership, because its entries may be truncated. */
  reset(): void {
    this.timer?.cancel();
    this.endDelay();
    this.unapplied.clear();
    this.unappliedCost = 0;
    this.owedCost = 0;
  }

  private accountForApplied(): void {
    const { unapplied, slot } = this;
    let cost = 0;
    while ((unapplied.first?.index ?? Number.POSITIVE_INFINITY) <= slot.applier.index)
      cost += unapplied.shift()!.cost;
    this.unappliedCost -= cost;
    if (cost === 0 && this.unappliedCost > 0) return;
    const { bytesAdded } = slot.state.buffer;
    if (cost > 0) {
      const ratio = (bytesAdded - this.bytesAdded) / cost;
      this.amplification = ratio < AMPLIFICATION.min ? 1 : Math.min(ratio, AMPLIFICATION.max);
    }
    this.bytesAdded = bytesAdded;
  }

  private wakeAfter(delayMs: number): false {
    this.slot.shared.stats.slotsDelayed++;
    this.timer = this.slot.env.after(delayMs, () => {
      this.endDelay();
      this.slot.wakeToPropose();
    });
    return false;
  }

  private endDelay(): void {
    if (this.timer !== undefined) this.slot.shared.stats.slotsDelayed--;
    this.timer = undefined;
  }
}
