/**
 * PFDEBUG, which exposes the internals of a HyperLogLog for comparison with Redis, and PFSELFTEST, which
 * checks the accuracy of this implementation.
 */
import { array, bulk, error, integer, OK, type Reply, simple } from '../../resp/reply.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type LocalCommand, type WriteCommand } from '../core/command-spec.js';
import { quoteArg } from '../core/errors.js';
import { keyAt, keys } from '../core/key-specs.js';
import {
  addElements,
  cardinality,
  decodeRegisters,
  emptyRegisters,
  encodeSketch,
  isDense,
  RunIterator,
} from './hll-encoding.js';
import { CORRUPT_HLL, putSketch, readSketch } from './hyperloglog.js';

const pfdebug = {
  name: 'pfdebug',
  summary: 'Internal commands for debugging HyperLogLog values.',
  since: '2.8.9',
  level: 2,
  group: 'hyperloglog',
  complexity: 'N/A',
  arity: 3,
  ...flagsAndCategories('hyperloglog', ['write', 'denyoom', 'admin']),
  keys: keys(keyAt(2, 'RW', 'access')),
  write(txn, [, subcommand, key]): Reply {
    const sketch = readSketch(txn, key!);
    if (sketch === undefined) throw new CommandError('ERR The specified key does not exist');
    const registers = decodeRegisters(sketch);
    if (registers === undefined) throw new CommandError(CORRUPT_HLL);
    const convertToDense = (): void => {
      if (!isDense(sketch)) putSketch(txn, key!, encodeSketch(registers, true));
    };
    if (isKeyword(subcommand!, 'encoding')) return simple(isDense(sketch) ? 'dense' : 'sparse');
    if (isKeyword(subcommand!, 'getreg')) {
      convertToDense();
      return array([...registers].map((value) => integer(value)));
    }
    if (isKeyword(subcommand!, 'todense')) {
      convertToDense();
      return integer(isDense(sketch) ? 0 : 1);
    }
    if (!isKeyword(subcommand!, 'decode'))
      throw new CommandError(`ERR Unknown PFDEBUG subcommand '${quoteArg(subcommand!)}'`);
    if (isDense(sketch)) throw new CommandError('ERR HLL encoding is not sparse');
    return bulk(Buffer.from(formatRuns(sketch).join(' ')));
  },
} as const satisfies WriteCommand;

/** Formats the runs in Redis' notation, in which `Z` is a two-byte run of zeros. */
function formatRuns(sketch: Buffer): readonly string[] {
  const formatted: string[] = [];
  for (const runs = new RunIterator(sketch); runs.next();) {
    const { value, from, to, at, end } = runs;
    formatted.push(value > 0 ? `v:${value},${to - from}` : `${end - at === 2 ? 'Z' : 'z'}:${to - from}`);
  }
  return formatted;
}

const pfselftest = {
  name: 'pfselftest',
  summary: 'An internal command for testing HyperLogLog values.',
  since: '2.8.9',
  group: 'hyperloglog',
  complexity: 'N/A',
  arity: 1,
  ...flagsAndCategories('hyperloglog', ['admin']),
  local: () => runSelfTest(SELF_TEST_ELEMENTS) ?? OK,
} as const satisfies LocalCommand;

const SELF_TEST_ELEMENTS = [10, 100, 1000, 10_000];
/** The maximum tolerated relative error. The standard error of the estimate is 0.81%. */
const ERROR_MAX = 0.04;

/**
 * Checks that both encodings produce the same registers and that the estimate is accurate. Returns an error
 * reply on failure.
 */
function runSelfTest(counts: readonly number[]): Reply | undefined {
  for (const count of counts) {
    const elements: Args = Array.from({ length: count }, (_, i) => Buffer.from(`element ${i}`));
    const [dense, sparse] = [true, false].map((useDense) => {
      return decodeRegisters(addElements(encodeSketch(emptyRegisters(), useDense), elements)!)!;
    });
    const estimate = cardinality(dense!);
    if (!Buffer.from(dense!).equals(sparse!) || Math.abs(estimate - count) > Math.max(1, count * ERROR_MAX))
      return error(`ERR TESTFAILED ${count} elements were estimated as ${estimate}`);
  }
  return undefined;
}

export const hyperloglogDebugCommands = [pfdebug, pfselftest] as const;
