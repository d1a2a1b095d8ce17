/**
 * Documents and their parts, read.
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
import { INT64_MAX, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type ReadRow } from '../core/command-spec.js';
import { syntaxError, wrongArity } from '../core/errors.js';
import { followsRedis74 } from '../core/feature-levels.js';
import { keyAt, keys, keysBetween, READ_KEY } from '../core/key-specs.js';
import { helpReply } from '../core/text-replies.js';
import {
  DOCUMENT,
  documentAt,
  isDocument,
  missingPath,
  NO_KEY,
  pathArgument,
  READS_PATH,
  showEach,
} from './command-helpers.js';
import { type JsonDocument, openDocument } from './document.js';
import { textOf } from './parse.js';
import { nodesAt, projected } from './path.js';
import { type Path, type Projection, parsePath, parseProjection } from './path-parser.js';
import { doubleText, jsonText, NO_SPACING, type Spacing } from './stringify.js';
import { isArray, isContainer, isObject, type Json, PlainArray, PlainObject, typeOfValue } from './values.js';

export type Format = 'string' | 'expand' | 'expand1';
export const WRONG_FORMAT = 'ERR wrong reply format';
export const NOT_IN_RESP2 = error('ERR FORMAT argument is not supported on RESP2');

/** Commands that answer values take projections, too. */
type Asked = Path | Projection;

interface GetOptions {
  readonly spacing: Spacing;
  readonly format: Format;
  readonly paths: readonly Asked[];
}

function getOptions(args: Args): GetOptions {
  let spacing = NO_SPACING;
  let format: Format = 'string';
  let at = 2;
  for (; at < args.length; at += 2) {
    const word = args[at]!;
    // Accepted from older clients: nothing is escaped that needn't be.
    if (isWord(word, 'noescape')) {
      at--;
      continue;
    }
    const option = (['indent', 'newline', 'space', 'format'] as const).find((each) => isWord(word, each));
    if (option === undefined) break;
    const value = args[at + 1];
    if (value === undefined) throw new CommandError(wrongArity('json.get'));
    if (option === 'format') format = formatArgument(value, 'string');
    else spacing = { ...spacing, [option]: textOf(value) };
  }
  return { spacing, format, paths: args.slice(at).map((path) => parseProjection(textOf(path))) };
}

/** `word`: how this command calls plain text. */
export function formatArgument(value: Buffer, word: 'string' | 'strings'): Format {
  if (isWord(value, word)) return 'string';
  if (isWord(value, 'expand')) return 'expand';
  if (isWord(value, 'expand1')) return 'expand1';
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
  ...traits('json', ['readonly']),
  keys: READ_KEY,
  validate: (args: Args) => void getOptions(args),
  read(view, args) {
    const { spacing, format, paths } = getOptions(args);
    const document = documentAt(view, args[1]!);
    if (document === undefined) return NULL;
    if (format === 'string') return bulk(textAt(document, paths, spacing));
    const asked = paths.length > 0 ? paths : [parsePath('$')];
    const found = asked.map((path) => array(valuesAt(document, path).map((each) => expanded(each, format))));
    return either(NOT_IN_RESP2, array(found));
  },
} as const satisfies ReadRow;

/** All that will be read of them is loaded together. */
function valuesAt(document: JsonDocument, path: Asked): readonly Json[] {
  const values =
    'steps' in path ? nodesAt(document, path).map(({ value }) => value) : projected(document, path);
  document.load(values);
  return values;
}

/** Whether its first value is answered alone. A projection always gives an array. */
function meansOne(path: Asked): boolean {
  return path.isLegacy && 'steps' in path;
}

function firstAt(document: JsonDocument, path: Asked): Json {
  const [first] = valuesAt(document, path);
  if (first === undefined) throw missingPath(path);
  return first;
}

