/**
 * The Env of a real process: the machine's clocks, timers and dice. With `node:net` and the disk the only place where
 * the world gets in.
 */
import { randomFillSync } from 'node:crypto';
import { uptime } from 'node:os';
// The global one is looked up by a getter, each time.
import { performance } from 'node:perf_hooks';
import type { Env, Log } from './env.js';
import type { Random } from './random.js';
import { suspendAwareClock } from './suspend-aware-clock.js';

let lastReadMs = 0;
/** When the event loop's present turn was first asked for its length, by the same clock. */
let iterationStartMs: number | undefined;

/** Stands still while the machine sleeps: for figures that are taken with each request, since it costs half as much as `monotonicMs`. */
export const awakeMs = (): number => {
  lastReadMs = performance.now();
  return lastReadMs;
};

/** What `cachedMonotonicMs` is to `monotonicMs`. */
export const cachedAwakeMs = (): number => (iterationStartMs === undefined ? awakeMs() : lastReadMs);

/** One for the process: all that is timed by it must agree. */
const suspendAwareMs = suspendAwareClock({
  awakeMs,
  wallMs: () => Date.now(),
  uptimeMs: () => uptime() * 1000,
  // Linux tells its uptime in steps of 10 ms, others in seconds. A lease has 60 ms to spare (a fifth of it).
  suspendMsMin: process.platform === 'linux' ? 25 : 1000,
});

/** Time that the machine has slept: the difference to `awakeMs`. */
let suspendedMs = 0;

function monotonicMs(): number {
  const nowMs = suspendAwareMs();
  suspendedMs = nowMs - lastReadMs;
  return nowMs;
}

export function systemEnv(log: Log): Env {
  return {
    monotonicMs,
    cachedMonotonicMs: () => (iterationStartMs === undefined ? monotonicMs() : lastReadMs + suspendedMs),
    wallMs: () => Date.now(),
    after: (delayMs, run) => {
      const timer = setTimeout(run, delayMs);
      return { cancel: () => clearTimeout(timer) };
    },
    defer: (run) => void setImmediate(run),
    loopIterationMs,
    random: systemRandom(),
    log,
  };
}

/** A turn ends when the event loop comes to its immediates: these run once in each round. */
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

/** The system's own randomness, fetched a page at a time: ids, seeds and election jitter ask often. */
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
