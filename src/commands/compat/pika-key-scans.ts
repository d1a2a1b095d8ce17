/**
 * Pika's commands that iterate over the keys of one type: SCANX, PKSCANRANGE and PKRSCANRANGE. They delegate to
 * TALUS.RANGE in a range-partitioned table. A hash-partitioned table has no key order, so there SCANX delegates
 * to SCAN, and the other two fail.
 */

import { error, type Reply } from '../../resp/reply.js';
import { toLatin1 } from '../../util/bytes.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type Delegation, type ReadCommand } from '../core/command-spec.js';
import { inclusiveBound } from '../keys/key-intervals.js';
import { scanCommands, scanCountMax } from '../keys/scan.js';
import { rangeCommands, rangeCountMax } from '../keys/talus-range.js';
import {
  cursorToToken,
  EMPTY,
  type NameRange,
  type PageOptions,
  pageReply,
  parseNameRange,
  parsePageOptions,
  tokenToCursor,
} from './pika-options.js';

const TYPES = ['string', 'hash', 'list', 'set', 'zset'] as const;
const WITH_VALUES = 'string_with_value';
const NO_KEY_ORDER =
  'ERR the keys of this table are not ordered by name: create the table with --by range to scan from a key or between keys';
const DELEGATES: readonly ReadCommand[] = [...scanCommands, ...rangeCommands];

interface KeyQuery extends PageOptions, NameRange {
  readonly type: string;
  readonly withValues: boolean;
}

function parseType(arg: Buffer): string {
  const type = TYPES.find((name) => isKeyword(arg, name));
  if (type === undefined) throw new CommandError(`ERR invalid type, expected one of ${TYPES.join(', ')}`);
  return type;
}

function parseScanx(args: Args): KeyQuery {
  const range = { low: args[2]!, high: EMPTY, isBackwards: false };
  return { type: parseType(args[1]!), withValues: false, ...range, ...parsePageOptions(args, 3, 'count') };
}

function parseScanRange(args: Args, isBackwards: boolean): KeyQuery {
  const withValues = isKeyword(args[1]!, WITH_VALUES);
  const type = withValues ? 'string' : parseType(args[1]!);
  return { type, withValues, ...parseNameRange(args, isBackwards), ...parsePageOptions(args, 4, 'limit') };
}

function filterArgs({ type, pattern }: KeyQuery): readonly (string | Buffer)[] {
  return ['TYPE', type, ...(pattern === undefined ? [] : ['MATCH', pattern])];
}

/** Requests one key more than the limit, because the reply must name the first key of the next page. */
function delegateToRange(query: KeyQuery, isByRange: boolean): Delegation {
  const { low, high, isBackwards, withValues } = query;
  const limit = Math.min(query.limit, rangeCountMax - 1);
  const bounds = [inclusiveBound(toLatin1(low)), high.length === 0 ? '+' : inclusiveBound(toLatin1(high))];
  const flags = [...(isBackwards ? ['REV'] : []), ...(withValues ? [] : ['NOVALUES'])];
  return {
    argv: toArgv(['talus.range', ...bounds, 'COUNT', String(limit + 1), ...filterArgs(query), ...flags]),
    convertReply: (reply) => (isByRange ? convertRangePage(reply, limit) : error(NO_KEY_ORDER)),
  };
}

function convertRangePage(reply: Reply, limit: number): Reply {
  if (reply.kind !== 'array') return reply;
  const [bound, page] = reply.items;
  const entries = itemsOf(page!).map(itemsOf);
  const names = entries.map(([key]) => bytesOf(key!));
  const next = names[limit] ?? (bound!.kind === 'null' ? EMPTY : bytesOf(bound!).subarray(1));
  // A backward page may end with a bound that excludes its last key. The next page starts with that key.
  const count = next.length > 0 && names.at(-1)?.equals(next) ? names.length - 1 : names.length;
  return pageReply(next, entries.slice(0, Math.min(count, limit)).flat());
}

function delegateToScan(query: KeyQuery): Delegation {
  const cursor = query.low.length === 0 ? '0' : tokenToCursor(query.low);
  if (cursor === undefined) return delegateToRange(query, false);
  return {
    argv: toArgv([
      'scan',
      cursor,
      'COUNT',
      String(Math.min(query.limit, scanCountMax)),
      ...filterArgs(query),
    ]),
    convertReply(reply) {
      if (reply.kind !== 'array') return reply;
      return pageReply(cursorToToken(bytesOf(reply.items[0]!).toString()), itemsOf(reply.items[1]!));
    },
  };
}

const toArgv = (args: readonly (string | Buffer)[]): Args => args.map((arg) => Buffer.from(arg));
const itemsOf = (reply: Reply): readonly Reply[] => (reply as Reply & { kind: 'array' }).items;
const bytesOf = (reply: Reply): Buffer => (reply as Reply & { kind: 'bulk' }).bytes;

/** Returns the fields of a spec that runs the command that `delegate` chooses. */
function delegating(
  parse: (args: Args) => KeyQuery,
  choose: (query: KeyQuery, isByRange: boolean) => Delegation,
): Required<Pick<ReadCommand, 'validate' | 'delegate' | 'read'>> {
  const delegate = (args: Args, isByRange: boolean): Delegation => choose(parse(args), isByRange);
  return {
    validate: (args) => void parse(args),
    delegate,
    read(view, args, context, scripts) {
      const { argv, convertReply } = delegate(args, view.isByRange);
      const spec = DELEGATES.find(({ name }) => isKeyword(argv[0]!, name))!;
      if (spec.routing === 'range' && !view.isByRange) throw new CommandError(NO_KEY_ORDER);
      return convertReply(spec.read(view, argv, context, scripts));
    },
  };
}

const KEY_SCAN = {
  since: '1.0.0',
  level: 7,
  group: 'generic',
  complexity: 'O(log(N)+M) with M being the number of keys examined, at most 10,000 for each slot.',
  policy: { request: 'special', response: 'special' },
} as const;

const scanx = {
  name: 'scanx',
  summary: 'Iterates over the names of the keys of one type, starting at a key (from Pika).',
  arity: -3,
  ...KEY_SCAN,
  ...flagsAndCategories('keyspace', ['readonly']),
  routing: 'scan',
  ...delegating(parseScanx, (query, isByRange) =>
    isByRange ? delegateToRange(query, true) : delegateToScan(query),
  ),
} as const satisfies ReadCommand;

const pkscanrange = {
  name: 'pkscanrange',
  summary: 'Returns the keys of one type between two names in a range-partitioned table (from Pika).',
  arity: -4,
  ...KEY_SCAN,
  ...flagsAndCategories(['keyspace', 'dangerous'], ['readonly']),
  routing: 'range',
  ...delegating((args) => parseScanRange(args, false), delegateToRange),
} as const satisfies ReadCommand;

const pkrscanrange = {
  ...pkscanrange,
  name: 'pkrscanrange',
  summary: 'Like PKSCANRANGE, in descending order (from Pika).',
  ...delegating((args) => parseScanRange(args, true), delegateToRange),
} as const satisfies ReadCommand;

export const pikaKeyScanCommands = [scanx, pkscanrange, pkrscanrange] as const;
