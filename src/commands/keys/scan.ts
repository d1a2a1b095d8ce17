/**
 * Commands that iterate over the keys of a slot: SCAN, KEYS and RANDOMKEY.
 *
 * A SCAN cursor is a position in hash order plus one; 0 starts and ends a scan. It means the same on every
 * replica and survives restarts and failovers, so a key that exists throughout the scan is returned at least
 * once. The handler reads a single slot. The router sends the cursor to the slot whose range contains it, and
 * continues with the next slot when a slot returns 0.
 *
 * In a range-partitioned table, keys are returned in name order, and a numeric cursor refers to a name that
 * the replica remembers (`slot/state/scan/cursors.ts`). A client may instead pass the name itself as `[name`,
 * and then gets the next cursor in the same form.
 */

import { array, bulk, NULL, type Reply } from '../../resp/reply.js';
import type { Random } from '../../runtime/random.js';
import { isBefore, maxPosition } from '../../slot/model/position.js';
import {
  CrossSlotAccess,
  type CursorNames,
  type KeyFilter,
  type ScanPage,
  type ScanPosition,
  type ScanRange,
  type View,
} from '../../slot/model/txn.js';
import { toLatin1 } from '../../util/bytes.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { globMatches } from '../util/glob.js';
import { inclusiveBound, intervalForPattern, intervalForPrefix } from './key-intervals.js';

/** Upper limit for the COUNT hint. A larger reply would delay all other clients. */
export const scanCountMax = 10_000;
const COUNT_DEFAULT = 10;
const KEYS_PAGE = 1000;
const POSITIONS = 2 ** 46;
const CURSOR = /^([+-]?\d{1,30})?$/;
const CURSOR_MAX = 2n ** 64n - 1n;

const scan = {
  name: 'scan',
  summary: 'Iterates over the key names in the table.',
  since: '2.8.0',
  level: 1,
  group: 'generic',
  complexity:
    'O(1) for every call. O(N) for a complete iteration, including enough command calls for the cursor to return back to 0.',
  arity: -2,
  routing: 'scan',
  ...flagsAndCategories('keyspace', ['readonly']),
  policy: { request: 'special', response: 'special' },
  validate(args: Args) {
    if (nameInCursor(args[1]!) === undefined) parseScanCursor(args[1]!);
    parseScanOptions(args);
  },
  read: runScan,
  readDeterministic: runScanInScript,
} as const satisfies ReadCommand;

export interface ScanOptions {
  readonly count: number;
  readonly pattern: Buffer | undefined;
  readonly type: Buffer | undefined;
}

/** Parses the options that start at argument index `first`. */
export function parseScanOptions(args: Args, first = 2): ScanOptions {
  let options: ScanOptions = { count: COUNT_DEFAULT, pattern: undefined, type: undefined };
  for (let at = first; at < args.length; at += 2) {
    const keyword = args[at]!;
    const value = args[at + 1];
    if (value === undefined) throw syntaxError();
    if (isKeyword(keyword, 'count')) options = { ...options, count: parseScanCount(value) };
    else if (isKeyword(keyword, 'match')) options = { ...options, pattern: value };
    else if (first === 2 && isKeyword(keyword, 'type')) options = { ...options, type: value };
    else throw syntaxError();
  }
  return options;
}

function parseScanCount(value: Buffer): number {
  const count = integerArgument(value);
  if (count < 1) throw syntaxError();
  return Math.min(Number(count), scanCountMax);
}

/**
 * Returns the position at which a cursor starts, or throws a `CommandError`. The router also parses cursors
 * with this function.
 */
export function parseScanCursor(bytes: Buffer): number {
  const text = bytes.toString('latin1');
  const cursor = CURSOR.test(text) ? BigInt(text) : undefined;
  if (cursor === undefined || cursor > CURSOR_MAX || cursor < -CURSOR_MAX) {
    throw new CommandError('ERR invalid cursor');
  }
  // A negative cursor wraps around as in Redis, which puts it after all keys.
  return Math.max(0, Number(BigInt.asUintN(64, cursor)) - 1);
}

