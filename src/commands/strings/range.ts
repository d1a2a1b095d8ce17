/**
 * Commands on parts of a string: APPEND, GETRANGE, SUBSTR and SETRANGE.
 *
 * The cost depends only on the part that is read or changed, not on the length of the string
 * (`slot/state/values/string-handles.ts`). These commands preserve the key's expiry.
 */

import { bulk, integer, type Reply } from '../../resp/reply.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { copyIfSmallSlice } from '../../util/bytes.js';
import { indexArgument, integerArgument } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { OUT_OF_RANGE } from '../core/errors.js';
import { INSERT_KEY, READ_KEY, UPDATE_KEY } from '../core/key-specs.js';
import { checkValueLength, editString, openString } from './value.js';

const EMPTY = Buffer.alloc(0);
const RANGE_COMPLEXITY = 'O(N) where N is the length of the returned string.';

const append = {
  name: 'append',
  summary: "Appends a string to the value of a key. Creates the key if it doesn't exist.",
  since: '2.0.0',
  level: 1,
  group: 'string',
  complexity: 'O(N) where N is the length of the appended string.',
  arity: 3,
  ...flagsAndCategories('string', ['write', 'denyoom', 'fast']),
  keys: INSERT_KEY,
  validate: (args: Args) => checkValueLength(args[2]!.length),
  write(txn, args) {
    const text = editString(txn, args[1]!);
    const lengthBytes = text.length + args[2]!.length;
    checkValueLength(lengthBytes);
    text.write(text.length, args[2]!);
    return integer(lengthBytes);
  },
} as const satisfies WriteCommand;

const getrange = {
  name: 'getrange',
  summary: 'Returns a substring of the string stored at a key.',
  since: '2.4.0',
  level: 1,
  group: 'string',
  complexity: RANGE_COMPLEXITY,
  arity: 4,
  ...flagsAndCategories('string', ['readonly']),
  keys: READ_KEY,
  validate: checkRange,
  read: runGetrange,
} as const satisfies ReadCommand;

const substr = {
  ...getrange,
  name: 'substr',
  summary: 'Returns a substring from a string value.',
  since: '1.0.0',
  level: 1,
} as const satisfies ReadCommand;

function checkRange(args: Args): void {
  integerArgument(args[2]!);
  integerArgument(args[3]!);
}

function runGetrange(view: View, args: Args): Reply {
  const start = indexArgument(args[2]!);
  const end = indexArgument(args[3]!);
  const text = openString(view, args[1]!);
  if (text === undefined) return bulk(EMPTY);
  const { from, to } = resolveByteRange(text.length, start, end);
  // A transaction keeps its replies until it ends, and a slice would keep this version of the value alive.
  return bulk(copyIfSmallSlice(text.slice(from, to)));
}

/**
 * Converts inclusive indexes to a half-open byte range. Negative indexes count from the end. As in Redis, an
 * end before the start of the string refers to the first byte.
 */
function resolveByteRange(
  length: number,
  start: number,
  end: number,
): { readonly from: number; readonly to: number } {
  if (start < 0 && end < 0 && start > end) return { from: 0, to: 0 };
  const first = Math.max(0, start < 0 ? length + start : start);
  const last = Math.max(0, end < 0 ? length + end : end);
  return first > last
    ? { from: 0, to: 0 }
    : { from: Math.min(first, length), to: Math.min(last + 1, length) };
}

const setrange = {
  name: 'setrange',
  summary:
    "Overwrites a part of a string value with another by an offset. Creates the key if it doesn't exist.",
  since: '2.2.0',
  level: 1,
  group: 'string',
  complexity: 'O(N) where N is the number of bytes written, including any zero padding.',
  arity: 4,
  ...flagsAndCategories('string', ['write', 'denyoom']),
  keys: UPDATE_KEY,
  validate(args: Args) {
    const offset = integerArgument(args[2]!);
    if (offset < 0) throw new CommandError(OUT_OF_RANGE);
    checkValueLength(args[3]!.length);
  },
  write: runSetrange,
} as const satisfies WriteCommand;

function runSetrange(txn: Txn, args: Args): Reply {
  const offset = indexArgument(args[2]!);
  const patch = args[3]!;
  const text = editString(txn, args[1]!);
  const oldLength = text.length;
  if (patch.length === 0) return integer(oldLength);
  checkValueLength(offset + patch.length);
  text.write(offset, patch);
  return integer(Math.max(oldLength, offset + patch.length));
}

export const stringRangeCommands = [append, getrange, substr, setrange] as const;
