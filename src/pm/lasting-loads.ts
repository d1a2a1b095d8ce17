/**
 * Each slot's sustained load: its lowest rate of commands in any of the last few spans of time. A short burst doesn't count, since it says nothing
 * about the next minutes. Pure.
 */

import type { Activity } from '../cluster/activity.js';
import { minOf } from '../lists.js';

const SPAN_MS = 60_000;
/** Consecutive spans in which a load must be seen. */
const SPANS = 5;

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
