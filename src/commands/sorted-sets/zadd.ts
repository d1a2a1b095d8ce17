/**
 * ZADD and ZINCRBY: options, and what becomes of each member's score.
 */
import { integer, NULL, type Reply } from '../../resp/reply.js';
import { scoreOfSortKey, sortKeyOf } from '../../slot/model/key-encoding.js';
import type { EditableSorted, Pair, Txn } from '../../slot/model/txn.js';
import { isThere } from '../collections/collection.js';
import { isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type WriteRow } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { CHANGE_KEY, UPDATE_KEY } from '../core/key-specs.js';
import { addScores, type Scored, scoreArgument } from './score.js';

const TRAITS = {
  group: 'sorted-set',
  ...traits('sortedset', ['write', 'denyoom', 'fast']),
  keys: UPDATE_KEY,
} as const;
const WORDS = ['nx', 'xx', 'gt', 'lt', 'ch', 'incr'] as const;
export type Option = (typeof WORDS)[number];

const NO_OPTIONS: ReadonlySet<Option> = new Set();
const INCREMENT: ReadonlySet<Option> = new Set<Option>(['incr']);

export interface Addition {
  readonly options: ReadonlySet<Option>;
  readonly scored: readonly Scored[];
}

const zadd = {
  name: 'zadd',
  summary:
    "Adds one or more members to a sorted set, or updates their scores. Creates the key if it doesn't exist.",
  since: '1.2.0',
  level: 1,
  complexity: 'O(log(N)) for each item added, where N is the number of elements in the sorted set.',
  arity: -4,
  ...TRAITS,
  validate: (args: Args) => void addition(args),
  write: (txn, args) => addScored(txn, args[1]!, addition(args)),
} as const satisfies WriteRow;

function addition(args: Args): Addition {
  let options = NO_OPTIONS;
  let at = 2;
  for (let option = optionOf(args[at]); option !== undefined; option = optionOf(args[++at])) {
    options = new Set([...options, option]);
  }
  if (at === args.length || (args.length - at) % 2 === 1) throw syntaxError();
  if (options !== NO_OPTIONS) checkOptions(options, (args.length - at) / 2);
  const scored: Scored[] = [];
  for (; at < args.length; at += 2) {
    scored.push({ score: scoreArgument(args[at]!), member: args[at + 1]! });
  }
  return { options, scored };
}

function optionOf(word: Buffer | undefined): Option | undefined {
  return word && WORDS.find((option) => isWord(word, option));
}

function checkOptions(options: ReadonlySet<Option>, pairs: number): void {
  const exclusive = ['gt', 'lt', 'nx'].filter((option) => options.has(option as Option)).length;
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

export function addScored(txn: Txn, key: Buffer, { options, scored }: Addition): Reply {
  isThere(txn, key, 'zset');
  const set = txn.editSorted(key);
  if (options.size === 0) return integer(set.putAll(scored.map(stored)));
  const { counted, last } = addWith(set, scored, options);
  return options.has('incr') ? scoreReply(last) : integer(counted);
}

function stored({ member, score }: Scored): Pair {
  return { key: member, value: sortKeyOf(score) };
}

interface Added {
  readonly counted: number;
  /** The last member's score; undefined where the options refused it. */
  readonly last: number | undefined;
}

/** Each member meets what the ones before it have left. */
function addWith(set: EditableSorted, scored: readonly Scored[], options: ReadonlySet<Option>): Added {
  const before = set.members.getAll(scored.map(({ member }) => member));
  const changed = new Map<string, Scored>();
  let counted = 0;
  let last: number | undefined;
  for (const [i, { member, score }] of scored.entries()) {
    const name = member.toString('latin1');
    const found = before[i];
    const old = changed.get(name)?.score ?? (found && scoreOfSortKey(found));
    last = wantedScore(old, score, options);
    if (last === undefined) continue;
    if (old === undefined || (last !== old && options.has('ch'))) counted++;
    if (last !== old) changed.set(name, { member, score: last });
  }
  set.putAll([...changed.values()].map(stored));
  return { counted, last };
}

/** What the member's score becomes; undefined where the options refuse. */
function wantedScore(
  old: number | undefined,
  score: number,
  options: ReadonlySet<Option>,
): number | undefined {
  if (old === undefined) return options.has('xx') ? undefined : score;
  if (options.has('nx')) return undefined;
  const wanted = options.has('incr') ? addScores(old, score) : score;
  return (options.has('gt') && wanted <= old) || (options.has('lt') && wanted >= old) ? undefined : wanted;
}

const zincrby = {
  name: 'zincrby',
  summary:
    "Increments the score of a member in a sorted set. Uses 0 as initial score if the member doesn't exist.",
  since: '1.2.0',
  level: 1,
  complexity: 'O(log(N)) where N is the number of elements in the sorted set.',
  arity: 4,
  ...TRAITS,
  keys: CHANGE_KEY,
  validate(args: Args) {
    // Redis takes it for one of ZADD, and misses the score.
    if (optionOf(args[2]) !== undefined) throw syntaxError();
    scoreArgument(args[2]!);
  },
  write(txn, args) {
    isThere(txn, args[1]!, 'zset');
    const by = { member: args[3]!, score: scoreArgument(args[2]!) };
    return scoreReply(addWith(txn.editSorted(args[1]!), [by], INCREMENT).last);
  },
} as const satisfies WriteRow;

export function scoreReply(score: number | undefined): Reply {
  return score === undefined ? NULL : { kind: 'double', value: score };
}

export const zaddRows = [zadd, zincrby] as const;
