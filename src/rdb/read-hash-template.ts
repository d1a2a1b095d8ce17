/**
 * Hashes as Redis 8.10 writes them when many have the same fields: the names stand apart from the values.
 *
 *   template in a file   number | n | n names
 *   names in a value     0, a listpack of them, or 1 | n | n names
 *
 *   29   names | listpack: a number without meaning here, values          30   listpack: template, values
 *   31   names | values                                                   32   template | values
 */
import { readListpack } from './compact-encodings.js';
import { type Input, MalformedValue } from './input.js';
import { readLength, readString } from './strings.js';
import type { Field } from './value.js';

/** Names of fields by the template's number. */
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