function runScan(view: View, args: Args): Reply {
  const options = parseScanOptions(args);
  if (view.isByRange) return scanByName(view, args[1]!, options);
  const from = parseScanCursor(args[1]!);
  if (from >= POSITIONS) return array([bulk('0'), array([])]);
  const page = view.scan({ from, count: options.count, filter: patternFilter(options.pattern) });
  const cursor = page.next === undefined ? 0 : (page.next as number) + 1;
  return array([bulk(String(cursor)), array(matchingKeys(page, options))]);
}

/** Replicas would resume at different keys, unless the cursor comes from an earlier call of the same script. */
function runScanInScript(view: View, args: Args): Reply {
  const cursor = args[1]!;
  const known = view.isByRange && nameInCursor(cursor) === undefined ? view.scriptCursors : undefined;
  if (known === undefined) return runScan(view, args);
  const position = parseScanCursor(cursor);
  if (position > 0 && known.nameForCursor(position + 1) === undefined) throw new CrossSlotAccess();
  return scanByName(view, cursor, parseScanOptions(args), known);
}

function scanByName(view: View, cursor: Buffer, options: ScanOptions, cursors: CursorNames = view): Reply {
  const { from, to } = intervalForPattern(options.pattern);
  // If the replica no longer remembers the cursor's name, the scan restarts from the beginning.
  const cursorName = nameInCursor(cursor) ?? cursors.nameForCursor(parseScanCursor(cursor) + 1);
  const request = {
    from: maxPosition(from, cursorName ?? from),
    to,
    count: options.count,
    filter: patternFilter(options.pattern),
    isLocal: nameInCursor(cursor) === undefined,
  };
  if (!isBefore(request.from, to)) return array([bulk('0'), array([])]);
  const page = view.scan(request);
  const next = page.next as string | undefined;
  const found = array(matchingKeys(page, options));
  if (next === undefined) return array([bulk('0'), found]);
  if (nameInCursor(cursor) !== undefined) return array([bulk(inclusiveBound(next)), found]);
  return array([bulk(String(cursors.cursorForName(next))), found]);
}

/** Returns the name in a cursor of the form `[name`, or undefined for a numeric cursor. */
export function nameInCursor(cursor: Buffer): string | undefined {
  return cursor[0] === OPEN_BRACKET ? toLatin1(cursor.subarray(1)) : undefined;
}

const OPEN_BRACKET = 0x5b;

/**
 * Returns a filter that the scan applies to raw names. Most names usually don't match, and the filter skips
 * them without allocating anything.
 */
function patternFilter(pattern: Buffer | undefined): KeyFilter | undefined {
  return pattern && ((bytes, from, to) => globMatches(pattern, bytes, { from, to }));
}

function matchingKeys(page: ScanPage, { pattern, type }: ScanOptions): Reply[] {
  return page.keys
    .filter(({ kind }) => type === undefined || isKeyword(type, kind.toLowerCase()))
    .filter(({ key }) => pattern === undefined || globMatches(pattern, key))
    .map(({ key }) => bulk(key));
}

const keys = {
  name: 'keys',
  summary: 'Returns all key names that match a pattern.',
  since: '1.0.0',
  level: 1,
  group: 'generic',
  complexity: 'O(N) with N being the number of keys in the table.',
  arity: 2,
  ...flagsAndCategories(['keyspace', 'dangerous'], ['readonly']),
  policy: { request: 'all_shards', response: 'concat' },
  routing: 'listKeys',
  pausesPipeline: true,
  read(view, args) {
    const found: Reply[] = [];
    for (const page of scanPages(view, keysRange(view, args[1]!)))
      for (const { key } of page.keys) if (globMatches(args[1]!, key)) found.push(bulk(key));
    return array(found);
  },
} as const satisfies ReadCommand;

/** Returns what KEYS scans. */
export function keysRange({ isByRange }: Pick<View, 'isByRange'>, pattern: Buffer): ScanRange {
  const interval = isByRange ? intervalForPattern(pattern) : ALL_HASHES;
  return { ...interval, count: KEYS_PAGE, filter: patternFilter(pattern) };
}

/** Like SCAN, for the snapshot of a KEYS outside a transaction (`node/txn/list-keys.ts`). Returns undefined if it is lost. */
export function readNameSnapshot(view: View, txnId: string, cursor: Buffer): Reply | undefined {
  const from = view.isByRange ? (nameInCursor(cursor) ?? '') : parseScanCursor(cursor);
  const page = view.readNameSnapshot?.(txnId, from);
  if (page === undefined) return undefined;
  const { next = -1 } = page;
  const nextCursor = typeof next === 'string' ? inclusiveBound(next) : String(next + 1);
  return array([bulk(nextCursor), array(page.keys.map((key) => bulk(key)))]);
}

