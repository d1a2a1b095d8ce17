/**
 * Tracks each slot's load in commands per second, from the nodes' reports. There are two measures, both of
 * which ignore short bursts: a moving average and a sustained minimum. The placement manager uses them to
 * balance replicas and leaders, and to decide on splits.
 */
import type { Activity } from '../../cluster/activity.js';
import { minOf } from '../../util/lists.js';

/**
 * The time constant of the moving average. Commands reported this long ago have about a third of their
 * original weight.
 */
const TIME_CONSTANT_MS = 300_000;
/** A slot with fewer commands per second than this is no longer tracked, because it may not exist anymore. */
const NEGLIGIBLE_RATE = 0.001;
const SWEEP_INTERVAL_MS = 60_000;

interface Load {
  /** The exponentially decayed number of commands as of `atMs`. */
  sum: number;
  atMs: number;
}

/**
 * An exponential moving average of each slot's load over several minutes. A short burst should not cause any
 * data to move.
 */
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

  /** Returns the slot's average load in commands per second. */
  rate(groupId: number, nowMs: number): number {
    return this.frozen === undefined ? this.currentRate(groupId, nowMs) : (this.frozen.get(groupId) ?? 0);
  }

  /**
   * Freezes the values that `rate` returns until `release` is called. A rebalance that chased changing loads
   * would never finish.
   */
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
/** The number of consecutive windows over which a load must be sustained. */
const WINDOW_COUNT = 5;

/**
 * Tracks the lowest rate of each slot over the last few time windows. A short burst does not predict the load
 * of the next minutes.
 */
export class SustainedLoads {
  /** The number of commands per slot in each window, newest first. The newest window is still open. */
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

  /** Returns the slot's lowest rate over the completed windows, in commands per second. */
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
