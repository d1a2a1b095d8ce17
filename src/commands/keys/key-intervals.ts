/**
 * Intervals of key names, as commands tell them: for tables by range, where keys lie in the order of their names.
 */

import { ALL_NAMES, type Interval } from '../../slot/model/position.js';
import { toLatin1 } from '../../util/bytes.js';
import { CommandError } from '../core/command-spec.js';
import { literalPrefix } from '../util/glob.js';

const [INCLUDED, EXCLUDED, LOWEST, HIGHEST] = ['[', '(', '-', '+'];

/** Names that may match: those with the pattern's beginning, as far as that is no wildcard. */
export function intervalForPattern(pattern: Buffer | undefined): Interval {
  return intervalForPrefix(pattern === undefined ? '' : toLatin1(literalPrefix(pattern)));
}

/** Those that begin so. */
export function intervalForPrefix(prefix: string): Interval {
  return { from: prefix, to: prefixEnd(prefix) };
}

/** From one bound to another, both as for ZRANGE BYLEX: `[name` with it, `(name` without it, `-` and `+` for the ends. */
export function parseInterval(low: Buffer, high: Buffer): Interval {
  return { from: parseBound(low, EXCLUDED!), to: parseBound(high, INCLUDED!) };
}

/** As bounds that mean the same. */
export function encodeBounds({ from, to }: Interval): readonly [low: Buffer, high: Buffer] {
  return [
    inclusiveBound(from as string),
    to === ALL_NAMES.to ? Buffer.from(HIGHEST!) : exclusiveBound(to as string),
  ];
}

/** `behind`: how a bound begins that lies just behind its name. */
function parseBound(bound: Buffer, afterMarker: string): string {
  const text = toLatin1(bound);
  if (text === LOWEST) return ALL_NAMES.from as string;
  if (text === HIGHEST) return ALL_NAMES.to as string;
  if (text[0] !== INCLUDED && text[0] !== EXCLUDED)
    throw new CommandError('ERR min or max not valid string range item');
  return text[0] === afterMarker ? successor(text.slice(1)) : text.slice(1);
}

/** The name that comes next in any case. */
function successor(name: string): string {
  return `${name}\0`;
}

/** `[name`: from there on. */
export function inclusiveBound(name: string): Buffer {
  return Buffer.from(INCLUDED + name, 'latin1');
}

/** `(name`: up to there. */
export function exclusiveBound(name: string): Buffer {
  return Buffer.from(EXCLUDED + name, 'latin1');
}

function prefixEnd(prefix: string): string {
  const last = prefix.length - 1;
  if (last < 0) return ALL_NAMES.to as string;
  const code = prefix.charCodeAt(last);
  return code === 0xff
    ? prefixEnd(prefix.slice(0, last))
    : prefix.slice(0, last) + String.fromCharCode(code + 1);
}
