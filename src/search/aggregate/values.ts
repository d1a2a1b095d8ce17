/** The values in the rows of an aggregation, and their conversions. Strings are latin1. */

import { parseNumber } from '../arguments.js';
import { formatNumber } from '../commands/query-options.js';

export type Value = string | number | null | readonly Value[];

/** Values by property name, in the order in which the reply lists them. */
export type Row = Map<string, Value>;

/** The estimated memory that a value takes in addition to its text. */
export const VALUE_BYTES = 48;

export function isList(value: Value): value is readonly Value[] {
  return Array.isArray(value);
}

/** Returns undefined if the value is not a number. As in Redis, the empty string is zero. */
export function numberOf(value: Value): number | undefined {
  if (typeof value === 'string') return value === '' ? 0 : parseNumber(value);
  return typeof value === 'number' ? value : undefined;
}

export function textOf(value: Value): string {
  if (isList(value)) return value.map(textOf).join(',');
  return typeof value === 'number' ? formatNumber(value) : (value ?? '');
}

export function isTrue(value: Value): boolean {
  return typeof value === 'number' ? value !== 0 : value !== null && value.length > 0;
}

export function sizeOf(value: Value): number {
  if (isList(value)) return value.reduce<number>((sum, item) => sum + sizeOf(item), VALUE_BYTES);
  return VALUE_BYTES + (typeof value === 'string' ? value.length : 0);
}

/** Returns a string that is equal for equal values of the same type. */
export function identityOf(value: Value): string {
  if (isList(value)) return `[${value.length}:${value.map(identityOf).join('')}`;
  return typeof value === 'string' ? `"${value.length}:${value}` : `${value};`;
}

/** A number and a string are compared as numbers if possible, and otherwise as text. */
export function compareValues(a: Value, b: Value): number {
  if (typeof a === 'number' || typeof b === 'number') {
    const [first, second] = [numberOf(a), numberOf(b)];
    if (first !== undefined && second !== undefined) return Number(first > second) - Number(first < second);
  }
  const [first, second] = [textOf(a), textOf(b)];
  return Number(first > second) - Number(first < second);
}

/** Null comes last in either direction. */
export function compareForSort(a: Value, b: Value, isDescending: boolean): number {
  if (a === null || b === null) return Number(a === null) - Number(b === null);
  return isDescending ? compareValues(b, a) : compareValues(a, b);
}

/** JSON has no infinities and no NaN. */
export function valueToJson(value: Value): unknown {
  if (isList(value)) return value.map(valueToJson);
  return typeof value === 'number' && !Number.isFinite(value) ? { number: String(value) } : value;
}

export function valueFromJson(json: unknown): Value {
  if (Array.isArray(json)) return json.map(valueFromJson);
  return typeof json === 'object' && json !== null
    ? Number((json as { number: string }).number)
    : (json as Value);
}
