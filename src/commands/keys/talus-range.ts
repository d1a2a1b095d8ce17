/**
 * TALUS.RANGE, which returns the keys of a range-partitioned table in name order, together with their values.
 *
 * Results are paginated: the client requests the next page with the bound that the previous page returned.
 * The handler reads a single slot. The router continues with the next slot until the page is full
 * (`node/routing/range-scan.ts`).
 */

import { encodedBytes } from '../../resp/byte-counter.js';
import { array, bulk, NULL, type Reply } from '../../resp/reply.js';
import { type Interval, intersectIntervals, isEmptyInterval } from '../../slot/model/position.js';
import type { KeyRecord, ReadContext, ScanPage, View } from '../../slot/model/txn.js';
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
import { globMatches } from '../util/glob.js';
import { dumpCommands } from './dump.js';
import { exclusiveBound, inclusiveBound, intervalForPattern, parseInterval } from './key-intervals.js';

const COUNT_DEFAULT = 100;
export const rangeCountMax = 1000;
/** With TYPE or MATCH, a page ends after examining this many keys of a slot, even if few of them matched. */
const EXAMINED_KEYS_MAX = 10_000;
const FILTER_OPTIONS_LEVEL = 7;
/**
 * A page ends once it reaches this size, regardless of COUNT, because the next value could be just as large.
 */
const PAGE_BYTES = 1_048_576;
const NOT_RANGE_PARTITIONED =
  'ERR TALUS.RANGE requires a range-partitioned table; this table stores keys in the order of their hashes';

export interface RangeOptions {
  readonly count: number;
  readonly isBackwards: boolean;
  readonly type?: Buffer;
  readonly pattern?: Buffer;
  readonly omitsValues?: boolean;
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
  optionsLevel(args: Args) {
    const options = parseRangeOptions(args);
    return isFiltered(options) || options.omitsValues ? FILTER_OPTIONS_LEVEL : 2;
  },
  read: runRange,
} as const satisfies ReadCommand;

export function parseRangeOptions(args: Args): RangeOptions {
  let options: RangeOptions = { count: COUNT_DEFAULT, isBackwards: false };
  for (let at = 3; at < args.length; at++) {
    if (isKeyword(args[at]!, 'rev')) options = { ...options, isBackwards: true };
    else if (isKeyword(args[at]!, 'novalues')) options = { ...options, omitsValues: true };
    else if (args[at + 1] === undefined) throw syntaxError();
    else if (isKeyword(args[at]!, 'count')) options = { ...options, count: parseCount(args[++at]!) };
    else if (isKeyword(args[at]!, 'type')) options = { ...options, type: args[++at]! };
    else if (isKeyword(args[at]!, 'match')) options = { ...options, pattern: args[++at]! };
    else throw syntaxError();
  }
  return options;
}

function parseCount(arg: Buffer): number {
  const count = integerArgument(arg);
  if (count < 1 || count > rangeCountMax)
    throw new CommandError(`ERR COUNT must be between 1 and ${rangeCountMax}`);
  return Number(count);
}

function runRange(view: View, args: Args, context: ReadContext, scripts: ScriptEngine): Reply {
  if (!view.isByRange) throw new CommandError(NOT_RANGE_PARTITIONED);
  const interval = parseInterval(args[1]!, args[2]!);
  const options = parseRangeOptions(args);
  const { keys, next } = findKeys(view, interval, options);
  const bound =
    next === undefined ? undefined : (options.isBackwards ? exclusiveBound : inclusiveBound)(next as string);
  if (options.omitsValues)
    return rangePageReply(
      keys.map(({ key }) => array([bulk(key)])),
      bound,
    );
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
  return rangePageReply(entries, bound);
}

function isFiltered({ type, pattern }: RangeOptions): boolean {
  return type !== undefined || pattern !== undefined;
}

/** Returns up to `count` keys that pass the filters, and the position at which to continue. */
function findKeys(view: View, bounds: Interval, options: RangeOptions): ScanPage {
  const { count, isBackwards, type, pattern } = options;
  let interval = intersectIntervals(bounds, intervalForPattern(pattern));
  if (isEmptyInterval(interval)) return { keys: [], next: undefined };
  if (!isFiltered(options)) return view.scan({ ...interval, count, isBackwards });
  const keys: ScanPage['keys'][number][] = [];
  for (let examined = 0, step = count; ; step = Math.min(2 * step, rangeCountMax)) {
    const page = view.scan({ ...interval, count: step, isBackwards });
    for (const found of page.keys) {
      if (type !== undefined && !isKeyword(type, found.kind.toLowerCase())) continue;
      if (pattern !== undefined && !globMatches(pattern, found.key)) continue;
      if (keys.length === count) return { keys, next: toLatin1((isBackwards ? keys.at(-1)! : found).key) };
      keys.push(found);
    }
    examined += step;
    if (page.next === undefined || keys.length === count || examined >= EXAMINED_KEYS_MAX)
      return { keys, next: page.next };
    interval = isBackwards ? { ...interval, to: page.next } : { ...interval, from: page.next };
  }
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
