/** Runs events on a large simulated cluster, and measures their cost for the nodes and for PM. */
import { StepCounter } from '../../complexity/steps.js';
import type { Owner } from '../scheduler.js';
import { EVENTS, type LargeEvent } from './events.js';
import { LargeCluster, type LargeShape } from './large-cluster.js';

/** The average cost per node, or the cost for PM. */
export interface Cost {
  readonly messages: number;
  readonly bytes: number;
  /** Written to files. */
  readonly savedBytes: number;
  /** Steps in `src/pm/` are attributed to PM, and all others to the nodes. */
  readonly steps: number;
}

export interface Measured {
  readonly what: string;
  /** Duration in virtual time. */
  readonly seconds: number;
  readonly node: Cost;
  readonly manager: Cost;
  /** Number of heartbeats per node. */
  readonly heartbeats: number;
  /** Steps by function, in descending order. */
  readonly functions: readonly (readonly [name: string, steps: number])[];
}

export interface MeasureOptions extends LargeShape {
  /** The `start` event always runs first. */
  readonly events: readonly LargeEvent[];
  readonly logLine?: ((line: string) => void) | undefined;
}

/**
 * Returns a counter that uses only V8's block counts. Also counting copied elements would take longer than
 * the events.
 */
export function largeCounter(): StepCounter {
  return new StepCounter(undefined, false);
}

/**
 * Runs the events and yields their costs. Start `counter` once for all runs that are compared, because V8
 * undercounts code that it optimized earlier.
 */
export async function* measure(options: MeasureOptions, counter: StepCounter): AsyncGenerator<Measured> {
  const sim = new LargeCluster(options, options.logLine);
  try {
    for (const event of new Set([EVENTS['start']!, ...options.events])) {
      sim.traffic.take();
      counter.take();
      const { nowMs } = sim.scheduler;
      const what = await event.run(sim);
      const seconds = (sim.scheduler.nowMs - nowMs) / 1000;
      yield { what, seconds, ...costsOf(sim, counter) };
    }
  } finally {
    sim.stop();
  }
}

function costsOf(sim: LargeCluster, counter: StepCounter): Omit<Measured, 'what' | 'seconds'> {
  const functions = [...counter.take()].sort(([, one], [, other]) => other - one);
  const { nodes, manager, heartbeats } = sim.traffic.take();
  const count = sim.machines.length;
  const stepsOf = (isCounted: (name: string) => boolean): number =>
    functions.reduce((sum, [name, steps]) => (isCounted(name) ? sum + steps : sum), 0);
  const average = (key: 'messages' | 'bytes' | 'savedBytes'): number =>
    [...nodes.values()].reduce((sum, amounts) => sum + amounts[key], 0) / count;
  const isManagers = (name: string): boolean => name.startsWith('pm/');
  return {
    node: {
      messages: average('messages'),
      bytes: average('bytes'),
      savedBytes: average('savedBytes'),
      steps: stepsOf((name) => !isManagers(name)) / count,
    },
    manager: { ...manager, steps: stepsOf(isManagers) },
    heartbeats: heartbeats / count,
    functions,
  };
}

/** Measures the idle CPU usage of PM and of all nodes together, as real CPU time per unit of virtual time. */
export async function measureIdleCpu(
  shape: LargeShape,
  ms = 30_000,
): Promise<{ readonly manager: number; readonly nodes: number }> {
  const sim = new LargeCluster(shape);
  await EVENTS['start']!.run(sim);
  const usedUs = { manager: 0, nodes: 0 };
  let beforeUs = cpuUs();
  sim.scheduler.afterEvent = (owner: Owner | undefined) => {
    const nowUs = cpuUs();
    usedUs[sim.isManagers(owner) ? 'manager' : 'nodes'] += nowUs - beforeUs;
    beforeUs = nowUs;
  };
  await sim.advance(ms);
  sim.stop();
  return { manager: usedUs.manager / 1000 / ms, nodes: usedUs.nodes / 1000 / ms };
}

function cpuUs(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}
