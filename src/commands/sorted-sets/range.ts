/**
 * Sorted set commands that read in score order: ZRANGE and its older variants, ZRANGESTORE, ZRANK, ZREVRANK,
 * ZCOUNT and ZLEXCOUNT.
 *
 * Every range is first converted to a range of ranks, so a range in the middle of a large set costs no more
 * than one at its start.
 */
import { buildEntries, buildList } from '../../resp/packer.js';
import { array, bulk, EMPTY_ARRAY, integer, NULL, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import { decodeSortableScore } from '../../slot/model/key-encoding.js';
import type { View } from '../../slot/model/txn.js';
import { elementsInRange, mapIterable, type RankRange, rankRange } from '../collections/collection.js';
import { storeSortedSet } from '../collections/store-result.js';
import { indexArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import {
  type Args,
  CommandError,
  type CommandSpec,
  type ReadCommand,
  type WriteCommand,
} from '../core/command-spec.js';
import { SYNTAX_ERROR, syntaxError } from '../core/errors.js';
import { keyAt, keys, READ_KEY } from '../core/key-specs.js';
import { type Bounds, decodeScoredMember, lexBounds, scoreBounds } from './score.js';
import { memberAndScore, openSortedSet } from './sorted-set.js';
import { scoreReply } from './zadd.js';

const READ_SPEC = {
  group: 'sorted-set',
  ...flagsAndCategories('sortedset', ['readonly']),
  keys: READ_KEY,
} as const;
const FAST_READ = {
  group: 'sorted-set',
  ...flagsAndCategories('sortedset', ['readonly', 'fast']),
  keys: READ_KEY,
} as const;

type RangeType = 'index' | 'score' | 'lex';

/** The options that a command's name implies. Any other option can be given as an argument, but only once. */
interface ImpliedOptions {
  readonly by?: RangeType;
  readonly reverse?: boolean;
}

interface Options {
  readonly by: RangeType | undefined;
  readonly reverse: boolean | undefined;
  readonly withScores: boolean;
  readonly limit: { readonly offset: number; readonly count: number } | undefined;
}

function rangeCommand(name: string, since: string, summary: string, implied: ImpliedOptions): ReadCommand {
  return {
    name,
    summary,
    since,
    level: 1,
    complexity: 'O(log(N)+M) with M being the number of elements returned.',
    arity: -4,
    ...READ_SPEC,
    validate(args) {
      const options = parseRangeOptions(args, implied);
      parseBounds(args, options);
    },
    read: (view, args) => range(view, args, parseRangeOptions(args, implied)),
  };
}

function parseRangeOptions(args: Args, { by, reverse }: ImpliedOptions): Options {
  const options = { by, reverse, withScores: false, limit: undefined as Options['limit'] };
  for (let at = 4; at < args.length; at++) {
    const keyword = args[at]!;
    if (isKeyword(keyword, 'withscores')) {
      options.withScores = true;
    } else if (isKeyword(keyword, 'limit') && at + 2 < args.length) {
      options.limit = { offset: indexArgument(args[at + 1]!), count: indexArgument(args[at + 2]!) };
      at += 2;
    } else if (options.reverse === undefined && isKeyword(keyword, 'rev')) options.reverse = true;
    else if (options.by === undefined && isKeyword(keyword, 'byscore')) options.by = 'score';
    else if (options.by === undefined && isKeyword(keyword, 'bylex')) options.by = 'lex';
    else throw syntaxError();
  }
  checkOptions(options);
  // For an index range, Redis accepts `LIMIT x -1` and ignores it.
  if (isByIndex(options)) options.limit = undefined;
  return options;
}

function isByIndex({ by }: Options): boolean {
  return by !== 'score' && by !== 'lex';
}

function checkOptions(options: Options): void {
  const { by, limit, withScores } = options;
  if (limit !== undefined && limit.count !== -1 && isByIndex(options)) {
    throw new CommandError(
      `${SYNTAX_ERROR}, LIMIT is only supported in combination with either BYSCORE or BYLEX`,
    );
  }
  if (withScores && by === 'lex') {
    throw new CommandError(`${SYNTAX_ERROR}, WITHSCORES not supported in combination with BYLEX`);
  }
}

/**
 * Parses the bounds of the range. For a reversed score or lexicographical range, Redis expects the upper
 * bound first.
 */
function parseBounds(args: Args, { by, reverse }: Options): Bounds {
  const [low, high] = reverse ? [args[3]!, args[2]!] : [args[2]!, args[3]!];
  if (by === 'score') return scoreBounds(low, high);
  if (by === 'lex') return lexBounds(low, high);
  const start = indexArgument(args[2]!);
  const stop = indexArgument(args[3]!);
  return {
    ranks({ count }) {
      const { from, to } = rankRange(start, stop, count);
      return reverse ? { from: count - to, to: count - from } : { from, to };
    },
  };
}

function range(view: View, args: Args, options: Options): Reply {
  const set = openSortedSet(view, args[1]!);
  if (set === undefined) return EMPTY_ARRAY;
  const ranks = applyLimit(parseBounds(args, options).ranks(set.scores), options);
  const keys = elementsInRange(set.scores, ranks, options.reverse ? 'down' : 'up');
  return options.withScores
    ? buildEntries('pairs', mapIterable(keys, memberAndScore))
    : buildList(
        'array',
        mapIterable(keys, ({ key }) => bulk(decodeScoredMember(key).member)),
      );
}

function applyLimit({ from, to }: RankRange, { limit, reverse }: Options): RankRange {
  if (limit === undefined) return { from, to };
  const { offset, count } = limit;
  const available = to - from - offset;
  if (offset < 0 || available <= 0) return { from: 0, to: 0 };
  const length = count < 0 ? available : Math.min(available, count);
  return reverse
    ? { from: to - offset - length, to: to - offset }
    : { from: from + offset, to: from + offset + length };
}

const SUMMARY_PREFIX = 'Returns members in a sorted set within a range of';
const zrange = rangeCommand('zrange', '1.2.0', `${SUMMARY_PREFIX} indexes, scores or members.`, {});
const zrevrange = rangeCommand('zrevrange', '1.2.0', `${SUMMARY_PREFIX} indexes in reverse order.`, {
  by: 'index',
  reverse: true,
});
const zrangebyscore = rangeCommand('zrangebyscore', '1.0.5', `${SUMMARY_PREFIX} scores.`, {
  by: 'score',
  reverse: false,
});
const zrevrangebyscore = rangeCommand(
  'zrevrangebyscore',
  '2.2.0',
  `${SUMMARY_PREFIX} scores in reverse order.`,
  {
    by: 'score',
    reverse: true,
  },
);
const zrangebylex = rangeCommand('zrangebylex', '2.8.9', `${SUMMARY_PREFIX} members.`, {
  by: 'lex',
  reverse: false,
});
const zrevrangebylex = rangeCommand(
  'zrevrangebylex',
  '2.8.9',
  `${SUMMARY_PREFIX} members in reverse order.`,
  {
    by: 'lex',
    reverse: true,
  },
);

const zrangestore = {
  name: 'zrangestore',
  summary: 'Stores a range of members from a sorted set in a key.',
  since: '6.2.0',
  level: 2,
  group: 'sorted-set',
  complexity: 'O(log(N)+M*log(M)) with M being the number of elements stored.',
  arity: -5,
  ...flagsAndCategories('sortedset', ['write', 'denyoom']),
  keys: keys(keyAt(1, 'OW', 'update'), keyAt(2, 'RO', 'access')),
  validate: (args: Args) => void parseRangeStore(args),
  write(txn, args) {
    txn.prefetch([args[1]!, args[2]!]);
    const { source, options, bounds } = parseRangeStore(args);
    const set = openSortedSet(txn, source);
    const ranks = set === undefined ? { from: 0, to: 0 } : applyLimit(bounds.ranks(set.scores), options);
    const scored =
      set === undefined
        ? []
        : [...elementsInRange(set.scores, ranks)].map(({ key }) => decodeScoredMember(key));
    return integer(storeSortedSet(txn, args[1]!, scored));
  },
} as const satisfies WriteCommand;

/**
 * Parses ZRANGESTORE. The arguments after the destination are those of ZRANGE, except that WITHSCORES is not
 * allowed.
 */
function parseRangeStore(args: Args) {
  const range = args.slice(1);
  if (range.slice(4).some((keyword) => isKeyword(keyword, 'withscores'))) throw syntaxError();
  const options = parseRangeOptions(range, {});
  return { source: range[1]!, options, bounds: parseBounds(range, options) };
}

function rankCommand(name: string, summary: string, reverse: boolean): ReadCommand {
  return {
    name,
    summary,
    since: '2.0.0',
    level: 1,
    complexity: 'O(log(N))',
    arity: -3,
    ...FAST_READ,
    validate: (args) => void parseWithScore(args),
    read: (view, args) => rank(view, args, reverse),
  };
}

function rank(view: View, args: Args, reverse: boolean): Reply {
  const withScore = parseWithScore(args);
  const set = openSortedSet(view, args[1]!);
  const score = set?.members.get(args[2]!);
  if (set === undefined || score === undefined) return withScore ? NULL_ARRAY : NULL;
  const below = set.scores.countBelow(Buffer.concat([score, args[2]!]));
  const rankReply = integer(reverse ? set.scores.count - 1 - below : below);
  return withScore ? array([rankReply, scoreReply(decodeSortableScore(score))]) : rankReply;
}

function parseWithScore(args: Args): boolean {
  if (args.length === 3) return false;
  if (args.length > 4 || !isKeyword(args[3]!, 'withscore')) throw syntaxError();
  return true;
}

const zrank = rankCommand(
  'zrank',
  'Returns the index of a member in a sorted set ordered by ascending scores.',
  false,
);
const zrevrank = rankCommand(
  'zrevrank',
  'Returns the index of a member in a sorted set ordered by descending scores.',
  true,
);

function countCommand(
  name: string,
  since: string,
  description: string,
  parseCountBounds: typeof scoreBounds,
): ReadCommand {
  return {
    name,
    summary: `Returns the count of members in a sorted set that have ${description} within a range.`,
    since,
    level: 1,
    complexity: 'O(log(N))',
    arity: 4,
    ...FAST_READ,
    validate: (args) => void parseCountBounds(args[2]!, args[3]!),
    read(view, args) {
      const bounds = parseCountBounds(args[2]!, args[3]!);
      const set = openSortedSet(view, args[1]!);
      if (set === undefined) return integer(0);
      const { from, to } = bounds.ranks(set.scores);
      return integer(Math.max(0, to - from));
    },
  };
}

const zcount = countCommand('zcount', '2.0.0', 'scores', scoreBounds);
const zlexcount = countCommand('zlexcount', '2.8.9', 'names', lexBounds);

export const sortedSetRangeCommands: readonly CommandSpec[] = [
  zrangestore,
  zrange,
  zrevrange,
  zrangebyscore,
  zrevrangebyscore,
  zrangebylex,
  zrevrangebylex,
  zrank,
  zrevrank,
  zcount,
  zlexcount,
];
