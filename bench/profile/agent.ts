/**
 * A profiling agent that is loaded into each node with `NODE_OPTIONS=--import`.
 *
 * SIGUSR2 starts a recording window, and the next SIGUSR2 ends it. TALUS_PROFILE_KINDS lists what consecutive
 * windows record: `cpu`, `heap` (allocations) or `lag` (only event loop delay, at almost no cost). Each
 * result is written atomically to `<node>-<kind>.json` in TALUS_PROFILE_DIR.
 */
import { renameSync, writeFileSync } from 'node:fs';
import { type HeapProfiler, type Profiler, Session } from 'node:inspector';
import { basename, dirname, join } from 'node:path';
import { monitorEventLoopDelay, PerformanceObserver } from 'node:perf_hooks';

/** Quantiles of the event loop delay. */
export interface LagMs {
  readonly p50: number;
  readonly p99: number;
  readonly p999: number;
  readonly max: number;
}

export interface LagWindow {
  readonly kind: 'lag';
  readonly elapsedMs: number;
  readonly lagMs: LagMs;
}

export interface CpuWindow {
  readonly kind: 'cpu';
  readonly elapsedMs: number;
  /** The CPU time of all threads. */
  readonly userMs: number;
  readonly systemMs: number;
  readonly profile: Profiler.Profile;
  readonly lagMs: LagMs;
  readonly collections: number;
  readonly collectionMs: number;
}

export interface HeapWindow {
  readonly kind: 'heap';
  readonly elapsedMs: number;
  readonly profile: HeapProfiler.SamplingHeapProfile;
}

type End = () => Promise<CpuWindow | HeapWindow | LagWindow>;

const CPU_SAMPLE_US = 500;
const HEAP_SAMPLE_BYTES = 16_384;
const LAG_RESOLUTION_MS = 2;

const directory = process.env.TALUS_PROFILE_DIR;
if (directory !== undefined && process.argv[2] === 'node') listen(directory, nodeName());

/** A node's directory is named after the node. */
function nodeName(): string {
  return basename(dirname(process.argv[process.argv.indexOf('--config') + 1] ?? ''));
}

function listen(directory: string, name: string): void {
  const session = new Session();
  session.connect();
  const begin: Readonly<Record<string, (session: Session) => End>> = {
    cpu: beginCpu,
    heap: beginHeap,
    lag: beginLag,
  };
  const kinds = (process.env.TALUS_PROFILE_KINDS ?? 'cpu,heap').split(',');
  let turn = 0;
  let end: End | undefined;
  process.on('SIGUSR2', () => {
    if (end === undefined) {
      end = begin[kinds[turn++ % kinds.length]!]!(session);
      return;
    }
    const ended = end();
    end = undefined;
    void ended.then((window) => {
      const file = join(directory, `${name}-${window.kind}.json`);
      writeFileSync(`${file}.part`, JSON.stringify(window));
      renameSync(`${file}.part`, file);
    });
  });
}

/** Starts monitoring, and returns a function that stops it and returns the result. */
function watchLag(): () => LagMs {
  const lag = monitorEventLoopDelay({ resolution: LAG_RESOLUTION_MS });
  lag.enable();
  // The histogram holds the time between samples, so subtract the interval.
  const at = (percent: number): number => Math.max(0, lag.percentile(percent) / 1e6 - LAG_RESOLUTION_MS);
  return () => {
    lag.disable();
    return { p50: at(50), p99: at(99), p999: at(99.9), max: Math.max(0, lag.max / 1e6 - LAG_RESOLUTION_MS) };
  };
}

function beginLag(): End {
  const startMs = performance.now();
  const lag = watchLag();
  return async () => ({ kind: 'lag', elapsedMs: performance.now() - startMs, lagMs: lag() });
}

function beginCpu(session: Session): () => Promise<CpuWindow> {
  const lag = watchLag();
  let collections = 0;
  let collectionMs = 0;
  const observer = new PerformanceObserver((list) => {
    for (const { duration } of list.getEntries()) {
      collections++;
      collectionMs += duration;
    }
  });
  observer.observe({ entryTypes: ['gc'] });
  session.post('Profiler.enable');
  session.post('Profiler.setSamplingInterval', { interval: CPU_SAMPLE_US });
  session.post('Profiler.start');
  const startMs = performance.now();
  const before = process.cpuUsage();
  return () =>
    new Promise((resolve, reject) => {
      const { user, system } = process.cpuUsage(before);
      const elapsedMs = performance.now() - startMs;
      const lagMs = lag();
      observer.disconnect();
      session.post('Profiler.stop', (error, { profile }) => {
        if (error !== null) return reject(error);
        const times = { elapsedMs, userMs: user / 1000, systemMs: system / 1000 };
        resolve({ kind: 'cpu', ...times, profile, lagMs, collections, collectionMs });
      });
    });
}

/** Includes objects that have been collected, because the purpose is to find the sources of GC work. */
function beginHeap(session: Session): () => Promise<HeapWindow> {
  const options = { includeObjectsCollectedByMajorGC: true, includeObjectsCollectedByMinorGC: true };
  session.post('HeapProfiler.startSampling', { samplingInterval: HEAP_SAMPLE_BYTES, ...options });
  const startMs = performance.now();
  return () =>
    new Promise((resolve, reject) => {
      session.post('HeapProfiler.stopSampling', (error, { profile }) => {
        if (error !== null) reject(error);
        else resolve({ kind: 'heap', elapsedMs: performance.now() - startMs, profile });
      });
    });
}
