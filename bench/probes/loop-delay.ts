/**
 * Records a histogram of event loop delay, in whole milliseconds.
 *
 * A timer fires every `STEP_MS` and records how late it is. To correct for coordinated omission, a 100 ms
 * stall is recorded as 100, 95, 90 ms and so on. A percentile is therefore a share of time. That is stricter
 * than `nodejs_eventloop_lag_p99_seconds`, which counts a stall once and has a resolution of 10 ms.
 */
export const STEP_MS = 5;

export class Counts {
  private counts = new Map<number, number>();

  add(value: number): void {
    const at = Math.max(0, Math.floor(value));
    this.counts.set(at, (this.counts.get(at) ?? 0) + 1);
  }

  /** Returns the counts and resets them. */
  take(): Record<string, number> {
    const taken = Object.fromEntries(this.counts);
    this.counts = new Map();
    return taken;
  }
}

/** Starts recording. The timer does not keep the process alive. `onSample` receives each delay. */
export function recordLoopDelay(onSample: (lateMs: number) => void = () => {}): Counts {
  const delays = new Counts();
  const schedule = (dueMs: number): void => {
    const sample = (): void => {
      const nowMs = performance.now();
      // A timer can fire slightly early. Count that as zero delay, or only late samples would be recorded.
      let lateMs = Math.max(0, nowMs - dueMs);
      onSample(lateMs);
      for (; lateMs >= 0; lateMs -= STEP_MS) delays.add(lateMs);
      schedule(Math.max(nowMs, dueMs) + STEP_MS);
    };
    setTimeout(sample, Math.max(1, dueMs - performance.now())).unref();
  };
  schedule(performance.now() + STEP_MS);
  return delays;
}
