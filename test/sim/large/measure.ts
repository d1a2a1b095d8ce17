/** Lets events befall a large cluster, and counts what each costs a node and the manager. */
import { StepCounter } from '../../growth/steps.js';
import type { Owner } from '../scheduler.js';
import { EVENTS, type LargeEvent } from './events.js';
import { type LargeShape, LargeWorld } from './large-world.js';

/** Of each node, on the average, or of the manager. */
export interface Cost {
  readonly messages: number;
  readonly bytes: number;
  /** Written to files. */
  readonly savedBytes: number;
  /** The manager's are those of `src/pm/`; the rest is the nodes'. */
  readonly steps: number;
}

export interface Measured {
  readonly what: string;
  /** Of virtual time. */
  readonly seconds: number;
  readonly node: Cost;
  readonly manager: Cost;
  /** Messages of a node that only say that it lives. */
  readonly heartbeats: number;
  /** Steps by function, the most first. */
  readonly functions: readonly (readonly [name: string, steps: number])[];
}

export interface MeasureOptions extends LargeShape {
  /** A start comes before them in any case. */
  readonly events: readonly LargeEvent[];
  readonly say?: ((line: string) => void) | undefined;
}

/** What V8 counts: to weigh each copy, too, would take longer than the events. */
export function largeCounter(): StepCounter {
  return new StepCounter(undefined, false);
}

/** `counter` has been started: once for all that is compared, for V8 counts less of what it has optimized before. */
export async function* measure(options: MeasureOptions, counter: StepCounter): AsyncGenerator<Measured> {
  const world = new LargeWorld(options, options.say);
  try {
    for (const event of new Set([EVENTS['start']!, ...options.events])) {
      world.traffic.take();
      counter.take();
      const { nowMs } = world.scheduler;
      const what = await event.run(world);
      const seconds = (world.scheduler.nowMs - nowMs) / 1000;
      yield { what, seconds, ...costsOf(world, counter) };
    }
  } finally {
    world.stop();
  }
}

function costsOf(world: LargeWorld, counter: StepCounter): Omit<Measured, 'what' | 'seconds'> {
  const functions = [...counter.take()].sort(([, one], [, other]) => other - one);
  const { nodes, manager, heartbeats } = world.traffic.take();
  const count = world.machines.length;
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

/** Shares of a core that the manager and all nodes together take while nothing happens, of real processor time for virtual time. */
export async function measureRest(
  shape: LargeShape,
  ms = 30_000,
): Promise<{ readonly manager: number; readonly nodes: number }> {
  const world = new LargeWorld(shape);
  await EVENTS['start']!.run(world);
  const usedUs = { manager: 0, nodes: 0 };
  let beforeUs = processorUs();
  world.scheduler.afterEvent = (owner: Owner | undefined) => {
    const nowUs = processorUs();
    usedUs[world.isManagers(owner) ? 'manager' : 'nodes'] += nowUs - beforeUs;
    beforeUs = nowUs;
  };
  await world.pass(ms);
  world.stop();
  return { manager: usedUs.manager / 1000 / ms, nodes: usedUs.nodes / 1000 / ms };
}

function processorUs(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}
