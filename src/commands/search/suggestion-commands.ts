/** The autocomplete commands (FT.SUG*). A suggestion dictionary is a key, and is independent of any index. */

import { array, bulk, double, integer, NULL } from '../../resp/reply.js';
import type { View } from '../../slot/model/txn.js';
import { MODULE_TYPES } from '../../util/data-types.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { SYNTAX_ERROR } from '../core/errors.js';
import { DELETE_KEY, INSPECT_KEY, READ_KEY, UPDATE_KEY } from '../core/key-specs.js';
import { existsAsKind } from '../probabilistic/arguments.js';
import { scoreArgument } from '../sorted-sets/score.js';
import { complete } from './completions.js';
import {
  decodeSuggestion,
  encodeSuggestion,
  HEADER,
  isValidText,
  KIND,
  rowKeyOf,
  TEXT_BYTES_MAX,
} from './suggestion-storage.js';

const INVALID_SCORE = 'ERR invalid score';
const NO_PAYLOAD = Buffer.alloc(0);

function specFields(...flags: readonly string[]) {
  const { group, level } = MODULE_TYPES[KIND];
  return { group, level, since: '1.0.0', ...flagsAndCategories([group, 'search'], flags) };
}

/** Throws if the key has another type. */
function checkedKey(view: View, args: Args): Buffer {
  existsAsKind(view, args[1]!, KIND);
  return args[1]!;
}

function textArgument(text: Buffer): Buffer {
  if (isValidText(text)) return text;
  throw new CommandError(`ERR a suggestion may have at most ${TEXT_BYTES_MAX} bytes, and no zero byte`);
}

function parseAddition(args: Args) {
  const [text, score] = [textArgument(args[2]!), scoreArgument(args[3]!, INVALID_SCORE)];
  if (!Number.isFinite(score)) throw new CommandError(INVALID_SCORE);
  let isIncrement = false;
  let payload: Buffer | undefined;
  for (let at = 4; at < args.length; at++) {
    if (isKeyword(args[at]!, 'incr')) isIncrement = true;
    else if (isKeyword(args[at]!, 'payload') && at + 1 < args.length) payload = args[++at];
    else throw new CommandError(SYNTAX_ERROR);
  }
  return { text, score, isIncrement, payload };
}

const add = {
  ...specFields('write', 'denyoom'),
  name: 'ft.sugadd',
  summary: 'Adds a suggestion to an autocomplete dictionary, or changes its score.',
  complexity: 'O(log(N)) where N is the number of suggestions.',
  arity: -4,
  keys: UPDATE_KEY,
  validate: (args: Args) => void parseAddition(args),
  write(txn, args) {
    const { text, score, isIncrement, payload } = parseAddition(args);
    const [dictionary, key] = [txn.editStream(checkedKey(txn, args), KIND), rowKeyOf(text)];
    const value = dictionary.rows.get(key);
    const old = value ? decodeSuggestion({ key, value }) : { score: 0, payload: NO_PAYLOAD };
    const row = encodeSuggestion({
      text,
      score: isIncrement ? old.score + score : score,
      payload: payload ?? old.payload,
    });
    if (text.length > 0) dictionary.write([row], HEADER);
    return integer(dictionary.rows.count);
  },
} as const satisfies WriteCommand;

const remove = {
  ...specFields('write'),
  name: 'ft.sugdel',
  summary: 'Deletes a suggestion. Deletes the dictionary if it was the last one.',
  complexity: add.complexity,
  arity: 3,
  keys: DELETE_KEY,
  write(txn, args) {
    const dictionary = txn.editStream(checkedKey(txn, args), KIND);
    const key = isValidText(args[2]!) ? rowKeyOf(args[2]!) : undefined;
    if (key === undefined || dictionary.rows.get(key) === undefined) return integer(0);
    if (dictionary.rows.count === 1) txn.delete(args[1]!);
    else dictionary.write([{ key, value: undefined }]);
    return integer(1);
  },
} as const satisfies WriteCommand;

function parseLookup(args: Args) {
  const lookup = {
    prefix: textArgument(args[2]!),
    count: 5,
    isFuzzy: false,
    hasScores: false,
    hasPayloads: false,
  };
  for (let at = 3; at < args.length; at++) {
    if (isKeyword(args[at]!, 'fuzzy')) lookup.isFuzzy = true;
    else if (isKeyword(args[at]!, 'withscores')) lookup.hasScores = true;
    else if (isKeyword(args[at]!, 'withpayloads')) lookup.hasPayloads = true;
    else if (isKeyword(args[at]!, 'max') && at + 1 < args.length)
      lookup.count = Number(integerArgument(args[++at]!));
    else throw new CommandError(SYNTAX_ERROR);
  }
  if (lookup.count < 1) throw new CommandError('ERR MAX must be positive');
  return lookup;
}

const get = {
  ...specFields('readonly'),
  name: 'ft.sugget',
  summary: 'Returns the best completions of a prefix.',
  complexity: 'O(N) where N is the number of suggestions that match the prefix.',
  arity: -3,
  keys: READ_KEY,
  validate: (args: Args) => void parseLookup(args),
  read(view, args) {
    const { prefix, count, isFuzzy, hasScores, hasPayloads } = parseLookup(args);
    return array(
      complete(view.stream(checkedKey(view, args), KIND).rows, prefix, isFuzzy, count).flatMap(
        ({ text, score, payload }) => [
          bulk(text),
          ...(hasScores ? [double(score)] : []),
          ...(hasPayloads ? [payload.length > 0 ? bulk(payload) : NULL] : []),
        ],
      ),
    );
  },
} as const satisfies ReadCommand;

const length = {
  ...specFields('readonly'),
  name: 'ft.suglen',
  summary: 'Returns the number of suggestions in a dictionary.',
  complexity: 'O(1)',
  arity: 2,
  keys: INSPECT_KEY,
  read: (view, args) => integer(view.stream(checkedKey(view, args), KIND).rows.count),
} as const satisfies ReadCommand;

export const suggestionCommands = [add, remove, get, length];
