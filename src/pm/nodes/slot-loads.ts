/**
 * Each slot's commands a second, from the nodes' reports, in two forms that both ignore short bursts: an average and a sustained minimum. Pure.
 */
import type { Activity } from '../../cluster/activity.js';
import { minOf } from '../../util/lists.js';

/** Time constant of the average: commands that were reported this long ago count about a third. */
const MEMORY_MS = 300_000;
/** A slot with fewer commands a second is forgotten: it may be gone. */
const FORGOTTEN = 0.001;
const SWEEP_MS = 60_000;

interface Load {
  /** Number of commands, decayed up to `atMs`. */
  sum: number;
  atMs: number;
}

/** An exponential moving average over some minutes: a short burst should move no data. */
export class SlotLoads {
  private readonly loads = new Map<number, Load>();
  private sweptMs = 0;
  private held: ReadonlyMap<number, number> | undefined;

  heard(nowMs: number, { slots }: Pick<Activity, 'slots'>): void {
    for (const { groupId, commands } of slots) {
      const load = this.loads.get(groupId) ?? { sum: 0, atMs: nowMs };
      load.sum = faded(load, nowMs) + commands;
      load.atMs = nowMs;
      this.loads.set(groupId, load);
    }
    if (nowMs - this.sweptMs < SWEEP_MS) return;
    this.sweptMs = nowMs;
    for (const groupId of this.loads.keys())
      if (this.now(groupId, nowMs) < FORGOTTEN) this.loads.delete(groupId);
  }

  /** Commands a second. */
  of(groupId: number, nowMs: number): number {
    return this.held === undefined ? this.now(groupId, nowMs) : (this.held.get(groupId) ?? 0);
  }

  /** Freezes the loads that `of` returns until `release`: a rebalance that followed changing loads would never finish. */
  hold(nowMs: number): void {
    this.held ??= new Map([...this.loads.keys()].map((groupId) => [groupId, this.now(groupId, nowMs)]));
  }

  release(): void {
    this.held = undefined;
  }

  private now(groupId: number, nowMs: number): number {
    const load = this.loads.get(groupId);
    return load === undefined ? 0 : (faded(load, nowMs) * 1000) / MEMORY_MS;
  }
}

function faded({ sum, atMs }: Load, nowMs: number): number {
  return sum * Math.exp((atMs - nowMs) / MEMORY_MS);
}

const SPAN_MS = 60_000;
/** Consecutive spans in which a load must be seen. */
const SPANS = 5;

/** The lowest rate in any of the last few spans of time: a short burst says nothing about the next minutes. */
export class LastingLoads {
  /** Commands of each slot in each span, newest first. The newest span is still running. */
  private spans: readonly Map<number, number>[];
  private beganMs = 0;

  constructor(
    private readonly spanMs = SPAN_MS,
    private readonly count = SPANS,
  ) {
    this.spans = emptySpans(1 + count);
  }

  heard(nowMs: number, { slots }: Pick<Activity, 'slots'>): void {
    this.turnTo(nowMs);
    const newest = this.spans[0]!;
    for (const { groupId, commands } of slots) newest.set(groupId, (newest.get(groupId) ?? 0) + commands);
  }

  /** The slot's lowest rate in the completed spans, in commands a second. */
  of(groupId: number, nowMs: number): number {
    this.turnTo(nowMs);
    const least = minOf(this.spans.slice(1).map((span) => span.get(groupId) ?? 0));
    return (least * 1000) / this.spanMs;
  }

  private turnTo(nowMs: number): void {
    const over = Math.floor((nowMs - this.beganMs) / this.spanMs);
    if (over === 0) return;
    this.beganMs += over * this.spanMs;
    this.spans = [...emptySpans(Math.min(over, 1 + this.count)), ...this.spans].slice(0, 1 + this.count);
  }
}

function emptySpans(length: number): readonly Map<number, number>[] {
  return Array.from({ length }, () => new Map());
}
