/**
 * The production implementation of `Env`, backed by the machine's clocks, timers and random source. Apart
 * from the network and the disk, this is the only source of nondeterminism in a Talus process.
 */
import { randomFillSync } from 'node:crypto';
import { uptime } from 'node:os';
// `performance` is imported explicitly, because the global is resolved through a getter on every access.
import { performance } from 'node:perf_hooks';
import { DeferredWork } from './deferred-work.js';
import { type BareEnv, type Env, type Log, withJobs } from './env.js';
import type { Random } from './random.js';
import { suspendAwareClock } from './suspend-aware-clock.js';

let lastReadMs = 0;
/**
 * The time, by `awakeMs`, at which `loopIterationMs` was first called in the current event loop iteration.
 */
let iterationStartMs: number | undefined;

/**
 * Returns monotonic time that stops while the machine is suspended. Per-request statistics use it, because it
 * costs half as much as `monotonicMs`.
 */
export const awakeMs = (): number => {
  lastReadMs = performance.now();
  return lastReadMs;
};

/** The cached variant of `awakeMs`, analogous to `Env.cachedMonotonicMs`. */
export const cachedAwakeMs = (): number => (iterationStartMs === undefined ? awakeMs() : lastReadMs);

/** There is one clock per process, so that all measurements agree with each other. */
const suspendAwareMs = suspendAwareClock({
  awakeMs,
  wallMs: () => Date.now(),
  uptimeMs: () => uptime() * 1000,
  // Linux reports uptime with a resolution of 10 ms, and other systems in seconds. A lease has a safety
  // margin of 60 ms, a fifth of its length.
  suspendMsMin: process.platform === 'linux' ? 25 : 1000,
});

/**
 * The total time that the machine was suspended, which is the difference between `monotonicMs` and `awakeMs`.
 */
let suspendedMs = 0;

function monotonicMs(): number {
  const nowMs = suspendAwareMs();
  suspendedMs = nowMs - lastReadMs;
  return nowMs;
}

export function systemEnv(log: Log): Env {
  const { defer, pollAgain } = new DeferredWork(awakeMs);
  const env: BareEnv = {
    monotonicMs,
    cachedMonotonicMs: () => (iterationStartMs === undefined ? monotonicMs() : lastReadMs + suspendedMs),
    wallMs: () => Date.now(),
    after: (delayMs, run) => {
      // A deadline may have just passed, and Node.js warns about a negative delay.
      const timer = setTimeout(run, Math.max(0, delayMs));
      return { cancel: () => clearTimeout(timer) };
    },
    alignedDelayMs,
    defer,
    pollAgain,
    loopIterationMs,
    ...(process.platform === 'linux' && { diskReads: () => process.resourceUsage().fsRead }),
    random: systemRandom(),
    log,
  };
  return withJobs(env, () => performance.eventLoopUtilization().active);
}

/** A timer may fire slightly before its multiple, so a multiple that is very close is skipped. */
function alignedDelayMs(intervalMs: number): number {
  const nowMs = awakeMs();
  return Math.round(Math.ceil(nowMs / intervalMs + 0.1) * intervalMs - nowMs);
}

/**
 * Returns the time spent in the current event loop iteration. An iteration ends when the loop runs its
 * `setImmediate` callbacks.
 */
function loopIterationMs(): number {
  const nowMs = awakeMs();
  if (iterationStartMs === undefined) {
    iterationStartMs = nowMs;
    setImmediate(endIteration);
  }
  return nowMs - iterationStartMs;
}

function endIteration(): void {
  iterationStartMs = undefined;
}

const POOL_BYTES = 4096;

/**
 * Returns a generator backed by the system's random source. Bytes are fetched a page at a time, because ids,
 * seeds and election jitter need them frequently.
 */
function systemRandom(): Random {
  const pool = Buffer.allocUnsafeSlow(POOL_BYTES);
  let used = POOL_BYTES;
  const u32 = (): number => {
    if (used === POOL_BYTES) {
      randomFillSync(pool);
      used = 0;
    }
    used += 4;
    return pool.readUInt32BE(used - 4);
  };
  return {
    u32,
    float: () => ((u32() >>> 5) * 67108864 + (u32() >>> 6)) / 9007199254740992,
    below: (bound) => Math.floor((u32() / 4294967296) * bound),
  };
}
