/**
 * JSON read commands: JSON.GET, JSON.MGET, JSON.TYPE, JSON.OBJKEYS, JSON.OBJLEN, JSON.STRLEN, JSON.RESP and
 * JSON.DEBUG.
 */
import {
  array,
  bulk,
  double,
  either,
  error,
  integer,
  map,
  NULL,
  type Reply,
  simple,
} from '../../resp/reply.js';
import type { View } from '../../slot/model/txn.js';
import { INT64_MAX, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand } from '../core/command-spec.js';
import { syntaxError, wrongArity } from '../core/errors.js';
import { usesRedis74Behavior } from '../core/feature-levels.js';
import { keyAt, keys, keysBetween, READ_KEY } from '../core/key-specs.js';
import { helpReply } from '../core/text-replies.js';
import {
  documentExists,
  findDocument,
  missingPathError,
  NO_KEY,
  PATH_READ_SPEC,
  pathArgument,
  ROOT_PATH,
  replyForMatches,
} from './command-helpers.js';
import { type JsonDocument, openDocument } from './document.js';
import { decodeUtf8 } from './parse.js';
import { evaluatePath, evaluateProjection } from './path.js';
import { type Path, type Projection, parsePath, parsePathOrProjection } from './path-parser.js';
import { doubleText, jsonText, NO_SPACING, type Spacing } from './stringify.js';
import { isArray, isContainer, isObject, type Json, PlainArray, PlainObject, typeOfValue } from './values.js';

export type Format = 'string' | 'expand' | 'expand1';
export const WRONG_FORMAT = 'ERR wrong reply format';
export const NOT_IN_RESP2 = error('ERR FORMAT argument is not supported on RESP2');

/** Commands that return values accept projections as well as paths. */
type PathOrProjection = Path | Projection;

interface GetOptions {
  readonly spacing: Spacing;
  readonly format: Format;
  readonly paths: readonly PathOrProjection[];
}

function parseGetOptions(args: Args): GetOptions {
  let spacing = NO_SPACING;
  let format: Format = 'string';
  let at = 2;
  for (; at < args.length; at += 2) {
    const keyword = args[at]!;
    // NOESCAPE is accepted for older clients. It has no effect, because only the necessary characters are
    // ever escaped.
    if (isKeyword(keyword, 'noescape')) {
      at--;
      continue;
    }
    const option = (['indent', 'newline', 'space', 'format'] as const).find((item) =>
      isKeyword(keyword, item),
    );
    if (option === undefined) break;
    const value = args[at + 1];
    if (value === undefined) throw new CommandError(wrongArity('json.get'));
    if (option === 'format') format = formatArgument(value, 'string');
    else spacing = { ...spacing, [option]: decodeUtf8(value) };
  }
  return { spacing, format, paths: args.slice(at).map((path) => parsePathOrProjection(decodeUtf8(path))) };
}

/** Parses the value of the FORMAT option. `textKeyword` is the command's name for the plain text format. */
export function formatArgument(value: Buffer, textKeyword: 'string' | 'strings'): Format {
  if (isKeyword(value, textKeyword)) return 'string';
  if (isKeyword(value, 'expand')) return 'expand';
  if (isKeyword(value, 'expand1')) return 'expand1';
  throw new CommandError(WRONG_FORMAT);
}

const get = {
  name: 'json.get',
  summary: 'Returns the values at one or more paths as JSON text.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(N) where N is the size of the document.',
  arity: -2,
  ...flagsAndCategories('json', ['readonly']),
  keys: READ_KEY,
  validate: (args: Args) => void parseGetOptions(args),
  read(view, args) {
    const { spacing, format, paths } = parseGetOptions(args);
    const document = findDocument(view, args[1]!);
    if (document === undefined) return NULL;
    if (format === 'string') return bulk(formatPaths(document, paths, spacing));
    const requested = paths.length > 0 ? paths : [parsePath('$')];
    const found = requested.map((path) =>
      array(loadValues(document, path).map((item) => expandedReply(item, format))),
    );
    return either(NOT_IN_RESP2, array(found));
  },
} as const satisfies ReadCommand;

/** Returns the values that a path matches or computes, and loads their contents in batches. */
function loadValues(document: JsonDocument, path: PathOrProjection): readonly Json[] {
  const values =
    'steps' in path
      ? evaluatePath(document, path).map(({ value }) => value)
      : evaluateProjection(document, path);
  document.load(values);
  return values;
}

/**
 * Returns whether the reply for this path is its first value instead of an array. A projection always returns
 * an array.
 */
function isSingleValuePath(path: PathOrProjection): boolean {
  return path.isLegacy && 'steps' in path;
}

