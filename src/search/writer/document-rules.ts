/** The FILTER, LANGUAGE_FIELD and SCORE_FIELD options of FT.CREATE, which read values that need not be in the schema. */

import { CommandError } from '../../commands/core/command-spec.js';
import type { Meter } from '../aggregate/budget.js';
import { compileIndexFilter, type Expression } from '../aggregate/expression.js';
import { isTrue, type Value } from '../aggregate/values.js';
import { parseNumber } from '../arguments.js';
import { type IndexDefinition, LANGUAGES } from '../index/definition.js';
import type { Document } from '../index/document.js';

/** A filter runs while a write is applied, so it cannot yield. Its limit must not depend on the clock. */
const FILTER_WORK_BYTES_MAX = 16 * 1024 * 1024;

const compiled = new WeakMap<IndexDefinition, Expression>();

/** An absent or invalid value leaves the default of the index in effect. */
export interface Overrides {
  readonly language?: string | undefined;
  readonly score?: number | undefined;
}

export function overridesOf({ rules }: IndexDefinition, document: Document): Overrides | undefined {
  if (rules === undefined) return undefined;
  const read = (identifier: string | undefined): string => (identifier && document.get(identifier)) ?? '';
  const [language, score] = [read(rules.languageField).toLowerCase(), parseNumber(read(rules.scoreField))];
  return {
    language: LANGUAGES.includes(language) ? language : undefined,
    score: Number.isFinite(score) && score! >= 0 ? score : undefined,
  };
}

/** A document for which the expression fails is left out. */
export function passesFilter(index: IndexDefinition, key: string, document: Document): boolean {
  const filter = index.rules?.filter;
  if (filter === undefined) return true;
  if (!compiled.has(index)) compiled.set(index, compileIndexFilter(filter));
  const { properties, evaluate } = compiled.get(index)!;
  const row = new Map(
    properties.map((name) => [name, name === '__key' ? key : propertyOf(index, document, name)]),
  );
  try {
    return isTrue(evaluate(row, newMeter()));
  } catch (error) {
    if (error instanceof CommandError) return false;
    throw error;
  }
}

function propertyOf({ fields, rules }: IndexDefinition, document: Document, name: string): Value {
  const field = fields.find((other, at) => other.name === name && at < rules!.fieldCount!);
  const text = document.get(field?.identifier ?? name) ?? null;
  return text !== null && field?.type === 'NUMERIC' ? (parseNumber(text) ?? text) : text;
}

function newMeter(): Meter {
  let spent = 0;
  const checkRoom = (bytes: number): void => {
    if (bytes > FILTER_WORK_BYTES_MAX) throw new CommandError('The filter is too expensive');
  };
  return {
    checkRoom,
    work(bytes = 0) {
      spent += bytes;
      checkRoom(spent);
    },
  };
}
