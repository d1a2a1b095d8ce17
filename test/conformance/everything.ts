/**
 * Generated sequences of all commands on replicas of a slot (replicas.ts), compared reply by reply with a real Redis; those that Debian's
 * doesn't have with whole values in memory, which know no pages and no restarts.
 *
 * Commands go to both sides in batches, so that neither waits for the other.
 */
import assert from 'node:assert/strict';
import type { Protocol } from '../../src/resp/encoder.js';
import type { Reply } from '../../src/resp/reply.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import type { Argv } from '../commands/harness.js';
import { ModelMachine, RedisMachine } from './machines.js';
import { assertAlike, assertSame } from './pair.js';
import { randomEverything } from './random-everything.js';
import { randomModules, randomNewer } from './random-newer.js';
import { Replicas } from './replicas.js';
import { lone, type Machine, type Step, stepsOf } from './steps.js';

const BATCH = 100;
/** One seed in so many goes to the model. */
export const NEWER = 5;

/** Fails with the seed and the number of the command. `isOfModules`: documents, filters and sketches alone, beside the model. */
export async function compareEverything(seed: number, commands: number, isOfModules = false): Promise<void> {
  const isNewer = isOfModules || seed % NEWER === 0;
  const protocol = (seed % NEWER === 0 ? seed / NEWER : seed) % 2 === 0 ? 2 : 3;
  const other = isNewer ? new ModelMachine(protocol) : await RedisMachine.start(protocol);
  try {
    const replicas = await Replicas.open(seed, protocol);
    const generate = isOfModules ? randomModules : isNewer ? randomNewer : randomEverything;
    const steps = stepsOf(seed, generate(seed, commands));
    const run = new Run(seed, protocol, replicas, other, isNewer ? passingTime(seed) : Date.now);
    for (let batch = take(steps); batch.length > 0; batch = take(steps)) {
      await run.compare(batch);
      if (!isNewer) await run.exchange();
    }
    await replicas.compare();
  } finally {
    await other.stop();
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

/** Beside the model the test has time to itself: it passes in steps in which keys and fields die. */
function passingTime(seed: number): () => number {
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
    private readonly other: Machine,
    private readonly now: () => number,
  ) {
    this.random = seededRandom(seed, 10);
  }

  async compare(steps: readonly Step[]): Promise<void> {
    const nowMs = this.now();
    const [theirs, ours] = await Promise.all([this.other.run(steps, nowMs), this.replicas.run(steps, nowMs)]);
    steps.forEach(({ commands }, step) => {
      for (const [i, argv] of commands.entries()) {
        this.compareOne(argv, theirs[step]![i]!, ours[step]![i]!);
      }
    });
  }

  /** Each side restores what the other one dumps, in place of another value. */
  async exchange(): Promise<void> {
    const to = this.keyOfDump();
    // Streams go from there to `y`, where a sorted set of one score is to be.
    const from = to.toString() === 'x' ? to : this.keyOfDump();
    const dump = [lone([Buffer.from('dump'), from])];
    const nowMs = this.now();
    const [[theirs], [ours]] = [await this.other.run(dump, nowMs), await this.replicas.run(dump, nowMs)];
    const payloads = [theirs![0]!, ours![0]!].map((reply) =>
      reply.kind === 'bulk' ? reply.bytes : undefined,
    );
    assert.equal(payloads[0] === undefined, payloads[1] === undefined, this.scenario());
    if (payloads[0] === undefined || payloads[1] === undefined) return;
    const restore = (payload: Buffer): readonly Step[] => [
      lone([Buffer.from('restore'), to, Buffer.from('0'), payload, Buffer.from('replace')]),
    ];
    const [[first], [second]] = [
      await this.other.run(restore(payloads[1]), nowMs),
      await this.replicas.run(restore(payloads[0]), nowMs),
    ];
    this.compareOne([Buffer.from('restore'), to], first![0]!, second![0]!);
  }

  private keyOfDump(): Buffer {
    return Buffer.from(DUMPED[this.random.below(DUMPED.length)]!);
  }

  private compareOne(argv: Argv, theirs: Reply, ours: Reply): void {
    this.done++;
    const alike = this.other instanceof ModelMachine ? assertSame : assertAlike;
    alike(this.protocol, argv, theirs, ours, () => this.scenario());
  }

  private scenario(): string {
    return `seed ${this.seed}, command ${this.done}`;
  }
}
