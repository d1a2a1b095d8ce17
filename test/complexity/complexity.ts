/**
 * Detects quadratic complexity. Each scenario runs at size n and at size 10n, and the step counts of each
 * function are compared.
 *
 * Ten times the size may cost ten times the steps, or somewhat more if a tree gains a level. A copy inside a
 * loop costs a hundred times as much. Functions are compared individually, because a cheap quadratic function
 * is hidden by expensive linear ones until the input is very large.
 */
import { BODY_LIMITS, type BodyLimits } from '../../src/slot/model/value-body.js';
import { setProbeListener } from '../sim/probes.js';
import { QuietCluster } from './quiet-cluster.js';
import { StepCounter, type Steps } from './steps.js';

export interface Scenario<Fixture = QuietCluster> {
  readonly name: string;
  /** Runs the scenario at size n. Steps before the call of `startCounting` are ignored. */
  run(fixture: Fixture, n: number, startCounting: () => void): Promise<void>;
}

/** Creates the fixture in which the scenarios run one after another. Each size gets a new fixture. */
export interface Environment<Fixture> {
  open(n: number): Promise<Fixture>;
  close(fixture: Fixture): void;
}

/** Two nodes that each hold half of the keys. */
export const CLUSTER: Environment<QuietCluster> = {
  async open() {
    const cluster = new QuietCluster({ machines: 2, replicas: 1, slots: 4 });
    setProbeListener(cluster.sim);
    await cluster.start();
    return cluster;
  },
  close(cluster) {
    setProbeListener(undefined);
    cluster.stop();
  },
};

/** For scenarios that need no cluster. */
export const NO_ENVIRONMENT: Environment<undefined> = { open: async () => undefined, close: () => {} };

const FACTOR = 10;
/** Roughly the geometric mean of the growth factors of n log n and of n squared. */
const GROWTH_FACTOR_MAX = 40;
/**
 * Up to this many steps per element are ignored, so that a function that only runs for larger values is not
 * reported.
 */
const NEGLIGIBLE_STEPS_PER_ELEMENT = 20;

/**
 * Code whose cost per element is limited, but by a limit that small sizes do not reach. A block of the scan
 * index holds 8 KiB, and replies below 32 KiB are not measured. A wait queue is limited by the number of
 * clients, and is shifted in one operation. The memory engine is only used by the simulator.
 */
const EXEMPT = [
  'slot/state/scan/scan-index-block.js',
  'slot/blocked/wait-queue.js',
  'resp/encoder.js estimateReplyBytes',
  'resp/encoder.js sumBytes',
  'storage/engine/memory-engine.js',
];

/**
 * Low enough that the smaller size also fills leaf and inner pages, so that both sizes use the same code
 * paths.
 */
export const SMALL_PAGES: BodyLimits = {
  inlineEntriesMax: 8,
  inlineBytesMax: 256,
  pageBytesTarget: 256,
  stringBytesMax: 1024,
  chunkBytes: 256,
};

/** Returns one line for each scenario in which a function's step count grows too fast. */
export async function findQuadraticGrowth<Fixture>(
  environment: Environment<Fixture>,
  n: number,
  scenarios: readonly Scenario<Fixture>[],
  counter = new StepCounter(),
): Promise<readonly string[]> {
  const usual = { ...BODY_LIMITS };
  Object.assign(BODY_LIMITS, SMALL_PAGES);
  counter.start();
  try {
    const small = await runAll(environment, n, scenarios, counter);
    const large = await runAll(environment, n * FACTOR, scenarios, counter);
    return scenarios.flatMap(({ name }, at) => compareSteps(name, n, small[at]!, large[at]!));
  } finally {
    counter.stop();
    Object.assign(BODY_LIMITS, usual);
  }
}

async function runAll<Fixture>(
  environment: Environment<Fixture>,
  n: number,
  scenarios: readonly Scenario<Fixture>[],
  counter: StepCounter,
): Promise<Steps[]> {
  const fixture = await environment.open(n);
  try {
    const steps: Steps[] = [];
    for (const { name, run } of scenarios) {
      counter.take();
      await run(fixture, n, () => void counter.take()).catch((cause) => {
        throw new Error(`${name}, at size ${n}`, { cause });
      });
      steps.push(counter.take());
    }
    return steps;
  } finally {
    environment.close(fixture);
  }
}

function compareSteps(name: string, n: number, small: Steps, large: Steps): readonly string[] {
  const grown = [...large]
    .map(([where, steps]) => ({ where, steps, before: small.get(where) ?? 0 }))
    .map((one) => ({ ...one, factor: one.steps / Math.max(one.before, n * NEGLIGIBLE_STEPS_PER_ELEMENT) }))
    .filter(
      ({ where, factor }) => factor > GROWTH_FACTOR_MAX && !EXEMPT.some((file) => where.startsWith(file)),
    )
    .sort((one, other) => other.factor - one.factor);
  const [worst] = grown;
  if (worst === undefined) return [];
  const { where, before, steps } = worst;
  return [
    `${name}: ${where} takes ${Math.round(before)} steps for ${n}, ${Math.round(steps)} for ${n * FACTOR}`,
  ];
}