const randomkey = {
  name: 'randomkey',
  summary: 'Returns a random key name from the table.',
  since: '1.0.0',
  level: 2,
  group: 'generic',
  complexity: 'O(1) for each slot of the table.',
  arity: 1,
  ...flagsAndCategories('keyspace', ['readonly']),
  policy: { request: 'all_shards', response: 'special' },
  routing: 'randomKey',
  // The node may continue the search, which must not find the keys of the client's later writes.
  pausesPipeline: true,
  read: (view, _args, { random }) => randomKey(view, random),
  readStandalone: (view, _args, { random }) => randomKeyWithinLimit(view, random),
} as const satisfies ReadCommand;

type Scannable = Pick<View, 'scan' | 'isByRange'>;

/** RANDOMKEY gives up after this many pages without a live key. Most of its pages have one key. */
const EMPTY_PAGES_MAX = 256;

class TooManyExpired extends Error {
  override readonly name = 'TooManyExpired';
}

/**
 * Like `randomKey`, but may return null if there are many expired keys. The client's node then continues the
 * search in small steps (`node/routing/keys-scan.ts`).
 */
function randomKeyWithinLimit(view: View, random: Random): Reply {
  let emptyPages = 0;
  const scan = (request: ScanRange): ScanPage => {
    const page = view.scan(request);
    if (page.keys.length === 0 && ++emptyPages > EMPTY_PAGES_MAX) throw new TooManyExpired();
    return page;
  };
  try {
    return randomKey({ scan, isByRange: view.isByRange }, random);
  } catch (error) {
    if (!(error instanceof TooManyExpired)) throw error;
    const key = view.longLivedKey?.();
    return key !== undefined && view.get(key) !== undefined ? bulk(key) : NULL;
  }
}

function randomKey(view: Scannable, random: Random): Reply {
  if (view.isByRange) return randomKeyByName(view, random);
  const first = firstKeyIn(view, ALL_HASHES);
  if (first === undefined) return NULL;
  // The position of the slot's last key is unknown. A position with no key after it becomes the new upper
  // limit.
  let end = POSITIONS;
  for (;;) {
    const position = Math.floor(random.float() * end);
    const found = firstKeyIn(view, { from: position });
    if (found !== undefined) return bulk(found);
    end = position;
  }
}

/**
 * Picks a random key in a range-partitioned table by extending a prefix one random character at a time, until
 * few enough keys remain to choose from directly. Real key names are clustered, so seeking to a fully random
 * name would nearly always find the same few keys.
 */
function randomKeyByName(view: Scannable, random: Random): Reply {
  let prefix = '';
  for (;;) {
    const { from, to } = intervalForPrefix(prefix);
    const page = view.scan({ from, to, count: RANDOM_CANDIDATES_MAX });
    if (page.next === undefined) {
      const picked = page.keys[random.below(Math.max(1, page.keys.length))];
      return picked === undefined ? NULL : bulk(picked.key);
    }
    const at = prefix + String.fromCharCode(random.below(256));
    const key = firstKeyIn(view, { from: at, to }) ?? firstKeyIn(view, { from, to });
    if (key === undefined || key.length <= prefix.length) return key === undefined ? NULL : bulk(key);
    prefix = toLatin1(key.subarray(0, prefix.length + 1));
  }
}

/** Once a prefix has at most this many keys, they are read together and one is chosen. */
const RANDOM_CANDIDATES_MAX = 100;

const ALL_HASHES = { from: 0 } as const;

/** Returns the first live key in an interval. */
function firstKeyIn(view: Scannable, interval: Pick<ScanRange, 'from' | 'to'>): Buffer | undefined {
  for (const { keys } of scanPages(view, { ...interval, count: 1 }))
    if (keys[0] !== undefined) return keys[0].key;
  return undefined;
}

function* scanPages(view: Scannable, request: ScanRange): Iterable<ScanPage> {
  let from: ScanPosition | undefined = request.from;
  while (from !== undefined) {
    const page: ScanPage = view.scan({ ...request, from });
    yield page;
    from = page.next;
  }
}

export const scanCommands = [keys, scan, randomkey] as const;
