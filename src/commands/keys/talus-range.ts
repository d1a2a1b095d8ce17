/**
 * TALUS.RANGE: keys of a table by range in the order of their names, with what they hold.
 *
 * A page at a time: whoever wants more asks again with the bound that came with the page. The handler knows one slot; the router goes on to the next
 * while there is room in the page (node/routing/range-scan.ts).
 */

import { encodedBytes } from '../../resp/byte-counter.js';
import { array, bulk, NULL, type Reply } from '../../resp/reply.js';
import { isEmpty } from '../../slot/model/position.js';
import type { KeyRecord, ReadContext, View } from '../../slot/model/txn.js';
import { packed } from '../../util/bytes.js';
import { integerArgument, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type CommandRow, type ReadRow } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { hashRows } from '../hashes/hash.js';
import { jsonRows } from '../json/json.js';
import { listRows } from '../lists/list.js';
import type { ScriptEngine } from '../scripts/script-engine.js';
import { setRows } from '../sets/set.js';
import { sortedSetRangeRows } from '../sorted-sets/range.js';
import { streamRows } from '../streams/stream.js';
import { stringRows } from '../strings/string.js';
import { dumpRows } from './dump.js';
import { fromName, namesBetween, upToName } from './key-intervals.js';

const COUNT_DEFAULT = 100;
const COUNT_MAX = 1000;
/** A page that holds more ends, whatever was asked for: the next value may be as large. */
const PAGE_BYTES = 1_048_576;
const NOT_BY_RANGE =
  'ERR keys of this table lie in the order of their hashes: TALUS.RANGE reads tables that were made by range';

export interface RangeOptions {
  readonly count: number;
  readonly isBackwards: boolean;
}

const range = {
  name: 'talus.range',
  summary: 'Returns keys of a table by range and what they hold, in the order of their names.',
  since: '1.0.0',
  level: 2,
  group: 'generic',
  complexity: 'O(log(N)+M) with M being the size of what is returned.',
  arity: -3,
  ...traits(['keyspace', 'dangerous'], ['readonly']),
  policy: { request: 'special', response: 'special' },
  way: 'range',
  validate(args: Args) {
    namesBetween(args[1]!, args[2]!);
    rangeOptions(args);
  },
  read: runRange,
} as const satisfies ReadRow;

export function rangeOptions(args: Args): RangeOptions {
  let options: RangeOptions = { count: COUNT_DEFAULT, isBackwards: false };
  for (let at = 3; at < args.length; at++) {
    if (isWord(args[at]!, 'rev')) options = { ...options, isBackwards: true };
    else if (isWord(args[at]!, 'count') && args[at + 1] !== undefined)
      options = { ...options, count: countOf(args[++at]!) };
    else throw syntaxError();
  }
  return options;
}

function countOf(word: Buffer): number {
  const count = integerArgument(word);
  if (count < 1 || count > COUNT_MAX) throw new CommandError(`ERR COUNT must be between 1 and ${COUNT_MAX}`);
  return Number(count);
}

function runRange(view: View, args: Args, context: ReadContext, scripts: ScriptEngine): Reply {
  if (!view.isByRange) throw new CommandError(NOT_BY_RANGE);
  const asked = namesBetween(args[1]!, args[2]!);
  const { count, isBackwards } = rangeOptions(args);
  if (isEmpty(asked)) return pageOf([], undefined);
  const { keys, next } = view.scan({ ...asked, count, isBackwards });
  view.prefetch(keys.map(({ key }) => key));
  const found: Reply[] = [];
  let bytes = 0;
  for (const { key, kind } of keys) {
    if (bytes >= PAGE_BYTES) return pageOf(found, fromName(packed(key)));
    const { row, more } = READERS[kind] ?? MODULE_READER;
    const value = row.read(view, [args[0]!, key, ...more], context, scripts);
    bytes += key.length + encodedBytes(value, 2);
    found.push(array([bulk(key), value]));
  }
  if (next === undefined) return pageOf(found, undefined);
  return pageOf(found, isBackwards ? upToName(next as string) : fromName(next as string));
}

/** `next`: the bound from which on there may be more; undefined: there is none. */
export function pageOf(found: readonly Reply[], next: Buffer | undefined): Reply {
  return array([next === undefined ? NULL : bulk(next), array(found)]);
}

/** What reads all of a value, by its type. */
const READERS: Readonly<Partial<Record<KeyRecord['kind'], Reader>>> = {
  string: reader(stringRows, 'get'),
  hash: reader(hashRows, 'hgetall'),
  list: reader(listRows, 'lrange', '0', '-1'),
  set: reader(setRows, 'smembers'),
  zset: reader(sortedSetRangeRows, 'zrange', '0', '-1', 'withscores'),
  stream: reader(streamRows, 'xrange', '-', '+'),
  'ReJSON-RL': reader(jsonRows, 'json.get'),
};
const MODULE_READER = reader(dumpRows, 'dump');

interface Reader {
  readonly row: ReadRow;
  readonly more: Args;
}

function reader(rows: readonly CommandRow[], name: string, ...more: readonly string[]): Reader {
  const row = rows.find((one): one is ReadRow => one.name === name && 'read' in one)!;
  return { row, more: more.map((word) => Buffer.from(word)) };
}

export const rangeRows = [range] as const;
