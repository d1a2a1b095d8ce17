/**
 * HyperLogLog commands: PFADD, PFCOUNT and PFMERGE.
 *
 * Unlike in Redis, PFCOUNT does not cache its result in the value, so it is a pure read.
 */
import { integer, OK, type Reply } from '../../resp/reply.js';
import type { StringRecord, Txn, View } from '../../slot/model/txn.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { INSERT_KEY, keyAt, keys, keysFrom } from '../core/key-specs.js';
import {
  addElements,
  cachedCardinality,
  cardinality,
  EMPTY_SKETCH,
  emptyRegisters,
  encodeSketch,
  isDense,
  isSketch,
  mergeRegisters,
  type Registers,
  sketchCardinality,
} from './hll-encoding.js';
import { plainString } from './string.js';
import { getStringRecord, stringRecordBytes } from './value.js';

export const CORRUPT_HLL = 'INVALIDOBJ Corrupted HLL object detected';

export function readSketch(view: View, key: Buffer): Buffer | undefined {
  const record = getStringRecord(view, key);
  if (record === undefined) return undefined;
  const bytes = stringRecordBytes(view, key, record);
  if (!isSketch(bytes)) throw new CommandError('WRONGTYPE Key is not a valid HyperLogLog string value.');
  return bytes;
}

/** Stores a sketch and preserves the key's expiry. */
export function putSketch(txn: Txn, key: Buffer, value: Buffer): void {
  const old: StringRecord | undefined = getStringRecord(txn, key);
  txn.put(key, old === undefined ? plainString(value) : { ...old, value });
}

const pfadd = {
  name: 'pfadd',
  summary: "Adds elements to a HyperLogLog key. Creates the key if it doesn't exist.",
  since: '2.8.9',
  level: 2,
  group: 'hyperloglog',
  complexity: 'O(1) to add every element.',
  arity: -2,
  ...flagsAndCategories('hyperloglog', ['write', 'denyoom', 'fast']),
  keys: INSERT_KEY,
  write(txn, args) {
    const old = readSketch(txn, args[1]!);
    const next = addElements(old ?? EMPTY_SKETCH, args.slice(2));
    if (next === undefined) throw new CommandError(CORRUPT_HLL);
    if (next === old) return integer(0);
    putSketch(txn, args[1]!, next);
    return integer(1);
  },
} as const satisfies WriteCommand;

const pfcount = {
  name: 'pfcount',
  summary: 'Returns the approximated cardinality of the sets observed by the HyperLogLog keys.',
  since: '2.8.9',
  level: 2,
  group: 'hyperloglog',
  complexity: 'O(N) with N being the number of keys. Each key has 16,384 registers to merge.',
  arity: -2,
  ...flagsAndCategories('hyperloglog', ['readonly']),
  keys: keys(keysFrom(1, 'RW', 'access')),
  read(view, args): Reply {
    const sources = args.slice(1);
    view.prefetch(sources);
    if (sources.length > 1) return integer(cardinality(mergeSketches(view, sources).registers));
    const sketch = readSketch(view, sources[0]!);
    const count = sketch === undefined ? 0 : (cachedCardinality(sketch) ?? sketchCardinality(sketch));
    if (count === undefined) throw new CommandError(CORRUPT_HLL);
    return integer(count);
  },
} as const satisfies ReadCommand;

/** Merges the sketches at the given keys by taking the maximum of each register. */
function mergeSketches(
  view: View,
  sources: Args,
): { readonly registers: Registers; readonly anyDense: boolean } {
  const registers = emptyRegisters();
  let anyDense = false;
  for (const key of sources) {
    const bytes = readSketch(view, key);
    if (bytes === undefined) continue;
    if (!mergeRegisters(registers, bytes)) throw new CommandError(CORRUPT_HLL);
    anyDense ||= isDense(bytes);
  }
  return { registers, anyDense };
}

const pfmerge = {
  name: 'pfmerge',
  summary: 'Merges one or more HyperLogLog values into a single key.',
  since: '2.8.9',
  level: 2,
  group: 'hyperloglog',
  complexity: 'O(N) to merge N HyperLogLogs.',
  arity: -2,
  ...flagsAndCategories('hyperloglog', ['write', 'denyoom']),
  keys: keys(keyAt(1, 'RW', 'access', 'insert'), keysFrom(2, 'RO', 'access')),
  write(txn, args) {
    txn.prefetch(args.slice(1));
    const { registers, anyDense } = mergeSketches(txn, args.slice(1));
    putSketch(txn, args[1]!, encodeSketch(registers, anyDense));
    return OK;
  },
} as const satisfies WriteCommand;

export const hyperloglogCommands = [pfadd, pfcount, pfmerge] as const;
