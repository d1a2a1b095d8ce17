/**
 * Numbers, strings and booleans in documents.
 *
 * Integers stay exact as long as both sides are integers of 64 bits with a sign, and never wrap; everything else is a double's arithmetic,
 * which is the same on every machine.
 */
import { array, bulk, either, error, integer, NULL } from '../../resp/reply.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type WriteRow } from '../core/command-spec.js';
import { wrongArity } from '../core/errors.js';
import { followsRedis74 } from '../core/feature-levels.js';
import { UPDATE_KEY } from '../core/key-specs.js';
import { checkValueLength } from '../strings/value.js';
import { changeEach, documentToChange, missingPath, pathArgument } from './command-helpers.js';
import { weightOfText } from './document-commands.js';
import { replaceNode } from './edit.js';
import { parseArgument } from './parse.js';
import { nodesAt } from './path.js';
import { power } from './power.js';
import { numberReply } from './read-commands.js';
import { scalarText } from './stringify.js';
import { isInt64, isNumeric, type Numeric } from './values.js';

interface Arithmetic {
  readonly whole: (one: bigint, other: bigint) => bigint;
  readonly fraction: (one: number, other: number) => number;
}

function computed({ whole, fraction }: Arithmetic, one: Numeric, other: Numeric): Numeric {
  if (isInt64(one) && isInt64(other)) {
    const result = whole(one, other);
    if (!isInt64(result)) throw new CommandError('ERR numeric overflow');
    return result;
  }
  const result = fraction(Number(one), Number(other));
  if (!Number.isFinite(result)) throw new CommandError('ERR numeric overflow');
  return result;
}

function numberArgument(bytes: Buffer): Numeric {
  const value = parseArgument(bytes);
  if (!isNumeric(value)) throw new CommandError('ERR expected a number');
  return value;
}

function numberRow(name: string, summary: string, arithmetic: Arithmetic): WriteRow {
  return {
    name,
    summary,
    since: '1.0.0',
    level: 6,
    group: 'json',
    complexity: 'O(1) for a path to one value, else O(N) where N is the size of the document.',
    arity: 4,
    ...traits('json', ['write', 'denyoom']),
    keys: UPDATE_KEY,
    validate(args: Args) {
      pathArgument(args, 2);
      numberArgument(args[3]!);
    },
    write(txn, args, ctx) {
      const path = pathArgument(args, 2);
      const operand = numberArgument(args[3]!);
      const document = documentToChange(txn, args[1]!);
      const results = nodesAt(document, path).map((node) => {
        if (!isNumeric(node.value)) return null;
        const result = computed(arithmetic, node.value, operand);
        replaceNode(document, node, result);
        return result;
      });
      document.save();
      const numbers = array(results.map((result) => (result === null ? NULL : numberReply(result))));
      if (!path.isLegacy) return either(bulk(`[${results.map(scalarText).join(',')}]`), numbers);
      // In RESP3 a legacy path gets the same reply as a JSONPath, even if it matches no number.
      const last =
        results.findLast((result) => result !== null) ?? missingPath(path, 'does not contains a number');
      if (followsRedis74(ctx))
        return either(last instanceof CommandError ? error(last.message) : bulk(scalarText(last)), numbers);
      if (last instanceof CommandError) throw last;
      return bulk(scalarText(last));
    },
  };
}

const numincrby = numberRow('json.numincrby', "Adds a number to a path's numbers.", {
  whole: (one, other) => one + other,
  fraction: (one, other) => one + other,
});

const nummultby = numberRow('json.nummultby', "Multiplies a path's numbers by a number.", {
  whole: (one, other) => one * other,
  fraction: (one, other) => one * other,
});

const numpowby = numberRow('json.numpowby', "Raises a path's numbers to a power.", {
  whole(base, exponent) {
    const isSmall = base >= -1n && base <= 1n;
    // Refused before it is computed: such a power could fill the memory.
    if (exponent < 0n || exponent >= (isSmall ? 2n ** 32n : 64n))
      throw new CommandError('ERR numeric overflow');
    return base ** exponent;
  },
  fraction: power,
});

const strappend = {
  name: 'json.strappend',
  summary: "Appends a JSON string to a path's strings.",
  since: '1.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(N) where N is the length of the strings.',
  arity: -3,
  ...traits('json', ['write', 'denyoom']),
  keys: UPDATE_KEY,
  validate(args: Args) {
    if (args.length > 4) throw new CommandError(wrongArity('json.strappend'));
    pathArgument(args.slice(0, -1), 2);
    stringArgument(args.at(-1)!);
  },
  weight: weightOfText,
  write(txn, args) {
    const more = stringArgument(args.at(-1)!);
    const document = documentToChange(txn, args[1]!);
    return changeEach(document, pathArgument(args.slice(0, -1), 2), 'not a string', (node) => {
      if (typeof node.value !== 'string') return undefined;
      const text = node.value + more;
      const length = Buffer.byteLength(text);
      checkValueLength(length);
      replaceNode(document, node, text);
      return integer(length);
    });
  },
} as const satisfies WriteRow;

function stringArgument(bytes: Buffer): string {
  const value = parseArgument(bytes);
  if (typeof value !== 'string') throw new CommandError('ERR expected a string');
  return value;
}

const toggle = {
  name: 'json.toggle',
  summary: "Turns a path's booleans round.",
  since: '2.0.0',
  level: 6,
  group: 'json',
  complexity: 'O(1) for a path to one value, else O(N) where N is the size of the document.',
  arity: -2,
  ...traits('json', ['write', 'denyoom']),
  keys: UPDATE_KEY,
  validate: (args: Args) => void pathArgument(args, 2),
  write(txn, args) {
    const path = pathArgument(args, 2);
    const document = documentToChange(txn, args[1]!);
    return changeEach(document, path, 'not a bool', (node) => {
      if (typeof node.value !== 'boolean') return undefined;
      const turned = !node.value;
      replaceNode(document, node, turned);
      return path.isLegacy ? bulk(String(turned)) : integer(turned ? 1 : 0);
    });
  },
} as const satisfies WriteRow;

export const jsonScalarRows = [numincrby, nummultby, numpowby, strappend, toggle] as const;
