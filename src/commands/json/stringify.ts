/**
 * Formats JSON values as text: the compact form that is stored and returned by default, and the formatted one
 * that the INDENT, NEWLINE and SPACE options request.
 *
 * A double is written with the fewest digits that identify it. It always has a decimal point or an exponent,
 * so that it is parsed as a double again.
 */
import { isContainer, type Json } from './values.js';

/** The whitespace to insert between the parts of a value. */
export interface Spacing {
  readonly indent: string;
  readonly newline: string;
  readonly space: string;
}

export const NO_SPACING: Spacing = { indent: '', newline: '', space: '' };

export function jsonText(value: Json, spacing: Spacing = NO_SPACING, level = 0): string {
  if (!isContainer(value)) return scalarText(value);
  const stored = spacing === NO_SPACING ? value.storedText?.() : undefined;
  if (stored !== undefined) return stored;
  const { indent, newline, space } = spacing;
  const [open, close] = value.kind === 'array' ? '[]' : '{}';
  const items: string[] = [];
  if (value.kind === 'array') {
    for (const item of value.slice(0, value.length)) items.push(jsonText(item, spacing, level + 1));
  } else {
    for (const [name, member] of value.members())
      items.push(`${stringText(name)}:${space}${jsonText(member, spacing, level + 1)}`);
  }
  if (items.length === 0) return `${open}${close}`;
  const separator = newline + indent.repeat(level + 1);
  return `${open}${separator}${items.join(`,${separator}`)}${newline}${indent.repeat(level)}${close}`;
}

export function scalarText(value: null | boolean | bigint | number | string): string {
  if (typeof value === 'string') return stringText(value);
  return typeof value === 'number' ? doubleText(value) : String(value);
}

/**
 * Quotes a string. `JSON.stringify` escapes exactly what JSON requires, because the parser has already
 * rejected unpaired surrogates (`commands/json/parse.ts`).
 */
export function stringText(text: string): string {
  return JSON.stringify(text);
}

/** The range of decimal point positions for which a double is written without an exponent. */
const PLAIN_FROM = -5;
const PLAIN_TO = 16;

export function doubleText(value: number): string {
  if (value === 0) return Object.is(value, -0) ? '-0.0' : '0.0';
  const sign = value < 0 ? '-' : '';
  const [mantissa, exponent] = Math.abs(value).toExponential().split('e') as [string, string];
  const digits = mantissa.replace('.', '');
  /** The position of the decimal point relative to the digits. */
  const point = Number(exponent) + 1;
  if (point <= PLAIN_FROM || point > PLAIN_TO) return `${sign}${mantissa}e${Number(exponent)}`;
  if (point <= 0) return `${sign}0.${'0'.repeat(-point)}${digits}`;
  if (point >= digits.length) return `${sign}${digits}${'0'.repeat(point - digits.length)}.0`;
  return `${sign}${digits.slice(0, point)}.${digits.slice(point)}`;
}
