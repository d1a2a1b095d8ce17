/**
 * The browser's copy of the last hour of chart data. The server sends each time step only once, and the browser appends
 * it.
 */
import type { Chart } from '../src/pm/dashboard/wire.js';

const STEPS_MAX = 720;

/** Appends the steps of `update` to `hour`, and drops the steps that are more than an hour old. */
export function appendSteps(hour: Chart | undefined, update: Chart): Chart {
  const end = hour === undefined ? -1 : nextStep(hour);
  // Start over if the steps are not contiguous, for example after a long pause or a change of PM leader.
  if (hour === undefined || update.first !== end) return update;
  const append = (old: readonly number[] = [], added: readonly number[] = []): readonly number[] =>
    [...old, ...added].slice(-STEPS_MAX);
  const callsPerSecond = append(hour.callsPerSecond, update.callsPerSecond);
  const steps = hour.callsPerSecond.length + update.callsPerSecond.length;
  const busy = Object.entries(update.busy).map(([nodeId, added]) => {
    const old = hour.busy[Number(nodeId)] ?? hour.callsPerSecond.map(() => 0);
    return [nodeId, append(old, added)] as const;
  });
  return {
    ...update,
    callsPerSecond,
    first: hour.first + steps - callsPerSecond.length,
    failedPerSecond: append(hour.failedPerSecond, update.failedPerSecond),
    p50: append(hour.p50, update.p50),
    p99: append(hour.p99, update.p99),
    busy: Object.fromEntries(busy),
  };
}

/** Returns the first step that has not been received yet. */
export function nextStep(hour: Chart | undefined): number {
  return hour === undefined ? 0 : hour.first + hour.callsPerSecond.length;
}

/** Returns the wall-clock time at the end of each step, in seconds. */
export function stepTimes({ endMs, stepMs, callsPerSecond }: Chart): number[] {
  return callsPerSecond.map((_, at) => (endMs - (callsPerSecond.length - 1 - at) * stepMs) / 1000);
}
