/**
 * Documents as a whole and their parts: written, merged, taken away.
 */
import { integer, NULL, OK, type Reply } from '../../resp/reply.js';
import type { Txn } from '../../slot/model/txn.js';
import { isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type WriteRow } from '../core/command-spec.js';
import { syntaxError, wrongArity } from '../core/errors.js';
import { DELETE_KEY, KeySpecs, UPDATE_KEY } from '../core/key-specs.js';
import { documentToChange, isDocument, pathArgument } from './command-helpers.js';
import { type JsonDocument, openToChange, putDocument } from './document.js';
import { type Only, putAt, removeNodes, replaceNode } from './edit.js';
import { FLOAT_TYPES, type FloatType, narrowArrays } from './floats.js';
import { mergeAt } from './merge.js';
import { parseArgument } from './parse.js';
import { nodesAt } from './path.js';
import { isStatic, type Path } from './path-parser.js';
import { isArray, isContainer, isObject, type Json, PlainArray, PlainObject } from './values.js';

const NOT_AT_ROOT = 'ERR new objects must be created at the root';
/** A longer text is read once only, where it is applied. */
const CHECKED_BYTES_MAX = 16_384;
/** Bytes of text that take as long as an argument. */
const ARGUMENT_BYTES = 64;

export function checkJson(text: Buffer): void {
  if (text.length <= CHECKED_BYTES_MAX) parseArgument(text);
}

/** As how many arguments such a command counts. */
export function weightOfText(args: Args): number {
  return args.reduce((sum, argument) => sum + Math.ceil(argument.length / ARGUMENT_BYTES), 0);
}

const set = {
  name: 'json.set',
  summary: 'Stores a JSON value as a document, or at a path in one.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(M+N) where M is the size of the old value and N that of the new one.',
  arity: -4,
  ...traits('json', ['write', 'denyoom']),
  keys: UPDATE_KEY,
  validate(args: Args) {
    setOptions(args);
    pathArgument(args, 2);
    checkJson(args[3]!);
  },
  weight: weightOfText,
  write(txn, args) {
    const path = pathArgument(args, 2);
    const { only, floats } = setOptions(args);
    const value = parseArgument(args[3]!);
    if (floats !== undefined) narrowArrays(value, floats);
    if (!isDocument(txn, args[1]!)) return create(txn, args[1]!, path, value, only === 'xx') ? OK : NULL;
    const document = openToChange(txn, args[1]!);
    const isDone = putAt(document, path, value, only);
    if (!isDone && only !== 'xx') refuseImpossible(document, path);
    document.save();
    return isDone ? OK : NULL;
  },
} as const satisfies WriteRow;

function setOptions(args: Args): { readonly only: Only; readonly floats: FloatType | undefined } {
  let only: Only;
  let floats: FloatType | undefined;
  for (let at = 4; at < args.length; at++) {
    const word = args[at]!;
    if (isWord(word, 'format')) {
      const format = args[++at];
      if (format === undefined || !(isWord(format, 'json') || isWord(format, 'string')))
        throw new CommandError('ERR wrong format');
    } else if (isWord(word, 'fpha')) floats = floatTypeArgument(args[++at]);
    else if (only === undefined && isWord(word, 'nx')) only = 'nx';
    else if (only === undefined && isWord(word, 'xx')) only = 'xx';
    else throw syntaxError();
  }
  return { only, floats };
}

function floatTypeArgument(word: Buffer | undefined): FloatType {
  if (word === undefined) throw new CommandError(wrongArity('json.set'));
  const type = Object.values(FLOAT_TYPES).find(({ name }) => isWord(word, name));
  if (type === undefined) throw new CommandError('ERR invalid FPHA type');
  return type;
}

function create(txn: Txn, key: Buffer, path: Path, value: Json, isForbidden: boolean): boolean {
  if (path.steps.length > 0) throw new CommandError(NOT_AT_ROOT);
  if (!isForbidden) putDocument(txn, key, value);
  return !isForbidden;
}

/** A path that found nothing, and could never make anything. */
function refuseImpossible(document: JsonDocument, path: Path): void {
  if (nodesAt(document, path).length > 0) return;
  if (!isStatic(path)) throw new CommandError('ERR wrong static path');
  if (path.steps.at(-1)?.selectors[0]?.kind === 'index')
    throw new CommandError('ERR array index out of range');
}

const MSET_STEP = 3;

