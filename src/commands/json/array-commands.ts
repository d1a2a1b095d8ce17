/**
 * JSON array commands: JSON.ARRAPPEND, JSON.ARRINSERT, JSON.ARRINDEX, JSON.ARRLEN, JSON.ARRPOP and
 * JSON.ARRTRIM.
 *
 * Negative indexes count from the end of the array.
 */

import { bulk, integer, NULL, type Reply } from '../../resp/reply.js';
import type { Txn } from '../../slot/model/txn.js';
import { maxOf } from '../../util/lists.js';
import { indexArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { READ_DELETE_KEY, READ_KEY, READ_UPDATE_KEY, UPDATE_KEY } from '../core/key-specs.js';
import {
  editExistingDocument,
  findDocument,
  missingPathError,
  NO_KEY,
  PATH_READ_SPEC,
  pathArgument,
  replyForMatches,
  updateMatches,
} from './command-helpers.js';
import { checkJson, jsonTextWeight } from './document-commands.js';
import { nodeDepth } from './edit.js';
import { DEPTH_MAX, parseJsonArgument, TOO_DEEP } from './parse.js';
import type { Node } from './path.js';
import { expandedReply, type Format, formatArgument } from './read-commands.js';
import { jsonText } from './stringify.js';
import { deepCopy, isArray, type Json, type JsonArray, jsonEquals, nestingDepth } from './values.js';

const NOT_AN_ARRAY = 'not an array';

const arrappend = {
  name: 'json.arrappend',
  summary: 'Appends JSON values to the arrays at a path.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(1) for each value when the path matches a single array.',
  arity: -4,
  ...flagsAndCategories('json', ['write', 'denyoom']),
  keys: UPDATE_KEY,
  validate(args: Args) {
    pathArgument(args, 2);
    args.slice(3).forEach(checkJson);
  },
  weight: jsonTextWeight,
  write: (txn, args) => insertEach(txn, args, 3, (items) => items.length),
} as const satisfies WriteCommand;

const arrinsert = {
  name: 'json.arrinsert',
  summary: 'Inserts JSON values before the given index in the arrays at a path.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(log(N)) for each value when the path matches a single array of N elements.',
  arity: -5,
  ...flagsAndCategories('json', ['write', 'denyoom']),
  keys: UPDATE_KEY,
  validate(args: Args) {
    pathArgument(args, 2);
    indexArgument(args[3]!);
    args.slice(4).forEach(checkJson);
  },
  weight: jsonTextWeight,
  write(txn, args) {
    const index = indexArgument(args[3]!);
    return insertEach(txn, args, 4, ({ length }) => {
      const at = index < 0 ? index + length : index;
      if (at < 0 || at > length) throw new CommandError('ERR index out of bounds');
      return at;
    });
  },
} as const satisfies WriteCommand;

function insertEach(txn: Txn, args: Args, first: number, insertIndex: (items: JsonArray) => number): Reply {
  const values = args.slice(first).map(parseJsonArgument);
  const depth = maxOf(values.map(nestingDepth));
  return updateMatches(editExistingDocument(txn, args[1]!), pathArgument(args, 2), NOT_AN_ARRAY, (node) => {
    const { value } = node;
    if (!isArray(value)) return undefined;
    if (nodeDepth(node) + 1 + depth > DEPTH_MAX) throw new CommandError(TOO_DEEP);
    value.insert(insertIndex(value), values.map(deepCopy));
    return integer(value.length);
  });
}

const arrindex = {
  name: 'json.arrindex',
  summary: 'Returns the index of the first occurrence of a JSON value in the arrays at a path.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(N) where N is the number of elements.',
  arity: -4,
  ...flagsAndCategories('json', ['readonly']),
  keys: READ_KEY,
  validate(args: Args) {
    pathArgument(args, 2);
    checkJson(args[3]!);
    if (args.length > 6) throw syntaxError();
    for (const indexArg of args.slice(4)) indexArgument(indexArg);
  },
  read(view, args) {
    const path = pathArgument(args, 2);
    const target = parseJsonArgument(args[3]!);
    const [start = 0, stop = 0] = args.slice(4).map(indexArgument);
    const document = findDocument(view, args[1]!);
    if (document === undefined) throw missingPathError(path);
    return replyForMatches(document, path, 'array', ({ value }) =>
      isArray(value) ? integer(findIndex(value, target, start, stop)) : undefined,
    );
  },
} as const satisfies ReadCommand;

/**
 * Returns the first index of `target` from `start` (inclusive) to `stop` (exclusive), or -1. A `stop` of 0
 * means the end of the array.
 */
function findIndex(items: JsonArray, target: Json, start: number, stop: number): number {
  const { length } = items;
  const clamp = (index: number): number => Math.min(length, Math.max(0, index < 0 ? index + length : index));
  const from = clamp(start);
  const to = stop === 0 ? length : clamp(stop);
  let index = from;
  for (const item of items.slice(from, Math.max(from, to))) {
    if (jsonEquals(item, target)) return index;
    index++;
  }
  return -1;
}

const arrlen = {
  ...PATH_READ_SPEC,
  name: 'json.arrlen',
  summary: 'Returns the length of the arrays at a path.',
  complexity:
    'O(1) when the path matches a single value, otherwise O(N) where N is the size of the document.',
  read(view, args) {
    const path = pathArgument(args, 2);
    const document = findDocument(view, args[1]!);
    if (document === undefined && !path.isLegacy) throw new CommandError(NO_KEY);
    if (document === undefined) return NULL;
    const lengthOf = ({ value }: Node): Reply | undefined =>
      isArray(value) ? integer(value.length) : undefined;
    return replyForMatches(document, path, 'array', lengthOf, NOT_AN_ARRAY);
  },
} as const satisfies ReadCommand;

interface PopOptions {
  /** Undefined if the FORMAT option was not given. */
  readonly format: Format | undefined;
  /** The index of the path among the arguments. */
  readonly pathAt: number;
}

function parsePopOptions(args: Args): PopOptions {
  const hasFormat = args.length > 3 && isKeyword(args[2]!, 'format');
  return hasFormat
    ? { format: formatArgument(args[3]!, 'strings'), pathAt: 4 }
    : { format: undefined, pathAt: 2 };
}

const arrpop = {
  name: 'json.arrpop',
  summary: 'Removes and returns an element from the arrays at a path.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(log(N)) when the path matches a single array of N elements.',
  arity: -2,
  ...flagsAndCategories('json', ['write']),
  keys: READ_DELETE_KEY,
  validate: (args: Args) => void pathArgument(args, parsePopOptions(args).pathAt),
  write(txn, args) {
    const { format, pathAt } = parsePopOptions(args);
    const path = pathArgument(args, pathAt);
    if (format !== undefined && path.isLegacy)
      throw new CommandError('ERR FORMAT argument needs a path that begins with $');
    const index = args[pathAt + 1];
    const document = editExistingDocument(txn, args[1]!);
    // FORMAT is accepted in RESP2 too, because a client that got an error would lose the popped element.
    return updateMatches(document, path, NOT_AN_ARRAY, ({ value }) => {
      if (!isArray(value)) return undefined;
      if (value.length === 0) return NULL;
      const at = clampPopIndex(value, index === undefined ? -1 : indexArgument(index));
      const item = value.at(at);
      const reply =
        format === undefined || format === 'string' ? bulk(jsonText(item)) : expandedReply(item, format);
      value.remove([at]);
      return reply;
    });
  },
} as const satisfies WriteCommand;

/** Resolves an index, clamping it to the first or last element if it is out of range. */
function clampPopIndex({ length }: JsonArray, index: number): number {
  return Math.min(length - 1, Math.max(0, index < 0 ? index + length : index));
}

const arrtrim = {
  name: 'json.arrtrim',
  summary: 'Trims the arrays at a path to the given range of elements.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(N) where N is the number of elements removed.',
  arity: 5,
  ...flagsAndCategories('json', ['write']),
  keys: READ_UPDATE_KEY,
  validate(args: Args) {
    pathArgument(args, 2);
    indexArgument(args[3]!);
    indexArgument(args[4]!);
  },
  write(txn, args) {
    const [start, stop] = [indexArgument(args[3]!), indexArgument(args[4]!)];
    return updateMatches(
      editExistingDocument(txn, args[1]!),
      pathArgument(args, 2),
      NOT_AN_ARRAY,
      ({ value }) => {
        if (!isArray(value)) return undefined;
        trim(value, start, stop);
        return integer(value.length);
      },
    );
  },
} as const satisfies WriteCommand;

function trim(items: JsonArray, start: number, stop: number): void {
  const { length } = items;
  const from = Math.max(0, start < 0 ? start + length : start);
  const to = Math.min(length, (stop < 0 ? stop + length : stop) + 1);
  const toRemove: number[] = [];
  for (let index = 0; index < length; index++) if (index < from || index >= to) toRemove.push(index);
  if (toRemove.length > 0) items.remove(toRemove);
}

export const jsonArrayCommands = [arrappend, arrinsert, arrindex, arrlen, arrpop, arrtrim] as const;
