/**
 * JSON commands on numbers, strings and booleans: JSON.NUMINCRBY, JSON.NUMMULTBY, JSON.NUMPOWBY,
 * JSON.STRAPPEND and JSON.TOGGLE.
 *
 * If both operands are signed 64-bit integers, the result is exact, and an overflow is an error. Otherwise
 * the operation uses double arithmetic, which gives the same result on every host.
 */
import { array, bulk, either, error, integer, NULL } from '../../resp/reply.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type WriteCommand } from '../core/command-spec.js';
import { wrongArity } from '../core/errors.js';
import { usesRedis74Behavior } from '../core/feature-levels.js';
import { UPDATE_KEY } from '../core/key-specs.js';
import { checkValueLength } from '../strings/value.js';
import { editExistingDocument, missingPathError, pathArgument, updateMatches } from './command-helpers.js';
import { jsonTextWeight } from './document-commands.js';
import { replaceNode } from './edit.js';
import { parseJsonArgument } from './parse.js';
import { evaluatePath } from './path.js';
import { power } from './power.js';
import { numberReply } from './read-commands.js';
import { scalarText } from './stringify.js';
import { isInt64, isNumeric, type Numeric } from './values.js';

interface Arithmetic {
  readonly onIntegers: (a: bigint, b: bigint) => bigint;
  readonly onFloats: (a: number, b: number) => number;
}

function applyArithmetic({ onIntegers, onFloats }: Arithmetic, a: Numeric, b: Numeric): Numeric {
  if (isInt64(a) && isInt64(b)) {
    const result = onIntegers(a, b);
    if (!isInt64(result)) throw new CommandError('ERR numeric overflow');
    return result;
  }
  const result = onFloats(Number(a), Number(b));
  if (!Number.isFinite(result)) throw new CommandError('ERR numeric overflow');
  return result;
}

function numberArgument(bytes: Buffer): Numeric {
  const value = parseJsonArgument(bytes);
  if (!isNumeric(value)) throw new CommandError('ERR expected a number');
  return value;
}

function arithmeticCommand(name: string, summary: string, arithmetic: Arithmetic): WriteCommand {
  return {
    name,
    summary,
    since: '1.0.0',
    level: 6,
    group: 'json',
    complexity:
      'O(1) when the path matches a single value, otherwise O(N) where N is the size of the document.',
    arity: 4,
    ...flagsAndCategories('json', ['write', 'denyoom']),
    keys: UPDATE_KEY,
    validate(args: Args) {
      pathArgument(args, 2);
      numberArgument(args[3]!);
    },
    write(txn, args, ctx) {
      const path = pathArgument(args, 2);
      const operand = numberArgument(args[3]!);
      const document = editExistingDocument(txn, args[1]!);
      const results = evaluatePath(document, path).map((node) => {
        if (!isNumeric(node.value)) return null;
        const result = applyArithmetic(arithmetic, node.value, operand);
        replaceNode(document, node, result);
        return result;
      });
      document.save();
      const numbers = array(results.map((result) => (result === null ? NULL : numberReply(result))));
      if (!path.isLegacy) return either(bulk(`[${results.map(scalarText).join(',')}]`), numbers);
      // In RESP3 a legacy path gets the same reply as a JSONPath, even if it matches no number.
      const last =
        results.findLast((result) => result !== null) ?? missingPathError(path, 'does not contains a number');
      if (usesRedis74Behavior(ctx))
        return either(last instanceof CommandError ? error(last.message) : bulk(scalarText(last)), numbers);
      if (last instanceof CommandError) throw last;
      return bulk(scalarText(last));
    },
  };
}

const numincrby = arithmeticCommand(
  'json.numincrby',
  'Increments the numbers at a path by the given number.',
  {
    onIntegers: (a, b) => a + b,
    onFloats: (a, b) => a + b,
  },
);

const nummultby = arithmeticCommand(
  'json.nummultby',
  'Multiplies the numbers at a path by the given number.',
  {
    onIntegers: (a, b) => a * b,
    onFloats: (a, b) => a * b,
  },
);

const numpowby = arithmeticCommand('json.numpowby', 'Raises the numbers at a path to the given power.', {
  onIntegers(base, exponent) {
    const isSmall = base >= -1n && base <= 1n;
    // Reject before computing, because such a power could exhaust memory.
    if (exponent < 0n || exponent >= (isSmall ? 2n ** 32n : 64n))
      throw new CommandError('ERR numeric overflow');
    return base ** exponent;
  },
  onFloats: power,
});

const strappend = {
  name: 'json.strappend',
  summary: 'Appends a JSON string to the strings at a path.',
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(N) where N is the length of the strings.',
  arity: -3,
  ...flagsAndCategories('json', ['write', 'denyoom']),
  keys: UPDATE_KEY,
  validate(args: Args) {
    if (args.length > 4) throw new CommandError(wrongArity('json.strappend'));
    pathArgument(args.slice(0, -1), 2);
    stringArgument(args.at(-1)!);
  },
  weight: jsonTextWeight,
  write(txn, args) {
    const suffix = stringArgument(args.at(-1)!);
    const document = editExistingDocument(txn, args[1]!);
    return updateMatches(document, pathArgument(args.slice(0, -1), 2), 'not a string', (node) => {
      if (typeof node.value !== 'string') return undefined;
      const text = node.value + suffix;
      const length = Buffer.byteLength(text);
      checkValueLength(length);
      replaceNode(document, node, text);
      return integer(length);
    });
  },
} as const satisfies WriteCommand;

function stringArgument(bytes: Buffer): string {
  const value = parseJsonArgument(bytes);
  if (typeof value !== 'string') throw new CommandError('ERR expected a string');
  return value;
}

const toggle = {
  name: 'json.toggle',
  summary: 'Toggles the booleans at a path.',
  since: '2.0.0',
  level: 6,
  group: 'json',
  complexity:
    'O(1) when the path matches a single value, otherwise O(N) where N is the size of the document.',
  arity: -2,
  ...flagsAndCategories('json', ['write', 'denyoom']),
  keys: UPDATE_KEY,
  validate: (args: Args) => void pathArgument(args, 2),
  write(txn, args) {
    const path = pathArgument(args, 2);
    const document = editExistingDocument(txn, args[1]!);
    return updateMatches(document, path, 'not a bool', (node) => {
      if (typeof node.value !== 'boolean') return undefined;
      const toggled = !node.value;
      replaceNode(document, node, toggled);
      return path.isLegacy ? bulk(String(toggled)) : integer(toggled ? 1 : 0);
    });
  },
} as const satisfies WriteCommand;

export const jsonScalarCommands = [numincrby, nummultby, numpowby, strappend, toggle] as const;