const mset = {
  name: 'json.mset',
  summary: 'Stores JSON values at paths of one or more documents.',
  since: '2.6.0',
  level: 6,
  group: 'json',
  complexity: 'O(K*(M+N)) where K is the number of keys, M the size of an old value and N that of a new one.',
  arity: -4,
  ...traits('json', ['write', 'denyoom']),
  keys: new KeySpecs([
    {
      flags: ['RW', 'update'],
      begin: { type: 'index', index: 1 },
      find: { type: 'range', lastkey: -1, keystep: MSET_STEP, limit: 0 },
    },
  ]),
  validate(args: Args) {
    if (args.length % MSET_STEP !== 1) throw new CommandError(wrongArity('json.mset'));
    for (let at = 1; at < args.length; at += MSET_STEP) {
      pathArgument(args, at + 1);
      checkJson(args[at + 2]!);
    }
  },
  weight: weightOfText,
  write(txn, args) {
    let isDone = true;
    for (let at = 1; at < args.length; at += MSET_STEP) {
      const key = args[at]!;
      const path = pathArgument(args, at + 1);
      const value = parseArgument(args[at + 2]!);
      if (!isDocument(txn, key)) {
        create(txn, key, path, value, false);
        continue;
      }
      const document = openToChange(txn, key);
      isDone = putAt(document, path, value, undefined) && isDone;
      document.save();
    }
    return isDone ? OK : NULL;
  },
} as const satisfies WriteRow;

const merge = {
  name: 'json.merge',
  summary: 'Merges a JSON value into the values at a path; null takes members away.',
  since: '2.6.0',
  level: 6,
  group: 'json',
  complexity: 'O(M+N) where M is the size of the old value and N that of the new one.',
  arity: 4,
  ...traits('json', ['write', 'denyoom']),
  keys: UPDATE_KEY,
  validate(args: Args) {
    pathArgument(args, 2);
    checkJson(args[3]!);
  },
  weight: weightOfText,
  write(txn, args) {
    const path = pathArgument(args, 2);
    const value = parseArgument(args[3]!);
    if (!isDocument(txn, args[1]!)) return create(txn, args[1]!, path, value, false) ? OK : NULL;
    const document = openToChange(txn, args[1]!);
    const isDone = mergeAt(document, path, value);
    document.save();
    return isDone ? OK : NULL;
  },
} as const satisfies WriteRow;

const del = {
  name: 'json.del',
  summary: 'Deletes the values at a path, or the document.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(N) where N is the size of what is deleted.',
  arity: -2,
  ...traits('json', ['write']),
  keys: DELETE_KEY,
  validate: (args: Args) => void pathArgument(args, 2),
  write(txn, args) {
    const key = args[1]!;
    if (!isDocument(txn, key)) return integer(0);
    const path = pathArgument(args, 2);
    const document = openToChange(txn, key);
    const nodes = nodesAt(document, path);
    if (nodes.some(({ parent }) => parent === undefined)) return deleteKey(txn, key, 1);
    const count = removeNodes(nodes);
    if (count > 0 && isEmpty(document.root)) return deleteKey(txn, key, count);
    document.save();
    return integer(count);
  },
} as const satisfies WriteRow;

function deleteKey(txn: Txn, key: Buffer, count: number): Reply {
  txn.delete(key);
  return integer(count);
}

function isEmpty(value: Json): boolean {
  return isContainer(value) && (value.kind === 'array' ? value.length : value.size) === 0;
}

const forget = { ...del, name: 'json.forget' } as const satisfies WriteRow;

const clear = {
  name: 'json.clear',
  summary: 'Empties the arrays and objects at a path, and sets its numbers to 0.',
  since: '2.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(N) where N is the size of the values.',
  arity: -2,
  ...traits('json', ['write']),
  keys: UPDATE_KEY,
  validate(args: Args) {
    if (args.length > 3) throw new CommandError(wrongArity('json.clear'));
    pathArgument(args, 2);
  },
  write(txn, args) {
    const document = documentToChange(txn, args[1]!);
    const nodes = nodesAt(document, pathArgument(args, 2));
    const cleared = nodes.filter(({ value }) => clearedValue(value) !== undefined);
    for (const node of cleared.toReversed()) replaceNode(document, node, clearedValue(node.value)!);
    document.save();
    return integer(cleared.length);
  },
} as const satisfies WriteRow;

/** undefined: there is nothing to clear. */
function clearedValue(value: Json): Json | undefined {
  if (isArray(value)) return value.length === 0 ? undefined : new PlainArray([]);
  if (isObject(value)) return value.size === 0 ? undefined : new PlainObject(new Map());
  const isNumber = typeof value === 'number' || typeof value === 'bigint';
  return isNumber && Number(value) !== 0 ? 0n : undefined;
}

export const documentRows = [set, mset, merge, del, forget, clear] as const;
