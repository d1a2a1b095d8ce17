/**
 * Converts between command arguments and intervals of key names. SCAN, KEYS and TALUS.RANGE use these in
 * range-partitioned tables, where keys are ordered by name.
 */

import { ALL_NAMES, type Interval } from '../../slot/model/position.js';
import { toLatin1 } from '../../util/bytes.js';
import { CommandError } from '../core/command-spec.js';
import { literalPrefix } from '../util/glob.js';

const [INCLUDED, EXCLUDED, LOWEST, HIGHEST] = ['[', '(', '-', '+'];

/** Returns the interval of names that can match a glob pattern: those that start with its literal prefix. */
export function intervalForPattern(pattern: Buffer | undefined): Interval {
  return intervalForPrefix(pattern === undefined ? '' : toLatin1(literalPrefix(pattern)));
}

/** Returns the interval of names that start with `prefix`. */
export function intervalForPrefix(prefix: string): Interval {
  return { from: prefix, to: prefixEnd(prefix) };
}

/**
 * Parses two bounds in the syntax of ZRANGE BYLEX: `[name` is inclusive, `(name` is exclusive, and `-` and
 * `+` are unbounded.
 */
export function parseInterval(low: Buffer, high: Buffer): Interval {
  return { from: parseBound(low, EXCLUDED!), to: parseBound(high, INCLUDED!) };
}

/** Converts an interval back to bounds that `parseInterval` accepts. */
export function encodeBounds({ from, to }: Interval): readonly [low: Buffer, high: Buffer] {
  return [
    inclusiveBound(from as string),
    to === ALL_NAMES.to ? Buffer.from(HIGHEST!) : exclusiveBound(to as string),
  ];
}

/**
 * Converts a bound to an endpoint of a half-open interval. If the bound starts with `afterMarker`, the
 * endpoint is just after its name.
 */
function parseBound(bound: Buffer, afterMarker: string): string {
  const text = toLatin1(bound);
  if (text === LOWEST) return ALL_NAMES.from as string;
  if (text === HIGHEST) return ALL_NAMES.to as string;
  if (text[0] !== INCLUDED && text[0] !== EXCLUDED)
    throw new CommandError('ERR min or max not valid string range item');
  return text[0] === afterMarker ? successor(text.slice(1)) : text.slice(1);
}

/** Returns the smallest name that is greater than `name`. */
function successor(name: string): string {
  return `${name}\0`;
}

/** Returns the inclusive bound `[name`. */
export function inclusiveBound(name: string): Buffer {
  return Buffer.from(INCLUDED + name, 'latin1');
}

/** Returns the exclusive bound `(name`. */
export function exclusiveBound(name: string): Buffer {
  return Buffer.from(EXCLUDED + name, 'latin1');
}

/** Returns the smallest name that is greater than all names with the given prefix. */
function prefixEnd(prefix: string): string {
  const last = prefix.length - 1;
  if (last < 0) return ALL_NAMES.to as string;
  const code = prefix.charCodeAt(last);
  return code === 0xff
    ? prefixEnd(prefix.slice(0, last))
    : prefix.slice(0, last) + String.fromCharCode(code + 1);
}
