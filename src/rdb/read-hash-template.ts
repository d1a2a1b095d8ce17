/**
 * Decodes the template-encoded hashes of Redis 8.10. When many hashes have the same fields, Redis stores the
 * field names separately from the values.
 *
 * - A template in a file: its number, a count, and that many names.
 * - Inline names in a value: 0 and a listpack of names, or 1, a count and that many names.
 * - Type 29: inline names, then a listpack with a number that is ignored here and the values.
 * - Type 30: a listpack with the template number and the values.
 * - Type 31: inline names, then the values.
 * - Type 32: the template number, then the values.
 */
import { readListpack } from './compact-encodings.js';
import { type Input, MalformedValue } from './input.js';
import { readLength, readString } from './strings.js';
import type { Field } from './value.js';

/** Field names by template number. */
export type Templates = Map<number, readonly Buffer[]>;

export function readTemplate(input: Input, templates: Templates): void {
  const number = readLength(input);
  templates.set(number, readNames(input));
}

type ReadHash = (input: Input, templates: Templates) => readonly Field[];

export const TEMPLATE_HASHES: ReadonlyMap<number, ReadHash> = new Map<number, ReadHash>([
  [29, (input) => zipFields(readInlineNames(input), readListpackString(input).slice(1))],
  [
    30,
    (input, templates) => {
      const [number, ...values] = readListpackString(input);
      return zipFields(lookupTemplate(templates, Number(number)), values);
    },
  ],
  [31, (input) => readValuesFor(input, readInlineNames(input))],
  [32, (input, templates) => readValuesFor(input, lookupTemplate(templates, readLength(input)))],
]);

function readListpackString(input: Input): readonly Buffer[] {
  return input.readNested(readString(input), readListpack);
}

function readNames(input: Input): readonly Buffer[] {
  const names: Buffer[] = [];
  for (let remaining = readLength(input); remaining > 0; remaining--) names.push(readString(input));
  return names;
}

function readInlineNames(input: Input): readonly Buffer[] {
  const encoding = readLength(input);
  if (encoding > 1) throw new MalformedValue(`unknown field name encoding ${encoding}`);
  return encoding === 0 ? readListpackString(input) : readNames(input);
}

function lookupTemplate(templates: Templates, number: number): readonly Buffer[] {
  const names = templates.get(number);
  if (names === undefined) throw new MalformedValue(`reference to undefined hash template ${number}`);
  return names;
}

function readValuesFor(input: Input, names: readonly Buffer[]): readonly Field[] {
  return names.map((key) => ({ key, value: readString(input) }));
}

function zipFields(names: readonly Buffer[], values: readonly Buffer[]): readonly Field[] {
  if (names.length !== values.length)
    throw new MalformedValue('the number of values does not match the number of fields');
  return names.map((key, at) => ({ key, value: values[at]! }));
}
