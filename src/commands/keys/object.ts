/**
 * The OBJECT and MEMORY commands, which describe a value as Redis would store it.
 *
 * Tools use these commands to analyze a data set, so the replies follow Redis: the encoding that its default
 * settings would choose, and a size estimated from a few sampled elements. See docs/internals/key-layout.md for how
 * Talus actually stores values.
 */

import { bulk, error, integer, NULL, type Reply } from '../../resp/reply.js';
import type { Fields, KeyAccess, Pair, ReadContext, StringRecord, View } from '../../slot/model/txn.js';
import { integerArgument, isKeyword, parseInteger } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type LocalCommand, type ReadCommand } from '../core/command-spec.js';
import { SYNTAX_ERROR, syntaxError } from '../core/errors.js';
import { usesRedis74Behavior } from '../core/feature-levels.js';
import { keyAt, keys } from '../core/key-specs.js';
import { moduleTypes } from '../core/module-types.js';
import { helpReply } from '../core/text-replies.js';
import { nodeMemoryCommands } from '../server/memory-node.js';

/** Redis' default thresholds for its compact encodings. */
const EMBEDDED_BYTES_MAX = 44;
const LISTPACK_VALUE_BYTES_MAX = 64;
const LISTPACK_LIST_BYTES_MAX = 8192;
const ENTRIES_MAX = { hash: 512, set: 128, zset: 128 } as const;
const INTSET_ENTRIES_MAX = 512;

const KEY = keys(keyAt(2, 'RO'));

function redisEncoding(view: View, key: Buffer, ctx: ReadContext): string | undefined {
  const record = view.get(key);
  switch (record?.kind) {
    case undefined:
      return undefined;
    case 'string':
      return stringEncoding(record);
    case 'list':
      return isCompactList(view, key) ? 'listpack' : 'quicklist';
    case 'set': {
      const members = view.fields(key);
      if (members.count <= INTSET_ENTRIES_MAX && every(members.all(), isInteger)) return 'intset';
      return isCompact(members, ENTRIES_MAX.set) ? 'listpack' : 'hashtable';
    }
    case 'hash': {
      const fields = view.fields(key);
      if (!isCompact(fields, ENTRIES_MAX.hash)) return 'hashtable';
      return usesRedis74Behavior(ctx) && fields.nextExpiryMs !== undefined ? 'listpackex' : 'listpack';
    }
    case 'zset':
      return isCompact(view.sorted(key).members, ENTRIES_MAX.zset) ? 'listpack' : 'skiplist';
    case 'stream':
      return 'stream';
    default:
      return 'raw';
  }
}

function stringEncoding({ value }: StringRecord): string {
  if (!Buffer.isBuffer(value)) return 'raw';
  if (parseInteger(value) !== undefined) return 'int';
  return value.length <= EMBEDDED_BYTES_MAX ? 'embstr' : 'raw';
}

interface CountedPairs {
  readonly count: number;
  all(): Iterable<Pair>;
}

/**
 * Returns whether Redis would store the elements in a listpack. Stops reading at the first element that is
 * too long.
 */
function isCompact(elements: CountedPairs, entriesMax: number): boolean {
  const fits = ({ key, value }: Pair): boolean =>
    key.length <= LISTPACK_VALUE_BYTES_MAX && value.length <= LISTPACK_VALUE_BYTES_MAX;
  return elements.count <= entriesMax && every(elements.all(), fits);
}

function isCompactList(view: View, key: Buffer): boolean {
  let bytes = 0;
  for (const item of view.items(key).iterateFrom(0, 'up')) {
    bytes += item.length + LIST_ENTRY_BYTES;
    if (bytes > LISTPACK_LIST_BYTES_MAX) return false;
  }
  return true;
}

/** The overhead of one listpack entry. */
const LIST_ENTRY_BYTES = 2;

const isInteger = ({ key }: Pair): boolean => parseInteger(key) !== undefined;

function every(pairs: Iterable<Pair>, predicate: (pair: Pair) => boolean): boolean {
  for (const pair of pairs) if (!predicate(pair)) return false;
  return true;
}

function objectSubcommand(
  name: string,
  summary: string,
  read: (view: View, key: Buffer, ctx: ReadContext) => Reply,
): ReadCommand {
  return {
    name: `object|${name}`,
    summary,
    since: name === 'freq' ? '4.0.0' : '2.2.3',
    level: 2,
    group: 'generic',
    complexity: 'O(1)',
    arity: 3,
    ...flagsAndCategories('keyspace', ['readonly']),
    keys: KEY,
    touches: 'never',
    read: (view, args, ctx) => (view.get(args[2]!) === undefined ? NULL : read(view, args[2]!, ctx)),
  };
}

function accessSubcommand(name: string, summary: string, format: (access?: KeyAccess) => Reply): ReadCommand {
  return {
    ...objectSubcommand(name, summary, (view, key) => format(view.accessOf?.(key))),
    readDeterministic: (view, args) => (view.get(args[2]!) === undefined ? NULL : format()),
  };
}

const POLICY_NOTE =
  'Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust.';
const NO_FREQUENCY = error(
  `ERR An LFU maxmemory policy is not selected, access frequency not tracked. ${POLICY_NOTE}`,
);
const NO_IDLE_TIME = error(`ERR An LFU maxmemory policy is selected, idle time not tracked. ${POLICY_NOTE}`);

const objectHelp = {
  name: 'object|help',
  summary: 'Returns helpful text about the different subcommands.',
  since: '6.2.0',
  group: 'generic',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('keyspace', ['loading', 'stale']),
  local: () =>
    helpReply('object', [
      'ENCODING <key>',
      '    Return the encoding that Redis would choose for the value of <key>.',
      'FREQ <key>',
      '    Return the logarithmic access counter of <key>. Requires an LFU policy.',
      'IDLETIME <key>',
      '    Return the seconds since <key> was last used, or 0 if the table has no size limit.',
      'REFCOUNT <key>',
      '    Return 1: values are not shared.',
    ]),
} as const satisfies LocalCommand;

