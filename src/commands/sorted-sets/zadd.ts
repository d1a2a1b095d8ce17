/** ZADD and ZINCRBY: parses their options and computes each member's new score. */
import { integer, NULL, type Reply } from '../../resp/reply.js';
import { decodeSortableScore, encodeSortableScore } from '../../slot/model/key-encoding.js';
import type { EditableSorted, Pair, Txn } from '../../slot/model/txn.js';
import { existsAs } from '../collections/collection.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type WriteCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { READ_UPDATE_KEY, UPDATE_KEY } from '../core/key-specs.js';
import { addScores, type ScoredMember, scoreArgument } from './score.js';

const COMMON = {
  group: 'sorted-set',
  ...flagsAndCategories('sortedset', ['write', 'denyoom', 'fast']),
  keys: UPDATE_KEY,
} as const;
const KEYWORDS = ['nx', 'xx', 'gt', 'lt', 'ch', 'incr'] as const;
export type ZaddOption = (typeof KEYWORDS)[number];

const NO_OPTIONS: ReadonlySet<ZaddOption> = new Set();
const INCREMENT: ReadonlySet<ZaddOption> = new Set<ZaddOption>(['incr']);

export interface ZaddRequest {
  readonly options: ReadonlySet<ZaddOption>;
  readonly scored: readonly ScoredMember[];
}

const zadd = {
  name: 'zadd',
  summary:
    "Adds one or more members to a sorted set, or updates their scores. Creates the key if it doesn't exist.",
  since: '1.2.0',
  level: 1,
  complexity: 'O(log(N)) for each item added, where N is the number of elements in the sorted set.',
  arity: -4,
  ...COMMON,
  validate: (args: Args) => void parseZadd(args),
  write: (txn, args) => runZadd(txn, args[1]!, parseZadd(args)),
} as const satisfies WriteCommand;

function parseZadd(args: Args): ZaddRequest {
  let options = NO_OPTIONS;
  let at = 2;
  for (let option = parseOption(args[at]); option !== undefined; option = parseOption(args[++at])) {
    options = new Set([...options, option]);
  }
  if (at === args.length || (args.length - at) % 2 === 1) throw syntaxError();
  if (options !== NO_OPTIONS) checkOptions(options, (args.length - at) / 2);
  const scored: ScoredMember[] = [];
  for (; at < args.length; at += 2) {
    scored.push({ score: scoreArgument(args[at]!), member: args[at + 1]! });
  }
  return { options, scored };
}

function parseOption(arg: Buffer | undefined): ZaddOption | undefined {
  return arg && KEYWORDS.find((option) => isKeyword(arg, option));
}

function checkOptions(options: ReadonlySet<ZaddOption>, pairs: number): void {
  const exclusive = ['gt', 'lt', 'nx'].filter((option) => options.has(option as ZaddOption)).length;
  if (options.has('nx') && options.has('xx')) {
    throw new CommandError('ERR XX and NX options at the same time are not compatible');
  }
  if (exclusive > 1) {
    throw new CommandError('ERR GT, LT, and/or NX options at the same time are not compatible');
  }
  if (options.has('incr') && pairs > 1) {
    throw new CommandError('ERR INCR option supports a single increment-element pair');
  }
}

export function runZadd(txn: Txn, key: Buffer, { options, scored }: ZaddRequest): Reply {
  existsAs(txn, key, 'zset');
  const set = txn.editSorted(key);
  if (options.size === 0) return integer(set.putAll(scored.map(toPair)));
  const { count, last } = addWithOptions(set, scored, options);
  return options.has('incr') ? scoreReply(last) : integer(count);
}

function toPair({ member, score }: ScoredMember): Pair {
  return { key: member, value: encodeSortableScore(score) };
}

interface AddResult {
  readonly count: number;
  /** The last member's new score, or undefined if the options prevented its update. */
  readonly last: number | undefined;
}

/** Adds members in order, so a repeated member sees the score that its earlier occurrence set. */
function addWithOptions(
  set: EditableSorted,
  scored: readonly ScoredMember[],
  options: ReadonlySet<ZaddOption>,
): AddResult {
  const before = set.members.getAll(scored.map(({ member }) => member));
  const changed = new Map<string, ScoredMember>();
  let count = 0;
  let last: number | undefined;
  for (const [i, { member, score }] of scored.entries()) {
    const name = member.toString('latin1');
    const found = before[i];
    const old = changed.get(name)?.score ?? (found && decodeSortableScore(found));
    last = resolveScore(old, score, options);
    if (last === undefined) continue;
    if (old === undefined || (last !== old && options.has('ch'))) count++;
    if (last !== old) changed.set(name, { member, score: last });
  }
  set.putAll([...changed.values()].map(toPair));
  return { count, last };
}

/** Returns a member's new score, or undefined if the options prevent the update. */
function resolveScore(
  old: number | undefined,
  score: number,
  options: ReadonlySet<ZaddOption>,
): number | undefined {
  if (old === undefined) return options.has('xx') ? undefined : score;
  if (options.has('nx')) return undefined;
  const newScore = options.has('incr') ? addScores(old, score) : score;
  return (options.has('gt') && newScore <= old) || (options.has('lt') && newScore >= old)
    ? undefined
    : newScore;
}

const zincrby = {
  name: 'zincrby',
  summary:
    "Increments the score of a member in a sorted set. Uses 0 as initial score if the member doesn't exist.",
  since: '1.2.0',
  level: 1,
  complexity: 'O(log(N)) where N is the number of elements in the sorted set.',
  arity: 4,
  ...COMMON,
  keys: READ_UPDATE_KEY,
  validate(args: Args) {
    // Redis would parse this argument as a ZADD option and then find the score missing.
    if (parseOption(args[2]) !== undefined) throw syntaxError();
    scoreArgument(args[2]!);
  },
  write(txn, args) {
    existsAs(txn, args[1]!, 'zset');
    const increment = { member: args[3]!, score: scoreArgument(args[2]!) };
    return scoreReply(addWithOptions(txn.editSorted(args[1]!), [increment], INCREMENT).last);
  },
} as const satisfies WriteCommand;

export function scoreReply(score: number | undefined): Reply {
  return score === undefined ? NULL : { kind: 'double', value: score };
}

export const zaddCommands = [zadd, zincrby] as const;
