/**
 * Commands as clients send them in bulk: one by one, and now and then several as one transaction, where commands that wait for
 * something answer at once.
 */
import { resolveCommand } from '../../src/commands/core/command-table.js';
import type { Reply } from '../../src/resp/reply.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import type { Argv } from '../commands/harness.js';

export interface Step {
  /** Together, as MULTI and EXEC do it. */
  readonly isAtomic: boolean;
  readonly commands: readonly Argv[];
}

/** Whoever runs steps: a reply for each command of each step. */
export interface Machine {
  run(steps: readonly Step[], nowMs: number): Promise<readonly (readonly Reply[])[]>;
  stop(): Promise<void>;
}

export function lone(argv: Argv): Step {
  return { isAtomic: false, commands: [argv] };
}

/** One in so many, and so long at most. */
const ATOMIC = 15;
const ATOMIC_MAX = 5;

const WAITING = [
  ['blpop', 'l:0', 'l:1', '0'],
  ['brpop', 'l:1', 'a', '0'],
  ['blmove', 'l:0', 'l:1', 'left', 'right', '0'],
  ['brpoplpush', 'l:1', 'l:0', '0'],
  ['blmpop', '0', '2', 'l:0', 'l:1', 'right', 'count', '2'],
  ['bzpopmin', 'z:0', 'a', '0'],
  ['bzpopmax', 'z:1', 'z:0', '0'],
  ['bzmpop', '0', '2', 'z:0', 'z:1', 'max', 'count', '2'],
  ['xread', 'block', '0', 'streams', 'x', '$'],
].map((words) => words.map((word) => Buffer.from(word)));

const BLOCK = [Buffer.from('block'), Buffer.from('0')];

/** `commands`, in steps. */
export function* stepsOf(seed: number, commands: Iterator<Argv, unknown>): Generator<Step> {
  const random = seededRandom(seed, 9);
  for (let next = commands.next(); !next.done; next = commands.next()) {
    if (random.below(ATOMIC) > 0 || !isQueued(next.value)) {
      yield lone(next.value);
      continue;
    }
    yield { isAtomic: true, commands: [next.value, ...more(random, commands)] };
  }
}

function more(random: Random, commands: Iterator<Argv, unknown>): Argv[] {
  const found: Argv[] = [];
  for (let left = random.below(ATOMIC_MAX); left > 0; left--) {
    const next = commands.next();
    if (next.done) break;
    if (random.below(3) === 0) found.push(WAITING[random.below(WAITING.length)]!);
    if (isQueued(next.value)) found.push(waiting(next.value));
  }
  return found;
}

function waiting(argv: Argv): Argv {
  const isReading = ['xread', 'xreadgroup'].includes(argv[0]!.toString());
  const streams = argv.findIndex((word) => word.toString() === 'streams');
  return isReading && streams > 0 ? argv.toSpliced(streams, 0, ...BLOCK) : argv;
}

/** What isn't would end the whole transaction. */
function isQueued(argv: Argv): boolean {
  return resolveCommand(argv).kind !== 'rejected';
}
