/**
 * Arrays of floats in a type narrower than a double, as created by `JSON.SET ... FPHA` or found as typed
 * arrays in RDB files.
 *
 * Redis stores these numbers in the narrow type and prints the fewest digits that identify each number in
 * that type. Talus stores the double that has those digits, so clients read the same text.
 */
import { CommandError } from '../core/command-spec.js';
import { binaryExponent } from './power.js';
import { childrenOf, isArray, isContainer, type Json } from './values.js';

export interface FloatType {
  readonly name: string;
  /** The number of significand bits, including the implicit leading bit. */
  readonly bits: number;
  readonly exponentMax: number;
}

export const FLOAT_TYPES = {
  bf16: { name: 'bf16', bits: 8, exponentMax: 127 },
  fp16: { name: 'fp16', bits: 11, exponentMax: 15 },
  fp32: { name: 'fp32', bits: 24, exponentMax: 127 },
  fp64: { name: 'fp64', bits: 53, exponentMax: 1023 },
} as const satisfies Record<string, FloatType>;

/** Nine significant digits identify any 32-bit float. */
const DIGITS_MAX = 9;

/** Rounds, in place, every array within `value` that contains only floats. */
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

/**
 * Returns the double with the fewest digits that rounds to `narrow` in the given type, so that 0.1 stays 0.1.
 */
export function shortestDouble(narrow: number, type: FloatType): number {
  if (narrow === 0 || !Number.isFinite(narrow)) return narrow;
  for (let digits = 1; digits <= DIGITS_MAX; digits++) {
    const candidate = Number(narrow.toPrecision(digits));
    if (roundToType(candidate, type) === narrow) return candidate;
  }
  return narrow;
}

/** Rounds to the nearest number of the given type, with ties to even. */
function roundToType(value: number, { bits, exponentMax }: FloatType): number {
  const ulp = 2 ** (Math.max(binaryExponent(value), 1 - exponentMax) - bits + 1);
  const ulps = value / ulp;
  const nearest = Math.round(ulps);
  return (nearest - ulps === 0.5 && nearest % 2 !== 0 ? nearest - 1 : nearest) * ulp;
}
