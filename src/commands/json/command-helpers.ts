/**
 * What the commands on documents share: finding the document, finding the values of a path, and the shape of the answer.
 *
 * A JSONPath is answered with an array, one element for each value that it finds; a path of the older form with the one value
 * itself, and an error where there is none.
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

/** What the rows of reads have in common that take a key, and a path or none. */
export const PATH_READ_SPEC = {
  since: '1.0.0',
  level: 6,
  group: 'json',
  arity: -2,
  ...flagsAndCategories('json', ['readonly']),
  keys: READ_KEY,
  validate: (args: Args) => void pathArgument(args, 2),
} as const;

/** undefined where nothing is. */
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

/** Answers each value that the path finds. `wanted`: the type that `show` knows to answer; it gives undefined for others. */
export function replyForMatches(
  document: JsonDocument,
  path: Path,
  expectedType: TypeName,
  toReply: (node: Node) => Reply | undefined,
  /** Said in place of which type was found. */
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
 * Changes each value that the path finds, and answers like `replyForMatches`. What lies deeper is changed first, so that no place moves before
 * its turn. Of a path of the older form the last value that could be changed is answered.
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
