/**
 * How late a process's event loop is, as counts by whole milliseconds.
 *
 * A timer that is due every STEP_MS notes how late it is. A stand-still of 100 ms is one late timer, but twenty moments at which a
 * request could have come: it is counted as 100, 95, 90 ms and so on. So a percentile is a share of time, and is stricter than the
 * node's own metric (`nodejs_eventloop_lag_p99_seconds`), which counts a stand-still once and has steps of 10 ms.
 */
export const STEP_MS = 5;

export class Counts {
  private counts = new Map<number, number>();

  add(value: number): void {
    const at = Math.max(0, Math.floor(value));
    this.counts.set(at, (this.counts.get(at) ?? 0) + 1);
  }

  /** Since it was last asked. */
  take(): Record<string, number> {
    const taken = Object.fromEntries(this.counts);
    this.counts = new Map();
    return taken;
  }
}

/** From now on, for as long as the process has something else to live for. `looked` hears how late each look was. */
export function recordLoopDelay(onSample: (lateMs: number) => void = () => {}): Counts {
  const delays = new Counts();
  const look = (dueMs: number): void => {
    const turn = (): void => {
      const nowMs = performance.now();
      // A timer may come a fraction of a millisecond early, and is in time then: left out, only the late ones would be counted.
      let lateMs = Math.max(0, nowMs - dueMs);
      onSample(lateMs);
      for (; lateMs >= 0; lateMs -= STEP_MS) delays.add(lateMs);
      look(Math.max(nowMs, dueMs) + STEP_MS);
    };
    setTimeout(turn, Math.max(1, dueMs - performance.now())).unref();
  };
  look(performance.now() + STEP_MS);
  return delays;
}
