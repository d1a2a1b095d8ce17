/**
 * Arrays of fractions in a narrower type than a double: `JSON.SET ... FPHA`, and typed arrays in Redis' files.
 *
 * Redis keeps such numbers in their type, and prints the fewest digits that tell them apart in it. Here they are the doubles of those digits,
 * so clients read the same text.
 */
import { CommandError } from '../core/command-spec.js';
import { binaryExponent } from './power.js';
import { childrenOf, isArray, isContainer, type Json } from './values.js';

export interface FloatType {
  readonly name: string;
  /** Significant bits, with the leading one. */
  readonly bits: number;
  readonly exponentMax: number;
}

export const FLOAT_TYPES = {
  bf16: { name: 'bf16', bits: 8, exponentMax: 127 },
  fp16: { name: 'fp16', bits: 11, exponentMax: 15 },
  fp32: { name: 'fp32', bits: 24, exponentMax: 127 },
  fp64: { name: 'fp64', bits: 53, exponentMax: 1023 },
} as const satisfies Record<string, FloatType>;

/** Enough for each number of 32 bits. */
const DIGITS_MAX = 9;

/** Rounds the arrays in a value that hold nothing but fractions, in place. */
export function narrowArrays(value: Json, type: FloatType): void {
  if (!isContainer(value) || type === FLOAT_TYPES.fp64) return;
  const children = [...childrenOf(value)];
  if (!isArray(value) || !children.every((child) => typeof child === 'number')) {
    for (const child of children) narrowArrays(child, type);
    return;
  }
  for (const [index, child] of children.entries()) {
    const narrow = roundToType(child, type);
    if (Math.abs(narrow) >= 2 ** (type.exponentMax + 1))
      throw new CommandError(`ERR value out of range for ${type.name.toUpperCase()}`);
    value.set(index, shortestDouble(narrow, type));
  }
}

/** The double with the fewest digits that is this number in its type: 0.1 stays 0.1. */
export function shortestDouble(narrow: number, type: FloatType): number {
  if (narrow === 0 || !Number.isFinite(narrow)) return narrow;
  for (let digits = 1; digits <= DIGITS_MAX; digits++) {
    const candidate = Number(narrow.toPrecision(digits));
    if (roundToType(candidate, type) === narrow) return candidate;
  }
  return narrow;
}

/** To the nearest number with the type's bits, and from the middle to the even one. */
function roundToType(value: number, { bits, exponentMax }: FloatType): number {
  const ulp = 2 ** (Math.max(binaryExponent(value), 1 - exponentMax) - bits + 1);
  const ulps = value / ulp;
  const nearest = Math.round(ulps);
  return (nearest - ulps === 0.5 && nearest % 2 !== 0 ? nearest - 1 : nearest) * ulp;
}
