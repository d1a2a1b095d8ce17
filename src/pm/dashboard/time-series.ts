/**
 * One figure over the last hour, a number for each step of time, in a ring that never grows. Steps are counted on PM's monotonic clock.
 */

/** How far back all series go. */
export const HOUR_MS = 3_600_000;
export const STEP_MS = 5000;
export const STEPS = HOUR_MS / STEP_MS;

export class TimeSeries {
  private readonly values: Float32Array;
  /** The latest step that was touched; those before it that weren't are 0. */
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

  /** 0 for steps that are forgotten or still to come. */
  at(step: number): number {
    const isRetained = step >= 0 && step <= this.newest && step > this.newest - this.length;
    return isRetained ? this.values[step % this.length]! : 0;
  }

  /** From `first` to before `end`. */
  between(first: number, end: number): number[] {
    return Array.from({ length: Math.max(0, end - first) }, (_, at) => this.at(first + at));
  }

  /** Advances the ring to `step`, zeroing the steps between. Returns false if the step is too old to be kept. */
  private advanceTo(step: number): boolean {
    if (step <= this.newest - this.length) return false;
    if (step - this.newest >= this.length) this.values.fill(0);
    else for (let next = this.newest + 1; next <= step; next++) this.values[next % this.length] = 0;
    this.newest = Math.max(this.newest, step);
    return true;
  }
}

/** Divides the last `spanMs`, an hour at most, among the steps that it overlaps: returns each step with its fraction of the span. */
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
