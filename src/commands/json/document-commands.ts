/**
 * Commands that set, merge and delete JSON documents or their parts: JSON.SET, JSON.MSET, JSON.MERGE,
 * JSON.DEL, JSON.FORGET and JSON.CLEAR.
 */
import { integer, NULL, OK, type Reply } from '../../resp/reply.js';
import type { Txn } from '../../slot/model/txn.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type WriteCommand } from '../core/command-spec.js';
import { syntaxError, wrongArity } from '../core/errors.js';
import { DELETE_KEY, KeySpecs, UPDATE_KEY } from '../core/key-specs.js';
import { documentExists, editExistingDocument, pathArgument } from './command-helpers.js';
import { editDocument, type JsonDocument, putDocument } from './document.js';
import { removeNodes, replaceNode, type SetCondition, setAtPath } from './edit.js';
import { FLOAT_TYPES, type FloatType, narrowArrays } from './floats.js';
import { mergeAtPath } from './merge.js';
import { parseJsonArgument } from './parse.js';
import { evaluatePath } from './path.js';
import { isStaticPath, type Path } from './path-parser.js';
import { isArray, isContainer, isObject, type Json, PlainArray, PlainObject } from './values.js';

const NOT_AT_ROOT = 'ERR new objects must be created at the root';
/** Longer JSON text is not validated before dispatch. It is parsed only once, when the command is applied. */
const PREVALIDATE_BYTES_MAX = 16_384;
/** Parsing this many bytes of JSON text costs about as much as processing one argument. */
const BYTES_PER_ARGUMENT = 64;

export function checkJson(text: Buffer): void {
  if (text.length <= PREVALIDATE_BYTES_MAX) parseJsonArgument(text);
}

/** Returns the cost of a command that carries JSON text, measured in arguments. */
export function jsonTextWeight(args: Args): number {
  return args.reduce((sum, argument) => sum + Math.ceil(argument.length / BYTES_PER_ARGUMENT), 0);
}

const set = {
  name: 'json.set',
  summary: 'Sets the JSON value at a path, or creates a document.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(M+N) where M is the size of the old value and N is the size of the new value.',
  arity: -4,
  ...flagsAndCategories('json', ['write', 'denyoom']),
  keys: UPDATE_KEY,
  validate(args: Args) {
    parseSetOptions(args);
    pathArgument(args, 2);
    checkJson(args[3]!);
  },
  weight: jsonTextWeight,
  write(txn, args) {
    const path = pathArgument(args, 2);
    const { condition, floats } = parseSetOptions(args);
    const value = parseJsonArgument(args[3]!);
    if (floats !== undefined) narrowArrays(value, floats);
    if (!documentExists(txn, args[1]!))
      return create(txn, args[1]!, path, value, condition === 'xx') ? OK : NULL;
    const document = editDocument(txn, args[1]!);
    const isDone = setAtPath(document, path, value, condition);
    if (!isDone && condition !== 'xx') checkPathCanCreate(document, path);
    document.save();
    return isDone ? OK : NULL;
  },
} as const satisfies WriteCommand;

function parseSetOptions(args: Args): {
  readonly condition: SetCondition;
  readonly floats: FloatType | undefined;
} {
  let condition: SetCondition;
  let floats: FloatType | undefined;
  for (let at = 4; at < args.length; at++) {
    const keyword = args[at]!;
    if (isKeyword(keyword, 'format')) {
      const format = args[++at];
      if (format === undefined || !(isKeyword(format, 'json') || isKeyword(format, 'string')))
        throw new CommandError('ERR wrong format');
    } else if (isKeyword(keyword, 'fpha')) floats = floatTypeArgument(args[++at]);
    else if (condition === undefined && isKeyword(keyword, 'nx')) condition = 'nx';
    else if (condition === undefined && isKeyword(keyword, 'xx')) condition = 'xx';
    else throw syntaxError();
  }
  return { condition, floats };
}

function floatTypeArgument(keyword: Buffer | undefined): FloatType {
  if (keyword === undefined) throw new CommandError(wrongArity('json.set'));
  const type = Object.values(FLOAT_TYPES).find(({ name }) => isKeyword(keyword, name));
  if (type === undefined) throw new CommandError('ERR invalid FPHA type');
  return type;
}

function create(txn: Txn, key: Buffer, path: Path, value: Json, isForbidden: boolean): boolean {
  if (path.steps.length > 0) throw new CommandError(NOT_AT_ROOT);
  if (!isForbidden) putDocument(txn, key, value);
  return !isForbidden;
}

