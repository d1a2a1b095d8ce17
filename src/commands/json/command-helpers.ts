/**
 * What the commands on documents share: finding the document, finding the values of a path, and the shape of the answer.
 *
 * A JSONPath is answered with an array, one element for each value that it finds; a path of the older form with the one value
 * itself, and an error where there is none.
 */
import { array, NULL, type Reply } from '../../resp/reply.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError } from '../core/command-spec.js';
import { quoted } from '../core/errors.js';
import { READ_KEY } from '../core/key-specs.js';
import { type JsonDocument, openDocument, openToChange } from './document.js';
import { textOf } from './parse.js';
import { type Node, nodesAt } from './path.js';
import { type Path, parsePath } from './path-parser.js';
import { type TypeName, typeOfValue } from './values.js';

export const NO_KEY = "ERR could not perform this operation on a key that doesn't exist";
const WRONG_KIND = 'WRONGTYPE Existing key has wrong Redis type';

export const DOCUMENT = '.';

export function pathArgument(args: Args, at: number): Path {
  const bytes = args[at];
  return parsePath(bytes === undefined ? DOCUMENT : textOf(bytes));
}

/** What the rows of reads have in common that take a key, and a path or none. */
export const READS_PATH = {
  since: '1.0.0',
  level: 6,
  group: 'json',
  arity: -2,
  ...traits('json', ['readonly']),
  keys: READ_KEY,
  validate: (args: Args) => void pathArgument(args, 2),
} as const;

/** undefined where nothing is. */
export function documentAt(view: View, key: Buffer): JsonDocument | undefined {
  return isDocument(view, key) ? openDocument(view, key) : undefined;
}

export function documentToChange(txn: Txn, key: Buffer): JsonDocument {
  if (!isDocument(txn, key)) throw new CommandError(NO_KEY);
  return openToChange(txn, key);
}

export function isDocument(view: View, key: Buffer): boolean {
  const record = view.get(key);
  if (record !== undefined && record.kind !== 'ReJSON-RL') throw new CommandError(WRONG_KIND);
  return record !== undefined;
}

export function missingPath({ text }: Pick<Path, 'text'>, otherwise = ''): CommandError {
  const path = quoted(Buffer.from(text));
  return new CommandError(`ERR Path '${path}' does not exist${otherwise && ` or ${otherwise}`}`);
}

/** Answers each value that the path finds. `wanted`: the type that `show` knows to answer; it gives undefined for others. */
export function showEach(
  document: JsonDocument,
  path: Path,
  wanted: TypeName,
  show: (node: Node) => Reply | undefined,
  /** Said in place of which type was found. */
  otherwise?: string,
): Reply {
  const nodes = nodesAt(document, path);
  if (!path.isLegacy) return array(nodes.map((node) => show(node) ?? NULL));
  const [first] = nodes;
  if (first === undefined) throw missingPath(path, otherwise);
  const reply = show(first);
  if (reply !== undefined) return reply;
  if (otherwise !== undefined) throw missingPath(path, otherwise);
  const found = typeOfValue(first.value);
  throw new CommandError(`WRONGTYPE wrong type of path value - expected ${wanted} but found ${found}`);
}

/**
 * Changes each value that the path finds, and answers like `showEach`. What lies deeper is changed first, so that no place moves before
 * its turn. Of a path of the older form the last value that could be changed is answered.
 */
export function changeEach(
  document: JsonDocument,
  path: Path,
  otherwise: string,
  change: (node: Node) => Reply | undefined,
): Reply {
  const nodes = nodesAt(document, path);
  const replies: (Reply | undefined)[] = nodes.map(() => undefined);
  for (let at = nodes.length - 1; at >= 0; at--) replies[at] = change(nodes[at]!);
  document.save();
  if (!path.isLegacy) return array(replies.map((reply) => reply ?? NULL));
  const last = replies.findLast((reply) => reply !== undefined);
  if (last === undefined) throw missingPath(path, otherwise);
  return last;
}