function firstValue(document: JsonDocument, path: PathOrProjection): Json {
  const [first] = loadValues(document, path);
  if (first === undefined) throw missingPathError(path);
  return first;
}

function formatPaths(document: JsonDocument, paths: readonly PathOrProjection[], spacing: Spacing): string {
  const areLegacy = paths.every(({ isLegacy }) => isLegacy);
  const valueForPath = (path: PathOrProjection): Json =>
    areLegacy && isSingleValuePath(path)
      ? firstValue(document, path)
      : new PlainArray([...loadValues(document, path)]);
  if (paths.length < 2) return jsonText(valueForPath(paths[0] ?? parsePath('.')), spacing);
  return jsonText(new PlainObject(new Map(paths.map((path) => [path.text, valueForPath(path)]))), spacing);
}

/** Converts a value to native RESP3 types. With `expand1`, arrays and objects are returned as JSON text. */
export function expandedReply(value: Json, format: Format): Reply {
  if (!isContainer(value)) return scalarReply(value);
  if (format !== 'expand') return bulk(jsonText(value));
  if (isArray(value))
    return array(Array.from(value.slice(0, value.length), (item) => expandedReply(item, format)));
  return map(
    Array.from(value.members(), ([name, member]) => [bulk(name), expandedReply(member, format)] as const),
  );
}

export function scalarReply(value: null | boolean | bigint | number | string): Reply {
  if (value === null) return NULL;
  if (typeof value === 'boolean') return { kind: 'boolean', value };
  if (typeof value === 'string') return bulk(value);
  return numberReply(value);
}

export function numberReply(value: bigint | number): Reply {
  if (typeof value === 'number') return { kind: 'double', value, text: doubleText(value) };
  // RESP integers are signed and 64-bit.
  if (value > INT64_MAX) return { kind: 'double', value: Number(value), text: String(value) };
  const asNumber = Number(value);
  return integer(Number.isSafeInteger(asNumber) ? asNumber : value);
}

const mget = {
  name: 'json.mget',
  summary: 'Returns the values at a path in several documents as JSON text.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(N) where N is the size of all the documents.',
  arity: -3,
  ...flagsAndCategories('json', ['readonly']),
  keys: keys(keysBetween(1, -2, 'RO', 'access')),
  read(view, args) {
    const names = args.slice(1, -1);
    view.prefetch(names);
    const path = tryParsePath(args.at(-1)!);
    return array(names.map((key) => (path === undefined ? NULL : mgetReply(view, key, path))));
  },
} as const satisfies ReadCommand;

/** Parses a path for JSON.MGET. As in Redis, an invalid path is not an error and matches nothing. */
function tryParsePath(bytes: Buffer): PathOrProjection | undefined {
  try {
    return parsePathOrProjection(decodeUtf8(bytes));
  } catch (caught) {
    if (caught instanceof CommandError) return undefined;
    throw caught;
  }
}

function mgetReply(view: View, key: Buffer, path: PathOrProjection): Reply {
  if (view.get(key)?.kind !== 'ReJSON-RL') return NULL;
  const values = loadValues(openDocument(view, key), path);
  if (!isSingleValuePath(path)) return bulk(jsonText(new PlainArray([...values])));
  return values.length === 0 ? NULL : bulk(jsonText(values[0]!));
}

const type = {
  ...PATH_READ_SPEC,
  name: 'json.type',
  summary: 'Returns the types of the values at a path.',
  complexity:
    'O(1) when the path matches a single value, otherwise O(N) where N is the size of the document.',
  read(view, args) {
    const path = pathArgument(args, 2);
    const document = findDocument(view, args[1]!);
    const types = document && evaluatePath(document, path).map(({ value }) => bulk(typeOfValue(value)));
    const found = types === undefined || path.isLegacy ? (types?.[0] ?? NULL) : array(types);
    return either(found, array([found]));
  },
} as const satisfies ReadCommand;

const objkeys = {
  ...PATH_READ_SPEC,
  name: 'json.objkeys',
  summary: 'Returns the member names of the objects at a path.',
  complexity: 'O(N) where N is the number of members.',
  read(view, args) {
    const path = pathArgument(args, 2);
    const document = findDocumentForPath(view, args[1]!, path);
    if (document === undefined) return NULL;
    if (path.isLegacy && evaluatePath(document, path).length === 0) return NULL;
    return replyForMatches(document, path, 'object', ({ value }) =>
      isObject(value) ? array(Array.from(value.members(), ([name]) => bulk(name))) : undefined,
    );
  },
} as const satisfies ReadCommand;

