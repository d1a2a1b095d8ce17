/**
 * Each slot's commands a second, from the nodes' reports, in two forms that both ignore short bursts: an average and a sustained minimum. Pure.
 */
import type { Activity } from '../../cluster/activity.js';
import { minOf } from '../../util/lists.js';

/** Time constant of the average: commands that were reported this long ago count about a third. */
const TIME_CONSTANT_MS = 300_000;
/** A slot with fewer commands a second is forgotten: it may be gone. */
const NEGLIGIBLE_RATE = 0.001;
const SWEEP_INTERVAL_MS = 60_000;

interface Load {
  /** Number of commands, decayed up to `atMs`. */
  sum: number;
  atMs: number;
}

/** An exponential moving average over some minutes: a short burst should move no data. */
export class SlotLoads {
  private readonly loads = new Map<number, Load>();
  private sweptMs = 0;
  private frozen: ReadonlyMap<number, number> | undefined;

  record(nowMs: number, { slots }: Pick<Activity, 'slots'>): void {
    for (const { groupId, commands } of slots) {
      const load = this.loads.get(groupId) ?? { sum: 0, atMs: nowMs };
      load.sum = decayedSum(load, nowMs) + commands;
      load.atMs = nowMs;
      this.loads.set(groupId, load);
    }
    if (nowMs - this.sweptMs < SWEEP_INTERVAL_MS) return;
    this.sweptMs = nowMs;
    for (const groupId of this.loads.keys())
      if (this.currentRate(groupId, nowMs) < NEGLIGIBLE_RATE) this.loads.delete(groupId);
  }

  /** Commands a second. */
  rate(groupId: number, nowMs: number): number {
    return this.frozen === undefined ? this.currentRate(groupId, nowMs) : (this.frozen.get(groupId) ?? 0);
  }

  /** Freezes the loads that `of` returns until `release`: a rebalance that followed changing loads would never finish. */
  hold(nowMs: number): void {
    this.frozen ??= new Map(
      [...this.loads.keys()].map((groupId) => [groupId, this.currentRate(groupId, nowMs)]),
    );
  }

  release(): void {
    this.frozen = undefined;
  }

  private currentRate(groupId: number, nowMs: number): number {
    const load = this.loads.get(groupId);
    return load === undefined ? 0 : (decayedSum(load, nowMs) * 1000) / TIME_CONSTANT_MS;
  }
}

function decayedSum({ sum, atMs }: Load, nowMs: number): number {
  return sum * Math.exp((atMs - nowMs) / TIME_CONSTANT_MS);
}

const WINDOW_MS = 60_000;
/** Consecutive spans in which a load must be seen. */
const WINDOW_COUNT = 5;

/** The lowest rate in any of the last few spans of time: a short burst says nothing about the next minutes. */
export class SustainedLoads {
  /** Commands of each slot in each span, newest first. The newest span is still running. */
  private windows: readonly Map<number, number>[];
  private windowStartMs = 0;

  constructor(
    private readonly windowMs = WINDOW_MS,
    private readonly count = WINDOW_COUNT,
  ) {
    this.windows = emptyWindows(1 + count);
  }

  record(nowMs: number, { slots }: Pick<Activity, 'slots'>): void {
    this.advanceTo(nowMs);
    const newest = this.windows[0]!;
    for (const { groupId, commands } of slots) newest.set(groupId, (newest.get(groupId) ?? 0) + commands);
  }

  /** The slot's lowest rate in the completed spans, in commands a second. */
  rate(groupId: number, nowMs: number): number {
    this.advanceTo(nowMs);
    const min = minOf(this.windows.slice(1).map((window) => window.get(groupId) ?? 0));
    return (min * 1000) / this.windowMs;
  }

  private advanceTo(nowMs: number): void {
    const elapsedWindows = Math.floor((nowMs - this.windowStartMs) / this.windowMs);
    if (elapsedWindows === 0) return;
    this.windowStartMs += elapsedWindows * this.windowMs;
    this.windows = [...emptyWindows(Math.min(elapsedWindows, 1 + this.count)), ...this.windows].slice(
      0,
      1 + this.count,
    );
  }
}

function emptyWindows(length: number): readonly Map<number, number>[] {
  return Array.from({ length }, () => new Map());
}
