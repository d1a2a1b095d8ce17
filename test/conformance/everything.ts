/**
 * Runs generated sequences of all commands on the replicas of a slot (replicas.ts), and compares every reply
 * with a real Redis. Commands that Debian's Redis lacks are compared with an in-memory model, which has no
 * pages and no restarts.
 *
 * Commands are sent to both sides in batches, so that neither waits for the other.
 */
import assert from 'node:assert/strict';
import type { Protocol } from '../../src/resp/encoder.js';
import type { Reply } from '../../src/resp/reply.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import type { Argv } from '../commands/harness.js';
import { assertEquivalent, assertSame } from './pair.js';
import { randomEverything } from './random-everything.js';
import { randomModules, randomNewer } from './random-newer.js';
import { ModelReference, RedisReference } from './references.js';
import { Replicas } from './replicas.js';
import { type Step, type StepRunner, singleCommand, stepsOf } from './steps.js';

const BATCH = 100;
/** Seeds that are a multiple of this are compared with the model. */
export const MODEL_SEED_INTERVAL = 5;

/**
 * Runs one seed, and fails with the seed and the command number. With `modulesOnly`, generates only JSON,
 * filter and sketch commands and compares them with the model.
 */
export async function compareEverything(seed: number, commands: number, modulesOnly = false): Promise<void> {
  const isNewer = modulesOnly || seed % MODEL_SEED_INTERVAL === 0;
  const protocol = (seed % MODEL_SEED_INTERVAL === 0 ? seed / MODEL_SEED_INTERVAL : seed) % 2 === 0 ? 2 : 3;
  const reference = isNewer ? new ModelReference(protocol) : await RedisReference.start(protocol);
  try {
    const replicas = await Replicas.open(seed, protocol);
    const generate = modulesOnly ? randomModules : isNewer ? randomNewer : randomEverything;
    const steps = stepsOf(seed, generate(seed, commands));
    const run = new Run(seed, protocol, replicas, reference, isNewer ? simulatedClock(seed) : Date.now);
    for (let batch = take(steps); batch.length > 0; batch = take(steps)) {
      await run.compare(batch);
      if (!isNewer) await run.exchangeDumps();
    }
    await replicas.compare();
  } finally {
    await reference.stop();
  }
}

function take(steps: Iterator<Step, unknown>): Step[] {
  const batch: Step[] = [];
  while (batch.length < BATCH) {
    const next = steps.next();
    if (next.done) break;
    batch.push(next.value);
  }
  return batch;
}

/**
 * Returns a simulated clock for runs against the model. It advances in steps that are large enough for keys
 * and fields to expire.
 */
function simulatedClock(seed: number): () => number {
  const random = seededRandom(seed, 11);
  let nowMs = 1_700_000_000_000;
  return () => {
    nowMs += random.below(400);
    return nowMs;
  };
}

const DUMPED = ['a', 'b', 'h:0', 'h:1', 's:0', 's:1', 'z:0', 'z:1', 'l:0', 'l:1', 'x', 'g:0'];

class Run {
  private readonly random: Random;
  private done = 0;

  constructor(
    private readonly seed: number,
    private readonly protocol: Protocol,
    private readonly replicas: Replicas,
    private readonly reference: StepRunner,
    private readonly now: () => number,
  ) {
    this.random = seededRandom(seed, 10);
  }

  async compare(steps: readonly Step[]): Promise<void> {
    const nowMs = this.now();
    const [theirs, ours] = await Promise.all([
      this.reference.run(steps, nowMs),
      this.replicas.run(steps, nowMs),
    ]);
    steps.forEach(({ commands }, step) => {
      for (const [i, argv] of commands.entries()) {
        this.compareOne(argv, theirs[step]![i]!, ours[step]![i]!);
      }
    });
  }

  /** Makes each side restore the other side's dump over another key. */
  async exchangeDumps(): Promise<void> {
    const to = this.keyOfDump();
    // A stream key may be renamed to `y`, which must only hold sorted sets with a single score.
    const from = to.toString() === 'x' ? to : this.keyOfDump();
    const dump = [singleCommand([Buffer.from('dump'), from])];
    const nowMs = this.now();
    const [[theirs], [ours]] = [await this.reference.run(dump, nowMs), await this.replicas.run(dump, nowMs)];
    const payloads = [theirs![0]!, ours![0]!].map((reply) =>
      reply.kind === 'bulk' ? reply.bytes : undefined,
    );
    assert.equal(payloads[0] === undefined, payloads[1] === undefined, this.scenario());
    if (payloads[0] === undefined || payloads[1] === undefined) return;
    const restore = (payload: Buffer): readonly Step[] => [
      singleCommand([Buffer.from('restore'), to, Buffer.from('0'), payload, Buffer.from('replace')]),
    ];
    const [[first], [second]] = [
      await this.reference.run(restore(payloads[1]), nowMs),
      await this.replicas.run(restore(payloads[0]), nowMs),
    ];
    this.compareOne([Buffer.from('restore'), to], first![0]!, second![0]!);
  }

  private keyOfDump(): Buffer {
    return Buffer.from(DUMPED[this.random.below(DUMPED.length)]!);
  }

  private compareOne(argv: Argv, theirs: Reply, ours: Reply): void {
    this.done++;
    const scenario = (): string => this.scenario();
    if (this.reference instanceof ModelReference) assertSame(this.protocol, argv, theirs, ours, scenario);
    else if (!differsInValidationOrder(argv, theirs, ours))
      assertEquivalent(this.protocol, argv, theirs, ours, scenario);
  }

  private scenario(): string {
    return `seed ${this.seed}, command ${this.done}`;
  }
}

/** In BITCOUNT and BITPOS, Redis 7.0 looks up the key before it checks the arguments (corpus-redis-8.ts). */
function differsInValidationOrder([name]: Argv, theirs: Reply, ours: Reply): boolean {
  if (ours.kind !== 'error' || !/^bit(count|pos)$/.test(`${name}`)) return false;
  const isMissingKey = theirs.kind === 'integer' && theirs.value <= 0;
  const isWrongType = theirs.kind === 'error' && theirs.text.startsWith('WRONGTYPE');
  return (isMissingKey || isWrongType) && /^ERR (syntax error|value is not an integer)/.test(ours.text);
}