/**
 * Opens the document at `key`. If the key does not exist, returns undefined for a legacy path and throws
 * otherwise.
 */
function findDocumentForPath(view: View, key: Buffer, { isLegacy }: Path): JsonDocument | undefined {
  const document = findDocument(view, key);
  if (document === undefined && !isLegacy) throw new CommandError(NO_KEY);
  return document;
}

const objlen = {
  ...PATH_READ_SPEC,
  name: 'json.objlen',
  summary: 'Returns the number of members in the objects at a path.',
  complexity:
    'O(1) when the path matches a single value, otherwise O(N) where N is the size of the document.',
  read(view, args) {
    const path = pathArgument(args, 2);
    const document = findDocument(view, args[1]!);
    if (document === undefined && !path.isLegacy) throw missingPathError(path);
    if (document === undefined) return NULL;
    if (path.isLegacy && evaluatePath(document, path).length === 0) return NULL;
    return replyForMatches(document, path, 'object', ({ value }) =>
      isObject(value) ? integer(value.size) : undefined,
    );
  },
} as const satisfies ReadCommand;

const strlen = {
  ...PATH_READ_SPEC,
  name: 'json.strlen',
  summary: 'Returns the length in bytes of the strings at a path.',
  complexity:
    'O(1) when the path matches a single value, otherwise O(N) where N is the size of the document.',
  read(view, args) {
    const path = pathArgument(args, 2);
    const document = findDocumentForPath(view, args[1]!, path);
    if (document === undefined) return NULL;
    return replyForMatches(document, path, 'string', ({ value }) =>
      typeof value === 'string' ? integer(Buffer.byteLength(value)) : undefined,
    );
  },
} as const satisfies ReadCommand;

const resp = {
  ...PATH_READ_SPEC,
  name: 'json.resp',
  summary: 'Returns the values at a path in RESP form.',
  complexity: 'O(N) where N is the size of the values.',
  validate: (args: Args) => void parseRespPath(args),
  read(view, args, ctx) {
    const path = parseRespPath(args);
    const document = findDocument(view, args[1]!);
    if (document === undefined) return NULL;
    const floatReply = usesRedis74Behavior(ctx) ? double : (value: number) => bulk(doubleText(value));
    return isSingleValuePath(path)
      ? respReply(firstValue(document, path), floatReply)
      : array(loadValues(document, path).map((value) => respReply(value, floatReply)));
  },
} as const satisfies ReadCommand;

function parseRespPath([, , path]: Args): PathOrProjection {
  return parsePathOrProjection(path === undefined ? ROOT_PATH : decodeUtf8(path));
}

/**
 * Builds the reply of JSON.RESP. Arrays and objects start with their opening bracket, so that clients can
 * distinguish them in any protocol version.
 */
function respReply(value: Json, floatReply: (value: number) => Reply): Reply {
  const nested = (inner: Json): Reply => respReply(inner, floatReply);
  if (isArray(value)) return array([simple('['), ...Array.from(value.slice(0, value.length), nested)]);
  if (isObject(value)) {
    const members = [...value.members()].flatMap(([name, member]) => [bulk(name), nested(member)]);
    return array([simple('{'), ...members]);
  }
  if (typeof value === 'boolean') return simple(String(value));
  return typeof value === 'number' ? floatReply(value) : scalarReply(value as null | bigint | string);
}

const debug = {
  name: 'json.debug',
  summary: 'Returns the approximate size in bytes of the values at a path.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(N) where N is the size of the values.',
  arity: -2,
  ...flagsAndCategories('json', ['readonly']),
  keys: keys(keyAt(2, 'RO')),
  validate(args: Args) {
    if (isKeyword(args[1]!, 'help')) return;
    if (!isKeyword(args[1]!, 'memory')) throw syntaxError();
    if (args.length < 3) throw new CommandError(wrongArity('json.debug'));
    pathArgument(args, 3);
  },
  read(view, args) {
    if (isKeyword(args[1]!, 'help')) return helpReply('json.debug', HELP);
    const path = pathArgument(args, 3);
    if (!documentExists(view, args[2]!)) return path.isLegacy ? integer(0) : array([]);
    const document = openDocument(view, args[2]!);
    if (path.isLegacy && path.steps.length === 0) return integer(document.bytes);
    return replyForMatches(document, path, 'object', ({ value }) =>
      integer(Buffer.byteLength(jsonText(value))),
    );
  },
} as const satisfies ReadCommand;

const HELP = ['MEMORY <key> [path]', '    Return the approximate size in bytes of the values at <path>.'];

export const jsonReadCommands = [get, mget, type, objkeys, objlen, strlen, resp, debug] as const;