function textAt(document: JsonDocument, paths: readonly Asked[], spacing: Spacing): string {
  const areLegacy = paths.every(({ isLegacy }) => isLegacy);
  const answerTo = (path: Asked): Json =>
    areLegacy && meansOne(path) ? firstAt(document, path) : new PlainArray([...valuesAt(document, path)]);
  if (paths.length < 2) return jsonText(answerTo(paths[0] ?? parsePath('.')), spacing);
  return jsonText(new PlainObject(new Map(paths.map((path) => [path.text, answerTo(path)]))), spacing);
}

/** As RESP3 has it; `expand1`: arrays and objects as text. */
export function expanded(value: Json, format: Format): Reply {
  if (!isContainer(value)) return scalarReply(value);
  if (format !== 'expand') return bulk(jsonText(value));
  if (isArray(value))
    return array(Array.from(value.slice(0, value.length), (item) => expanded(item, format)));
  return map(
    Array.from(value.members(), ([name, member]) => [bulk(name), expanded(member, format)] as const),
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
  // The protocol's integers have a sign and 64 bits.
  if (value > INT64_MAX) return { kind: 'double', value: Number(value), text: String(value) };
  const small = Number(value);
  return integer(Number.isSafeInteger(small) ? small : value);
}

const mget = {
  name: 'json.mget',
  summary: 'Returns the values at a path in several documents as JSON text.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(N) where N is the size of all the documents.',
  arity: -3,
  ...traits('json', ['readonly']),
  keys: keys(keysBetween(1, -2, 'RO', 'access')),
  read(view, args) {
    const names = args.slice(1, -1);
    view.prefetch(names);
    const path = pathOrNothing(args.at(-1)!);
    return array(names.map((key) => (path === undefined ? NULL : valueFrom(view, key, path))));
  },
} as const satisfies ReadRow;

/** A path that is none finds nothing, as in Redis. */
function pathOrNothing(bytes: Buffer): Asked | undefined {
  try {
    return parseProjection(textOf(bytes));
  } catch (thrown) {
    if (thrown instanceof CommandError) return undefined;
    throw thrown;
  }
}

function valueFrom(view: View, key: Buffer, path: Asked): Reply {
  if (view.get(key)?.kind !== 'ReJSON-RL') return NULL;
  const values = valuesAt(openDocument(view, key), path);
  if (!meansOne(path)) return bulk(jsonText(new PlainArray([...values])));
  return values.length === 0 ? NULL : bulk(jsonText(values[0]!));
}

const type = {
  ...READS_PATH,
  name: 'json.type',
  summary: 'Returns the types of the values at a path.',
  complexity: 'O(1) for a path to one value, else O(N) where N is the size of the document.',
  read(view, args) {
    const path = pathArgument(args, 2);
    const document = documentAt(view, args[1]!);
    const types = document && nodesAt(document, path).map(({ value }) => bulk(typeOfValue(value)));
    const found = types === undefined || path.isLegacy ? (types?.[0] ?? NULL) : array(types);
    return either(found, array([found]));
  },
} as const satisfies ReadRow;

const objkeys = {
  ...READS_PATH,
  name: 'json.objkeys',
  summary: "Returns the names of the members of a path's objects.",
  complexity: 'O(N) where N is the number of members.',
  read(view, args) {
    const path = pathArgument(args, 2);
    const document = documentOrNull(view, args[1]!, path);
    if (document === undefined) return NULL;
    if (path.isLegacy && nodesAt(document, path).length === 0) return NULL;
    return showEach(document, path, 'object', ({ value }) =>
      isObject(value) ? array(Array.from(value.members(), ([name]) => bulk(name))) : undefined,
    );
  },
} as const satisfies ReadRow;

/** Where nothing is: null for a path of the older form, else an error. */
function documentOrNull(view: View, key: Buffer, { isLegacy }: Path): JsonDocument | undefined {
  const document = documentAt(view, key);
  if (document === undefined && !isLegacy) throw new CommandError(NO_KEY);
  return document;
}

const objlen = {
  ...READS_PATH,
  name: 'json.objlen',
  summary: "Returns how many members a path's objects have.",
  complexity: 'O(1) for a path to one value, else O(N) where N is the size of the document.',
  read(view, args) {
    const path = pathArgument(args, 2);
    const document = documentAt(view, args[1]!);
    if (document === undefined && !path.isLegacy) throw missingPath(path);
    if (document === undefined) return NULL;
    if (path.isLegacy && nodesAt(document, path).length === 0) return NULL;
    return showEach(document, path, 'object', ({ value }) =>
      isObject(value) ? integer(value.size) : undefined,
    );
  },
} as const satisfies ReadRow;

const strlen = {
  ...READS_PATH,
  name: 'json.strlen',
  summary: "Returns the length of a path's strings, in bytes.",
  complexity: 'O(1) for a path to one value, else O(N) where N is the size of the document.',
  read(view, args) {
    const path = pathArgument(args, 2);
    const document = documentOrNull(view, args[1]!, path);
    if (document === undefined) return NULL;
    return showEach(document, path, 'string', ({ value }) =>
      typeof value === 'string' ? integer(Buffer.byteLength(value)) : undefined,
    );
  },
} as const satisfies ReadRow;

const resp = {
  ...READS_PATH,
  name: 'json.resp',
  summary: 'Returns the values at a path as replies of the protocol.',
  complexity: 'O(N) where N is the size of the values.',
  validate: (args: Args) => void askedOfResp(args),
  read(view, args, ctx) {
    const path = askedOfResp(args);
    const document = documentAt(view, args[1]!);
    if (document === undefined) return NULL;
    const fraction = followsRedis74(ctx) ? double : (value: number) => bulk(doubleText(value));
    return meansOne(path)
      ? inWords(firstAt(document, path), fraction)
      : array(valuesAt(document, path).map((value) => inWords(value, fraction)));
  },
} as const satisfies ReadRow;

function askedOfResp([, , path]: Args): Asked {
  return parseProjection(path === undefined ? DOCUMENT : textOf(path));
}

/** Arrays and objects begin with their bracket, so that they are told from each other in any protocol. */
function inWords(value: Json, fraction: (value: number) => Reply): Reply {
  const nested = (inner: Json): Reply => inWords(inner, fraction);
  if (isArray(value)) return array([simple('['), ...Array.from(value.slice(0, value.length), nested)]);
  if (isObject(value)) {
    const members = [...value.members()].flatMap(([name, member]) => [bulk(name), nested(member)]);
    return array([simple('{'), ...members]);
  }
  if (typeof value === 'boolean') return simple(String(value));
  return typeof value === 'number' ? fraction(value) : scalarReply(value as null | bigint | string);
}

const debug = {
  name: 'json.debug',
  summary: 'Returns about how many bytes the values at a path take.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(N) where N is the size of the values.',
  arity: -2,
  ...traits('json', ['readonly']),
  keys: keys(keyAt(2, 'RO')),
  validate(args: Args) {
    if (isWord(args[1]!, 'help')) return;
    if (!isWord(args[1]!, 'memory')) throw syntaxError();
    if (args.length < 3) throw new CommandError(wrongArity('json.debug'));
    pathArgument(args, 3);
  },
  read(view, args) {
    if (isWord(args[1]!, 'help')) return helpReply('json.debug', HELP);
    const path = pathArgument(args, 3);
    if (!isDocument(view, args[2]!)) return path.isLegacy ? integer(0) : array([]);
    const document = openDocument(view, args[2]!);
    if (path.isLegacy && path.steps.length === 0) return integer(document.bytes);
    return showEach(document, path, 'object', ({ value }) => integer(Buffer.byteLength(jsonText(value))));
  },
} as const satisfies ReadRow;

const HELP = ['MEMORY <key> [path]', '    Return about the bytes that the values at <path> take.'];

export const jsonReadRows = [get, mget, type, objkeys, objlen, strlen, resp, debug] as const;
