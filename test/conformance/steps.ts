/**
 * Groups generated commands into steps. Most steps are a single command. Some are transactions, in which
 * blocking commands return immediately.
 */
import { resolveCommand } from '../../src/commands/core/command-table.js';
import type { Reply } from '../../src/resp/reply.js';
import { type Random, seededRandom } from '../../src/runtime/random.js';
import type { Argv } from '../commands/harness.js';

export interface Step {
  /** If true, the commands run as one MULTI/EXEC transaction. */
  readonly isAtomic: boolean;
  readonly commands: readonly Argv[];
}

/** Runs steps and returns one reply for each command of each step. */
export interface StepRunner {
  run(steps: readonly Step[], nowMs: number): Promise<readonly (readonly Reply[])[]>;
  stop(): Promise<void>;
}

export function singleCommand(argv: Argv): Step {
  return { isAtomic: false, commands: [argv] };
}

/** One in this many steps is a transaction. The next constant limits its length. */
const ATOMIC_ONE_IN = 15;
const ATOMIC_MAX = 5;

const BLOCKING_COMMANDS = [
  ['blpop', 'l:0', 'l:1', '0'],
  ['brpop', 'l:1', 'a', '0'],
  ['blmove', 'l:0', 'l:1', 'left', 'right', '0'],
  ['brpoplpush', 'l:1', 'l:0', '0'],
  ['blmpop', '0', '2', 'l:0', 'l:1', 'right', 'count', '2'],
  ['bzpopmin', 'z:0', 'a', '0'],
  ['bzpopmax', 'z:1', 'z:0', '0'],
  ['bzmpop', '0', '2', 'z:0', 'z:1', 'max', 'count', '2'],
  ['xread', 'block', '0', 'streams', 'x', '$'],
].map((args) => args.map((arg) => Buffer.from(arg)));

const BLOCK = [Buffer.from('block'), Buffer.from('0')];

/** Groups `commands` into steps. */
export function* stepsOf(seed: number, commands: Iterator<Argv, unknown>): Generator<Step> {
  const random = seededRandom(seed, 9);
  for (let next = commands.next(); !next.done; next = commands.next()) {
    if (random.below(ATOMIC_ONE_IN) > 0 || !canBeQueued(next.value)) {
      yield singleCommand(next.value);
      continue;
    }
    yield { isAtomic: true, commands: [next.value, ...takeMoreCommands(random, commands)] };
  }
}

function takeMoreCommands(random: Random, commands: Iterator<Argv, unknown>): Argv[] {
  const found: Argv[] = [];
  for (let left = random.below(ATOMIC_MAX); left > 0; left--) {
    const next = commands.next();
    if (next.done) break;
    if (random.below(3) === 0) found.push(BLOCKING_COMMANDS[random.below(BLOCKING_COMMANDS.length)]!);
    if (canBeQueued(next.value)) found.push(withBlockOption(next.value));
  }
  return found;
}

function withBlockOption(argv: Argv): Argv {
  const isReading = ['xread', 'xreadgroup'].includes(argv[0]!.toString());
  const streams = argv.findIndex((arg) => arg.toString() === 'streams');
  return isReading && streams > 0 ? argv.toSpliced(streams, 0, ...BLOCK) : argv;
}

/** A command that cannot be queued would abort the entire transaction. */
function canBeQueued(argv: Argv): boolean {
  return resolveCommand(argv).kind !== 'rejected';
}
