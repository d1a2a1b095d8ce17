/**
 * A probe that is loaded into a node with `NODE_OPTIONS=--import`. It measures event loop delay, garbage
 * collection and the execution time of commands.
 *
 * Reads and log entries are timed in microseconds. An entry is recorded under the name of its first command.
 * Time spent loading from the storage engine is not included.
 *
 * SIGUSR2 writes the measurements to `$TALUS_PROBE/<pid>.json` and resets them.
 */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PerformanceObserver } from 'node:perf_hooks';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { EntryExecution } from '../../src/slot/apply/entry-execution.js';
import { Counts, recordLoopDelay } from './loop-delay.js';
import { runQueueWaitMs } from './run-queue-wait.js';

/** `delays` is a histogram in milliseconds. `runs` has a histogram in microseconds for each command. */
export interface ProbeDump {
  readonly sequence: number;
  readonly delays: Readonly<Record<string, number>>;
  /** The longest event loop delay, excluding time spent waiting for a CPU core. */
  readonly stallMs: number;
  readonly runs: Readonly<Record<string, Readonly<Record<string, number>>>>;
  readonly gcCount: number;
  readonly gcMaxMs: number;
  readonly gcMs: number;
  readonly memory: NodeJS.MemoryUsage;
}

let stallMs = 0;
let waitsMs = runQueueWaitMs();
const delays = recordLoopDelay((lateMs) => {
  const nowMs = runQueueWaitMs();
  stallMs = Math.max(stallMs, lateMs - (nowMs - waitsMs));
  waitsMs = nowMs;
});
let runs = new Map<string, Counts>();
let sequence = 0;
let gc = { count: 0, ms: 0, maxMs: 0 };

function note(name: string, startMs: number): void {
  let counts = runs.get(name);
  if (counts === undefined) {
    counts = new Counts();
    runs.set(name, counts);
  }
  counts.add((performance.now() - startMs) * 1000);
}

function timeHandlers(): void {
  const { read } = stateMachine;
  stateMachine.read = (view, argv, context) => {
    const startMs = performance.now();
    try {
      return read(view, argv, context);
    } finally {
      note(argv[0]!.toString('latin1').toUpperCase(), startMs);
    }
  };
  // biome-ignore lint/suspicious/noExplicitAny: the method is wrapped whatever its replies are.
  const prototype = EntryExecution.prototype as EntryExecution<any>;
  const { resume } = prototype;
  prototype.resume = function timed() {
    const startMs = performance.now();
    try {
      return resume.call(this);
    } finally {
      const [group] = this.entry.bodies;
      const name = group?.kind === 'step' ? group.command.kind : group?.commands[0]?.[0]?.toString('latin1');
      note(name?.toUpperCase() ?? 'CLOCK', startMs);
    }
  };
}

function dump(directory: string): void {
  const taken: ProbeDump = {
    sequence: ++sequence,
    delays: delays.take(),
    stallMs,
    runs: Object.fromEntries([...runs].map(([name, counts]) => [name, counts.take()])),
    gcCount: gc.count,
    gcMs: gc.ms,
    gcMaxMs: gc.maxMs,
    memory: process.memoryUsage(),
  };
  runs = new Map();
  stallMs = 0;
  gc = { count: 0, ms: 0, maxMs: 0 };
  const file = join(directory, `${process.pid}.json`);
  // Write atomically, because the reader polls for the file.
  writeFileSync(`${file}.new`, JSON.stringify(taken));
  renameSync(`${file}.new`, file);
}

const directory = process.env.TALUS_PROBE;
if (directory !== undefined) {
  mkdirSync(directory, { recursive: true });
  timeHandlers();
  new PerformanceObserver((list) => {
    for (const { duration } of list.getEntries()) {
      gc = { count: gc.count + 1, ms: gc.ms + duration, maxMs: Math.max(gc.maxMs, duration) };
    }
  }).observe({ entryTypes: ['gc'] });
  process.on('SIGUSR2', () => dump(directory));
}
