/**
 * PFDEBUG and PFSELFTEST: what a HyperLogLog is made of, for those who compare it with Redis' own, and whether this build counts well.
 */
import { array, bulk, error, integer, OK, type Reply, simple } from '../../resp/reply.js';
import { isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type LocalRow, type WriteRow } from '../core/command-spec.js';
import { quoted } from '../core/errors.js';
import { keyAt, keys } from '../core/key-specs.js';
import {
  cardinality,
  isDense,
  noRegisters,
  Runs,
  registersOf,
  sketchOf,
  withElements,
} from './hll-encoding.js';
import { DAMAGED, putSketch, sketchAt } from './hyperloglog.js';

const pfdebug = {
  name: 'pfdebug',
  summary: 'Internal commands for debugging HyperLogLog values.',
  since: '2.8.9',
  level: 2,
  group: 'hyperloglog',
  complexity: 'N/A',
  arity: 3,
  ...traits('hyperloglog', ['write', 'denyoom', 'admin']),
  keys: keys(keyAt(2, 'RW', 'access')),
  write(txn, [, subcommand, key]): Reply {
    const sketch = sketchAt(txn, key!);
    if (sketch === undefined) throw new CommandError('ERR The specified key does not exist');
    const registers = registersOf(sketch);
    if (registers === undefined) throw new CommandError(DAMAGED);
    const becomeDense = (): void => {
      if (!isDense(sketch)) putSketch(txn, key!, sketchOf(registers, true));
    };
    if (isWord(subcommand!, 'encoding')) return simple(isDense(sketch) ? 'dense' : 'sparse');
    if (isWord(subcommand!, 'getreg')) {
      becomeDense();
      return array([...registers].map((value) => integer(value)));
    }
    if (isWord(subcommand!, 'todense')) {
      becomeDense();
      return integer(isDense(sketch) ? 0 : 1);
    }
    if (!isWord(subcommand!, 'decode'))
      throw new CommandError(`ERR Unknown PFDEBUG subcommand '${quoted(subcommand!)}'`);
    if (isDense(sketch)) throw new CommandError('ERR HLL encoding is not sparse');
    return bulk(Buffer.from(runsOf(sketch).join(' ')));
  },
} as const satisfies WriteRow;

/** Redis' own notation: a long run of zeros takes two bytes. */
function runsOf(sketch: Buffer): readonly string[] {
  const shown: string[] = [];
  for (const runs = new Runs(sketch); runs.next(); ) {
    const { value, from, to, at, end } = runs;
    shown.push(value > 0 ? `v:${value},${to - from}` : `${end - at === 2 ? 'Z' : 'z'}:${to - from}`);
  }
  return shown;
}

const pfselftest = {
  name: 'pfselftest',
  summary: 'An internal command for testing HyperLogLog values.',
  since: '2.8.9',
  group: 'hyperloglog',
  complexity: 'N/A',
  arity: 1,
  ...traits('hyperloglog', ['admin']),
  local: () => failureOf(SELF_TEST_ELEMENTS) ?? OK,
} as const satisfies LocalRow;

const SELF_TEST_ELEMENTS = [10, 100, 1000, 10_000];
/** Largest error of the estimate, whose standard error is 0.81 %. */
const ERROR_MAX = 0.04;

/** Both encodings must hold the same, and count about as many as there are. */
function failureOf(counts: readonly number[]): Reply | undefined {
  for (const count of counts) {
    const elements: Args = Array.from({ length: count }, (_, i) => Buffer.from(`element ${i}`));
    const [dense, other] = [true, false].map((isFull) => {
      return registersOf(withElements(sketchOf(noRegisters(), isFull), elements)!)!;
    });
    const estimate = cardinality(dense!);
    if (!Buffer.from(dense!).equals(other!) || Math.abs(estimate - count) > Math.max(1, count * ERROR_MAX))
      return error(`ERR TESTFAILED ${count} elements are counted as ${estimate}`);
  }
  return undefined;
}

export const hyperloglogDebugRows = [pfdebug, pfselftest] as const;
