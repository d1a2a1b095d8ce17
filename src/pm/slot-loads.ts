/**
 * Each slot's commands a second, as an exponential moving average over some minutes: a short burst should move no data. Pure.
 */
import type { Activity } from '../cluster/activity.js';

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
