/**
 * Helpers shared by the JSON commands: opening the document, evaluating the path, and building the reply.
 *
 * The reply to a JSONPath is an array with one element per match. The reply to a legacy path (one without
 * `$`) is a single value, or an error if nothing matches.
 */
import { array, NULL, type Reply } from '../../resp/reply.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError } from '../core/command-spec.js';
import { quoteArg } from '../core/errors.js';
import { READ_KEY } from '../core/key-specs.js';
import { editDocument, type JsonDocument, openDocument } from './document.js';
import { decodeUtf8 } from './parse.js';
import { evaluatePath, type Node } from './path.js';
import { type Path, parsePath } from './path-parser.js';
import { type TypeName, typeOfValue } from './values.js';

export const NO_KEY = "ERR could not perform this operation on a key that doesn't exist";
const WRONG_KIND = 'WRONGTYPE Existing key has wrong Redis type';

export const ROOT_PATH = '.';

export function pathArgument(args: Args, at: number): Path {
  const bytes = args[at];
  return parsePath(bytes === undefined ? ROOT_PATH : decodeUtf8(bytes));
}

/** The spec fields shared by read commands that take a key and an optional path. */
export const PATH_READ_SPEC = {
  since: '1.0.0',
  level: 6,
  group: 'json',
  arity: -2,
  ...flagsAndCategories('json', ['readonly']),
  keys: READ_KEY,
  validate: (args: Args) => void pathArgument(args, 2),
} as const;

/** Opens the document at `key` for reading. Returns undefined if the key does not exist. */
export function findDocument(view: View, key: Buffer): JsonDocument | undefined {
  return documentExists(view, key) ? openDocument(view, key) : undefined;
}

export function editExistingDocument(txn: Txn, key: Buffer): JsonDocument {
  if (!documentExists(txn, key)) throw new CommandError(NO_KEY);
  return editDocument(txn, key);
}

export function documentExists(view: View, key: Buffer): boolean {
  const record = view.get(key);
  if (record !== undefined && record.kind !== 'ReJSON-RL') throw new CommandError(WRONG_KIND);
  return record !== undefined;
}

export function missingPathError({ text }: Pick<Path, 'text'>, mismatchText = ''): CommandError {
  const path = quoteArg(Buffer.from(text));
  return new CommandError(`ERR Path '${path}' does not exist${mismatchText && ` or ${mismatchText}`}`);
}

/**
 * Builds the reply for the values that `path` matches. `toReply` returns undefined for a value that is not of
 * `expectedType`.
 */
export function replyForMatches(
  document: JsonDocument,
  path: Path,
  expectedType: TypeName,
  toReply: (node: Node) => Reply | undefined,
  /** If given, a type mismatch is reported with this text instead of the type that was found. */
  mismatchText?: string,
): Reply {
  const nodes = evaluatePath(document, path);
  if (!path.isLegacy) return array(nodes.map((node) => toReply(node) ?? NULL));
  const [first] = nodes;
  if (first === undefined) throw missingPathError(path, mismatchText);
  const reply = toReply(first);
  if (reply !== undefined) return reply;
  if (mismatchText !== undefined) throw missingPathError(path, mismatchText);
  const actualType = typeOfValue(first.value);
  throw new CommandError(
    `WRONGTYPE wrong type of path value - expected ${expectedType} but found ${actualType}`,
  );
}

/**
 * Applies `change` to each value that `path` matches, and builds the reply like `replyForMatches`. Matches
 * are changed in reverse order, so that a change never moves a match that is still to be processed. For a
 * legacy path, the reply is that of the last match that could be changed.
 */
export function updateMatches(
  document: JsonDocument,
  path: Path,
  mismatchText: string,
  change: (node: Node) => Reply | undefined,
): Reply {
  const nodes = evaluatePath(document, path);
  const replies: (Reply | undefined)[] = nodes.map(() => undefined);
  for (let at = nodes.length - 1; at >= 0; at--) replies[at] = change(nodes[at]!);
  document.save();
  if (!path.isLegacy) return array(replies.map((reply) => reply ?? NULL));
  const last = replies.findLast((reply) => reply !== undefined);
  if (last === undefined) throw missingPathError(path, mismatchText);
  return last;
}
