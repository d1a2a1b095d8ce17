/**
 * TALUS.RANGE, which returns the keys of a range-partitioned table in name order, together with their values.
 *
 * Results are paginated: the client requests the next page with the bound that the previous page returned.
 * The handler reads a single slot. The router continues with the next slot until the page is full
 * (`node/routing/range-scan.ts`).
 */

import { encodedBytes } from '../../resp/byte-counter.js';
import { array, bulk, NULL, type Reply } from '../../resp/reply.js';
import { isEmptyInterval } from '../../slot/model/position.js';
import type { KeyRecord, ReadContext, View } from '../../slot/model/txn.js';
import { toLatin1 } from '../../util/bytes.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type CommandSpec, type ReadCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { hashCommands } from '../hashes/hash.js';
import { jsonCommands } from '../json/json.js';
import { listCommands } from '../lists/list.js';
import type { ScriptEngine } from '../scripts/script-engine.js';
import { setCommands } from '../sets/set.js';
import { sortedSetRangeCommands } from '../sorted-sets/range.js';
import { streamCommands } from '../streams/stream.js';
import { stringCommands } from '../strings/string.js';
import { dumpCommands } from './dump.js';
import { exclusiveBound, inclusiveBound, parseInterval } from './key-intervals.js';

const COUNT_DEFAULT = 100;
const COUNT_MAX = 1000;
/**
 * A page ends once it reaches this size, regardless of COUNT, because the next value could be just as large.
 */
const PAGE_BYTES = 1_048_576;
const NOT_RANGE_PARTITIONED =
  'ERR keys of this table lie in the order of their hashes: TALUS.RANGE reads tables that were made by range';

export interface RangeOptions {
  readonly count: number;
  readonly isBackwards: boolean;
}

const range = {
  name: 'talus.range',
  summary: 'Returns the keys of a range-partitioned table and their values, ordered by key name.',
  since: '1.0.0',
  level: 2,
  group: 'generic',
  complexity: 'O(log(N)+M) with M being the size of the result.',
  arity: -3,
  ...flagsAndCategories(['keyspace', 'dangerous'], ['readonly']),
  policy: { request: 'special', response: 'special' },
  routing: 'range',
  validate(args: Args) {
    parseInterval(args[1]!, args[2]!);
    parseRangeOptions(args);
  },
  read: runRange,
} as const satisfies ReadCommand;

export function parseRangeOptions(args: Args): RangeOptions {
  let options: RangeOptions = { count: COUNT_DEFAULT, isBackwards: false };
  for (let at = 3; at < args.length; at++) {
    if (isKeyword(args[at]!, 'rev')) options = { ...options, isBackwards: true };
    else if (isKeyword(args[at]!, 'count') && args[at + 1] !== undefined)
      options = { ...options, count: parseCount(args[++at]!) };
    else throw syntaxError();
  }
  return options;
}

function parseCount(arg: Buffer): number {
  const count = integerArgument(arg);
  if (count < 1 || count > COUNT_MAX) throw new CommandError(`ERR COUNT must be between 1 and ${COUNT_MAX}`);
  return Number(count);
}

function runRange(view: View, args: Args, context: ReadContext, scripts: ScriptEngine): Reply {
  if (!view.isByRange) throw new CommandError(NOT_RANGE_PARTITIONED);
  const interval = parseInterval(args[1]!, args[2]!);
  const { count, isBackwards } = parseRangeOptions(args);
  if (isEmptyInterval(interval)) return rangePageReply([], undefined);
  const { keys, next } = view.scan({ ...interval, count, isBackwards });
  view.prefetch(keys.map(({ key }) => key));
  const entries: Reply[] = [];
  let bytes = 0;
  for (const { key, kind } of keys) {
    if (bytes >= PAGE_BYTES) return rangePageReply(entries, inclusiveBound(toLatin1(key)));
    const { spec, extraArgs } = READERS[kind] ?? MODULE_READER;
    const value = spec.read(view, [args[0]!, key, ...extraArgs], context, scripts);
    bytes += key.length + encodedBytes(value, 2);
    entries.push(array([bulk(key), value]));
  }
  if (next === undefined) return rangePageReply(entries, undefined);
  return rangePageReply(
    entries,
    isBackwards ? exclusiveBound(next as string) : inclusiveBound(next as string),
  );
}

/**
 * Builds the reply for one page. `next` is the bound at which to continue, or undefined if there are no more
 * keys.
 */
export function rangePageReply(entries: readonly Reply[], next: Buffer | undefined): Reply {
  return array([next === undefined ? NULL : bulk(next), array(entries)]);
}

/** For each type, the command that reads an entire value. */
const READERS: Readonly<Partial<Record<KeyRecord['kind'], Reader>>> = {
  string: reader(stringCommands, 'get'),
  hash: reader(hashCommands, 'hgetall'),
  list: reader(listCommands, 'lrange', '0', '-1'),
  set: reader(setCommands, 'smembers'),
  zset: reader(sortedSetRangeCommands, 'zrange', '0', '-1', 'withscores'),
  stream: reader(streamCommands, 'xrange', '-', '+'),
  'ReJSON-RL': reader(jsonCommands, 'json.get'),
};
const MODULE_READER = reader(dumpCommands, 'dump');

interface Reader {
  readonly spec: ReadCommand;
  readonly extraArgs: Args;
}

function reader(specs: readonly CommandSpec[], name: string, ...extraArgs: readonly string[]): Reader {
  const spec = specs.find(
    (candidate): candidate is ReadCommand => candidate.name === name && 'read' in candidate,
  )!;
  return { spec, extraArgs: extraArgs.map((arg) => Buffer.from(arg)) };
}

export const rangeCommands = [range] as const;
