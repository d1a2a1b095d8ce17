/**
 * Does the work grow with what is asked for, or with its square? Stories are told with n parts and with ten times as many, and the steps of
 * each function are compared.
 *
 * Ten times the parts may cost ten times the steps, and somewhat more where trees grow by a level; a copy inside a loop costs a hundred times as
 * many. Functions are judged one by one, because one that is quick hides among the slow ones until its user has a million parts.
 */
import { BODY_LIMITS, type BodyLimits } from '../../src/slot/model/value-body.js';
import { probe } from '../sim/probes.js';
import { QuietCluster } from './quiet-cluster.js';
import { StepCounter, type Steps } from './steps.js';

export interface Scenario<Stage = QuietCluster> {
  readonly name: string;
  /** Tells it with n parts. What it does before `begin` is not counted. */
  tell(stage: Stage, n: number, begin: () => void): Promise<void>;
}

/** Where stories are told, one after the other: a new one for each n. */
export interface Theatre<Stage> {
  open(n: number): Promise<Stage>;
  close(stage: Stage): void;
}

/** Two nodes that have half of the keys each. */
export const CLUSTER: Theatre<QuietCluster> = {
  async open() {
    const cluster = new QuietCluster({ machines: 2, replicas: 1, slots: 4 });
    probe(cluster.world);
    await cluster.start();
    return cluster;
  },
  close(cluster) {
    probe(undefined);
    cluster.stop();
  },
};

/** For what needs no cluster. */
export const NOWHERE: Theatre<undefined> = { open: async () => undefined, close: () => {} };

const FACTOR = 10;
/** Halfway, by factors, between n log n and its square. */
const STEEPER = 40;
/** So many steps for each part are as good as none: a function that only larger values need is no news. */
const STEPS_A_PART = 20;

/**
 * Bounded for each part, but by more than few parts reach: a block of keys' names has 8 KiB; a reply of less than 32 KiB isn't measured.
 * A line of waiting clients is no longer than a node has clients, and moves up in one piece. And the engine in memory is the simulator's.
 */
const LEFT_OUT = [
  'slot/state/names-block.js',
  'slot/blocked/line.js',
  'resp/encoder.js replyBytes',
  'resp/encoder.js sumBytes',
  'storage/engine/memory-engine.js',
];

/** So low that the smaller of two values fills pages too, and their inner ones: it would grow by other rules. */
const SMALL_PAGES: BodyLimits = {
  inlineEntriesMax: 8,
  inlineBytesMax: 256,
  pageBytesTarget: 256,
  stringBytesMax: 1024,
  chunkBytes: 256,
};

/** One line for each story in which something grows too fast: what, and how often it ran. */
export async function tooSteep<Stage>(
  theatre: Theatre<Stage>,
  n: number,
  scenarios: readonly Scenario<Stage>[],
  counter = new StepCounter(),
): Promise<readonly string[]> {
  const usual = { ...BODY_LIMITS };
  Object.assign(BODY_LIMITS, SMALL_PAGES);
  counter.start();
  try {
    const few = await tellAll(theatre, n, scenarios, counter);
    const many = await tellAll(theatre, n * FACTOR, scenarios, counter);
    return scenarios.flatMap(({ name }, at) => judge(name, n, few[at]!, many[at]!));
  } finally {
    counter.stop();
    Object.assign(BODY_LIMITS, usual);
  }
}

async function tellAll<Stage>(
  theatre: Theatre<Stage>,
  n: number,
  scenarios: readonly Scenario<Stage>[],
  counter: StepCounter,
): Promise<Steps[]> {
  const stage = await theatre.open(n);
  try {
    const steps: Steps[] = [];
    for (const { name, tell } of scenarios) {
      counter.take();
      await tell(stage, n, () => void counter.take()).catch((cause) => {
        throw new Error(`${name}, with ${n} parts`, { cause });
      });
      steps.push(counter.take());
    }
    return steps;
  } finally {
    theatre.close(stage);
  }
}

function judge(name: string, n: number, few: Steps, many: Steps): readonly string[] {
  const grown = [...many]
    .map(([where, steps]) => ({ where, steps, before: few.get(where) ?? 0 }))
    .map((one) => ({ ...one, factor: one.steps / Math.max(one.before, n * STEPS_A_PART) }))
    .filter(({ where, factor }) => factor > STEEPER && !LEFT_OUT.some((file) => where.startsWith(file)))
    .sort((one, other) => other.factor - one.factor);
  const [worst] = grown;
  if (worst === undefined) return [];
  const { where, before, steps } = worst;
  return [
    `${name}: ${where} takes ${Math.round(before)} steps for ${n}, ${Math.round(steps)} for ${n * FACTOR}`,
  ];
}