/** Throws if the path matches nothing and is also of a form that can never create a value. */
function checkPathCanCreate(document: JsonDocument, path: Path): void {
  if (evaluatePath(document, path).length > 0) return;
  if (!isStaticPath(path)) throw new CommandError('ERR wrong static path');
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
  complexity:
    'O(K*(M+N)) where K is the number of keys, M is the size of an old value and N is the size of a new value.',
  arity: -4,
  ...flagsAndCategories('json', ['write', 'denyoom']),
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
  weight: jsonTextWeight,
  write(txn, args) {
    let isDone = true;
    for (let at = 1; at < args.length; at += MSET_STEP) {
      const key = args[at]!;
      const path = pathArgument(args, at + 1);
      const value = parseJsonArgument(args[at + 2]!);
      if (!documentExists(txn, key)) {
        create(txn, key, path, value, false);
        continue;
      }
      const document = editDocument(txn, key);
      isDone = setAtPath(document, path, value, undefined) && isDone;
      document.save();
    }
    return isDone ? OK : NULL;
  },
} as const satisfies WriteCommand;

const merge = {
  name: 'json.merge',
  summary: 'Merges a JSON value into the values at a path. A null value deletes the member.',
  since: '2.6.0',
  level: 6,
  group: 'json',
  complexity: 'O(M+N) where M is the size of the old value and N is the size of the new value.',
  arity: 4,
  ...flagsAndCategories('json', ['write', 'denyoom']),
  keys: UPDATE_KEY,
  validate(args: Args) {
    pathArgument(args, 2);
    checkJson(args[3]!);
  },
  weight: jsonTextWeight,
  write(txn, args) {
    const path = pathArgument(args, 2);
    const value = parseJsonArgument(args[3]!);
    if (!documentExists(txn, args[1]!)) return create(txn, args[1]!, path, value, false) ? OK : NULL;
    const document = editDocument(txn, args[1]!);
    const isDone = mergeAtPath(document, path, value);
    document.save();
    return isDone ? OK : NULL;
  },
} as const satisfies WriteCommand;

const del = {
  name: 'json.del',
  summary: 'Deletes the values at a path, or the entire document.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(N) where N is the size of the deleted values.',
  arity: -2,
  ...flagsAndCategories('json', ['write']),
  keys: DELETE_KEY,
  validate: (args: Args) => void pathArgument(args, 2),
  write(txn, args) {
    const key = args[1]!;
    if (!documentExists(txn, key)) return integer(0);
    const path = pathArgument(args, 2);
    const document = editDocument(txn, key);
    const nodes = evaluatePath(document, path);
    if (nodes.some(({ parent }) => parent === undefined)) return deleteKey(txn, key, 1);
    const count = removeNodes(nodes);
    if (count > 0 && isEmpty(document.root)) return deleteKey(txn, key, count);
    document.save();
    return integer(count);
  },
} as const satisfies WriteCommand;

function deleteKey(txn: Txn, key: Buffer, count: number): Reply {
  txn.delete(key);
  return integer(count);
}

function isEmpty(value: Json): boolean {
  return isContainer(value) && (value.kind === 'array' ? value.length : value.size) === 0;
}

const forget = { ...del, name: 'json.forget' } as const satisfies WriteCommand;

const clear = {
  name: 'json.clear',
  summary: 'Empties the arrays and objects at a path, and sets numbers to 0.',
  since: '2.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(N) where N is the size of the values.',
  arity: -2,
  ...flagsAndCategories('json', ['write']),
  keys: UPDATE_KEY,
  validate(args: Args) {
    if (args.length > 3) throw new CommandError(wrongArity('json.clear'));
    pathArgument(args, 2);
  },
  write(txn, args) {
    const document = editExistingDocument(txn, args[1]!);
    const nodes = evaluatePath(document, pathArgument(args, 2));
    const cleared = nodes.filter(({ value }) => clearedValue(value) !== undefined);
    for (const node of cleared.toReversed()) replaceNode(document, node, clearedValue(node.value)!);
    document.save();
    return integer(cleared.length);
  },
} as const satisfies WriteCommand;

/** Returns the value that JSON.CLEAR replaces `value` with, or undefined if there is nothing to clear. */
function clearedValue(value: Json): Json | undefined {
  if (isArray(value)) return value.length === 0 ? undefined : new PlainArray([]);
  if (isObject(value)) return value.size === 0 ? undefined : new PlainObject(new Map());
  const isNumber = typeof value === 'number' || typeof value === 'bigint';
  return isNumber && Number(value) !== 0 ? 0n : undefined;
}

export const jsonDocumentCommands = [set, mset, merge, del, forget, clear] as const;
