/**
 * A time series of one metric over the last hour, stored in a fixed-size ring buffer with one value per time
 * step. Steps are numbered by PM's monotonic clock. The dashboard's charts and heat map are built from these
 * series.
 */

/** Retention period of all series. */
export const HOUR_MS = 3_600_000;
export const STEP_MS = 5000;
export const STEPS = HOUR_MS / STEP_MS;

export class TimeSeries {
  private readonly values: Float32Array;
  /** The latest step that was written. Earlier steps that were never written are 0. */
  private newest = 0;

  constructor(private readonly length = STEPS) {
    this.values = new Float32Array(length);
  }

  add(step: number, value: number): void {
    if (this.advanceTo(step)) this.values[step % this.length]! += value;
  }

  set(step: number, value: number): void {
    if (this.advanceTo(step)) this.values[step % this.length] = value;
  }

  /** Returns the value at `step`, or 0 if the step has expired or is in the future. */
  at(step: number): number {
    const isRetained = step >= 0 && step <= this.newest && step > this.newest - this.length;
    return isRetained ? this.values[step % this.length]! : 0;
  }

  /** Returns the values of the steps in [`first`, `end`). */
  between(first: number, end: number): number[] {
    return Array.from({ length: Math.max(0, end - first) }, (_, at) => this.at(first + at));
  }

  /**
   * Advances the ring to `step`, zeroing the steps in between. Returns false if `step` is too old to be
   * stored.
   */
  private advanceTo(step: number): boolean {
    if (step <= this.newest - this.length) return false;
    if (step - this.newest >= this.length) this.values.fill(0);
    else for (let next = this.newest + 1; next <= step; next++) this.values[next % this.length] = 0;
    this.newest = Math.max(this.newest, step);
    return true;
  }
}

/**
 * Splits the last `spanMs` (at most one hour) among the steps that it overlaps. Returns each step with its
 * fraction of the span.
 */
export function splitSpanIntoSteps(
  nowMs: number,
  spanMs: number,
  stepMs = STEP_MS,
): readonly (readonly [step: number, fraction: number])[] {
  const span = Math.min(Math.max(spanMs, 1), HOUR_MS);
  const startMs = Math.max(0, nowMs - span);
  const last = Math.floor(nowMs / stepMs);
  const fractions: [number, number][] = [];
  for (let step = Math.floor(startMs / stepMs); step <= last; step++) {
    const overlapMs = Math.min(nowMs, (step + 1) * stepMs) - Math.max(startMs, step * stepMs);
    if (overlapMs > 0) fractions.push([step, overlapMs / span]);
  }
  return fractions;
}
