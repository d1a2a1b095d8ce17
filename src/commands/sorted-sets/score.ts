/**
 * Scores and their bounds, as Redis reads them.
 *
 * A score is a double: decimal, hexadecimal or infinite, never NaN. A bound may be exclusive, `(1.5`; a bound between members is
 * `[m`, `(m`, `-` or `+`. A bound is turned into the key from which on the pairs of a sorted set are beyond it.
 */
import { decodeSortableScore, encodeSortableScore } from '../../slot/model/key-encoding.js';
import type { Ordered } from '../../slot/model/txn.js';
import type { RankRange } from '../collections/collection.js';
import { CommandError } from '../core/command-spec.js';
import { NOT_A_FLOAT } from '../core/errors.js';

const DECIMAL = /^[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?$/i;
const HEXADECIMAL = /^([+-]?)0x([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i;
const INFINITE = /^([+-]?)inf(?:inity)?$/i;
const ZERO_DIGITS = /^[+-]?(?:0x)?[0.]*(?:[ep].*)?$/i;
const EXCLUSIVE = 40;
const INCLUSIVE = 91;

/** As strtod reads it, whole; undefined where it is no number. */
function parseScore(text: string): number | undefined {
  if (DECIMAL.test(text)) return Number(text);
  const infinite = INFINITE.exec(text);
  if (infinite !== null) return infinite[1] === '-' ? -Infinity : Infinity;
  const [, sign, integerPart = '', fraction = '', power = '0'] = HEXADECIMAL.exec(text) ?? [];
  if (integerPart + fraction === '') return undefined;
  const value = Number(BigInt(`0x${integerPart}${fraction}`)) * 2 ** (Number(power) - 4 * fraction.length);
  return sign === '-' ? -value : value;
}

/** A member's score. Digits that a double can't hold, too large or too small, are no number. */
export function scoreArgument(bytes: Buffer, message = NOT_A_FLOAT): number {
  const text = bytes.toString('latin1');
  const score = parseScore(text);
  const isOutOfRange =
    score === 0 ? !ZERO_DIGITS.test(text) : Math.abs(score ?? 0) === Infinity && !INFINITE.test(text);
  if (score === undefined || isOutOfRange) throw new CommandError(message);
  return score;
}

/** The sum; Redis' complaint where infinities meet. */
export function addScores(left: number, right: number): number {
  const sum = left + right;
  if (Number.isNaN(sum)) throw new CommandError('ERR resulting score is not a number (NaN)');
  return sum;
}

/** Two ends of a range over a sorted set. */
export interface Bounds {
  ranks(scores: Ordered): RankRange;
}

export function scoreBounds(low: Buffer, high: Buffer): Bounds {
  const from = scoreBound(low, true);
  const to = scoreBound(high, false);
  return { ranks: (scores) => ({ from: scores.countBelow(from), to: scores.countBelow(to) }) };
}

/** Where pairs with the score begin, or end. */
function scoreBound(bytes: Buffer, isLow: boolean): Buffer {
  const exclusive = bytes[0] === EXCLUSIVE;
  // A bound ends at its first zero byte, because Redis reads it as a C string; members' scores are read whole.
  const [text = ''] = bytes.toString('latin1', exclusive ? 1 : 0).split('\0', 1);
  const score = text === '' ? 0 : parseScore(text);
  if (score === undefined) throw new CommandError('ERR min or max is not a float');
  const key = encodeSortableScore(score);
  return exclusive === isLow ? successor(key) : key;
}

/** The least key above all that begin with this one. A score's key is never all ones. */
function successor(key: Buffer): Buffer {
  const out = Buffer.from(key);
  for (let at = out.length - 1; at >= 0; at--) {
    out[at] = (out[at]! + 1) & 0xff;
    if (out[at] !== 0) break;
  }
  return out;
}

type LexBound =
  | { readonly kind: 'first' }
  | { readonly kind: 'last' }
  | { readonly kind: 'member'; readonly member: Buffer; readonly exclusive: boolean };

/** Meant for sets whose members share one score. */
export function lexBounds(low: Buffer, high: Buffer): Bounds {
  const from = lexBound(low);
  const to = lexBound(high);
  return {
    ranks: (scores) => ({ from: lexRank(scores, from, true), to: lexRank(scores, to, false) }),
  };
}

function lexBound(bytes: Buffer): LexBound {
  if (bytes.length === 1 && bytes[0] === 45) return { kind: 'first' };
  if (bytes.length === 1 && bytes[0] === 43) return { kind: 'last' };
  if (bytes[0] !== EXCLUSIVE && bytes[0] !== INCLUSIVE) {
    throw new CommandError('ERR min or max not valid string range item');
  }
  return { kind: 'member', member: bytes.subarray(1), exclusive: bytes[0] === EXCLUSIVE };
}

function lexRank(scores: Ordered, bound: LexBound, isLow: boolean): number {
  const first = scores.at(0);
  if (bound.kind === 'first' || first === undefined) return 0;
  if (bound.kind === 'last') return scores.count;
  const { member, exclusive } = bound;
  const score = first.key.subarray(0, SCORE_BYTES);
  if (
    !scores
      .at(scores.count - 1)!
      .key.subarray(0, SCORE_BYTES)
      .equals(score)
  ) {
    return binarySearchRank(scores, member, exclusive === isLow);
  }
  const key = Buffer.concat([score, member]);
  // The least key above a member's own is that with a zero after it.
  return scores.countBelow(exclusive === isLow ? Buffer.concat([key, ZERO]) : key);
}

/** Finds a name by halving, whatever the scores: right where names rise with them, as in Redis. `after`: the rank behind the name itself. */
function binarySearchRank(scores: Ordered, name: Buffer, after: boolean): number {
  let low = 0;
  let high = scores.count;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const order = Buffer.compare(scores.at(middle)!.key.subarray(SCORE_BYTES), name);
    if (order < 0 || (after && order === 0)) low = middle + 1;
    else high = middle;
  }
  return low;
}

const SCORE_BYTES = 8;
const ZERO = Buffer.alloc(1);

export interface ScoredMember {
  readonly member: Buffer;
  readonly score: number;
}

/** What a key in the order of scores says. */
export function decodeScoredMember(key: Buffer): ScoredMember {
  return { member: key.subarray(8), score: decodeSortableScore(key) };
}
