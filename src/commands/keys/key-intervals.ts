/**
 * Intervals of key names, as commands tell them: for tables by range, where keys lie in the order of their names.
 */

import { ALL_NAMES, type Interval } from '../../slot/model/position.js';
import { packed } from '../../util/bytes.js';
import { CommandError } from '../core/command-spec.js';
import { literalStart } from '../util/glob.js';

const [INCLUDED, NOT_INCLUDED, LOWEST, HIGHEST] = ['[', '(', '-', '+'];

/** Names that may match: those with the pattern's beginning, as far as that is no wildcard. */
export function namesLike(pattern: Buffer | undefined): Interval {
  return namesWith(pattern === undefined ? '' : packed(literalStart(pattern)));
}

/** Those that begin so. */
export function namesWith(start: string): Interval {
  return { from: start, to: behindAllWith(start) };
}

/** From one bound to another, both as for ZRANGE BYLEX: `[name` with it, `(name` without it, `-` and `+` for the ends. */
export function namesBetween(low: Buffer, high: Buffer): Interval {
  return { from: edgeOf(low, NOT_INCLUDED!), to: edgeOf(high, INCLUDED!) };
}

/** As bounds that mean the same. */
export function boundsOf({ from, to }: Interval): readonly [low: Buffer, high: Buffer] {
  return [fromName(from as string), to === ALL_NAMES.to ? Buffer.from(HIGHEST!) : upToName(to as string)];
}

/** `behind`: how a bound begins that lies just behind its name. */
function edgeOf(bound: Buffer, behind: string): string {
  const word = packed(bound);
  if (word === LOWEST) return ALL_NAMES.from as string;
  if (word === HIGHEST) return ALL_NAMES.to as string;
  if (word[0] !== INCLUDED && word[0] !== NOT_INCLUDED)
    throw new CommandError('ERR min or max not valid string range item');
  return word[0] === behind ? justBehind(word.slice(1)) : word.slice(1);
}

/** The name that comes next in any case. */
function justBehind(name: string): string {
  return `${name}\0`;
}

/** `[name`: from there on. */
export function fromName(name: string): Buffer {
  return Buffer.from(INCLUDED + name, 'latin1');
}

/** `(name`: up to there. */
export function upToName(name: string): Buffer {
  return Buffer.from(NOT_INCLUDED + name, 'latin1');
}

function behindAllWith(start: string): string {
  const last = start.length - 1;
  if (last < 0) return ALL_NAMES.to as string;
  const code = start.charCodeAt(last);
  return code === 0xff
    ? behindAllWith(start.slice(0, last))
    : start.slice(0, last) + String.fromCharCode(code + 1);
}