const object = {
  name: 'object',
  summary: 'A container for object introspection commands.',
  since: '2.2.3',
  group: 'generic',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], []),
  subcommands: [
    objectSubcommand(
      'encoding',
      'Returns the encoding that Redis would choose for a value.',
      (view, key, ctx) => bulk(redisEncoding(view, key, ctx)!),
    ),
    accessSubcommand('freq', 'Returns the logarithmic access counter of a key.', (access) =>
      access?.frequency === undefined ? NO_FREQUENCY : integer(access.frequency),
    ),
    objectHelp,
    accessSubcommand('idletime', 'Returns the seconds since a key was last used.', (access) =>
      access?.frequency === undefined ? integer(Math.floor((access?.idleMs ?? 0) / 1000)) : NO_IDLE_TIME,
    ),
    objectSubcommand('refcount', 'Returns 1: values are not shared.', () => integer(1)),
  ],
  local: () => error(SYNTAX_ERROR),
} as const satisfies LocalCommand;

/** The approximate overhead of a key and of an element in a 64-bit Redis. */
const KEY_OVERHEAD_BYTES = 56;
const ELEMENT_OVERHEAD_BYTES = 16;
const DEFAULT_SAMPLES = 5;

const usage = {
  name: 'memory|usage',
  summary: 'Estimates the memory usage of a key.',
  since: '4.0.0',
  level: 2,
  group: 'server',
  complexity: 'O(N) where N is the number of samples.',
  arity: -3,
  touches: 'never',
  ...flagsAndCategories([], ['readonly']),
  keys: KEY,
  validate: (args: Args) => void parseSamples(args),
  read(view, args) {
    const bytes = estimateValueBytes(view, args[2]!, parseSamples(args));
    return bytes === undefined ? NULL : integer(KEY_OVERHEAD_BYTES + args[2]!.length + bytes);
  },
} as const satisfies ReadCommand;

/** Parses the SAMPLES option. A value of 0 means all elements and is returned as infinity. */
function parseSamples(args: Args): number {
  let samples = DEFAULT_SAMPLES;
  for (let at = 3; at < args.length; at += 2) {
    if (!isKeyword(args[at]!, 'samples') || at + 1 === args.length) throw syntaxError();
    samples = Number(integerArgument(args[at + 1]!));
    if (samples < 0) throw new CommandError(SYNTAX_ERROR);
  }
  return samples === 0 ? Number.POSITIVE_INFINITY : samples;
}

function estimateValueBytes(view: View, key: Buffer, samples: number): number | undefined {
  const record = view.get(key);
  if (record === undefined) return undefined;
  if (record.kind === 'string') return view.text(key).length;
  if (record.kind === 'list') {
    const items = view.items(key);
    return extrapolateBytes(
      items.count,
      lengths(items.iterateFrom(0, 'up', Math.min(samples, items.count))),
      samples,
    );
  }
  if (record.kind === 'stream') {
    const { rows } = view.stream(key);
    return extrapolateBytes(
      rows.count,
      pairLengths(rows.iterateFrom(0, 'up', Math.min(samples, rows.count))),
      samples,
    );
  }
  if ('head' in record) return moduleTypes[record.kind].memoryUsage(view, key);
  const elements = record.kind === 'zset' ? view.sorted(key).members : view.fields(key);
  return extrapolateBytes(
    elements.count,
    pairLengths(samples < elements.count ? scanInSteps(elements, samples) : elements.all()),
    samples,
  );
}

/** Unlike `all`, this does not load the entire collection first. */
function* scanInSteps(fields: Fields, count: number): Iterable<Pair> {
  for (let position: number | undefined = 0; position !== undefined;) {
    const page = fields.scan(position, count);
    yield* page.pairs;
    position = page.next;
  }
}

function* lengths(items: Iterable<Buffer>): Iterable<number> {
  for (const item of items) yield item.length;
}

function* pairLengths(pairs: Iterable<Pair>): Iterable<number> {
  for (const { key, value } of pairs) yield key.length + value.length;
}

function extrapolateBytes(count: number, sizes: Iterable<number>, samples: number): number {
  let sampled = 0;
  let bytes = 0;
  for (const size of sizes) {
    bytes += size + ELEMENT_OVERHEAD_BYTES;
    if (++sampled >= samples) break;
  }
  return Math.ceil((bytes / Math.max(1, sampled)) * count);
}

const memoryHelp = {
  name: 'memory|help',
  summary: 'Returns helpful text about the different subcommands.',
  since: '4.0.0',
  group: 'server',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories([], ['loading', 'stale']),
  local: () =>
    helpReply('memory', [
      'DOCTOR',
      "    Return a report on this node's memory problems.",
      'PURGE',
      '    Do nothing: free memory is released automatically.',
      'STATS',
      '    Return information about the memory usage of this node.',
      'USAGE <key> [SAMPLES <count>]',
      '    Return the approximate bytes that Redis would use for <key> and its value. Nested values are',
      '    sampled up to <count> times (default: 5, 0 means sample all).',
    ]),
} as const satisfies LocalCommand;

const memory = {
  name: 'memory',
  summary: 'A container for memory diagnostics commands.',
  since: '4.0.0',
  group: 'server',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], []),
  subcommands: [...nodeMemoryCommands, memoryHelp, usage],
  local: () => error(SYNTAX_ERROR),
} as const satisfies LocalCommand;

export const objectCommands = [object, memory] as const;
