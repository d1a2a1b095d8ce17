/**
 * Parses sorted set scores and range bounds the way Redis does.
 *
 * A score is a double in decimal or hexadecimal notation, or an infinity, but never NaN. A score bound can be
 * exclusive, as in `(1.5`. A lexicographical bound is `[member`, `(member`, `-` or `+`. Each bound is
 * converted to the key at which it divides the sorted set's score index.
 */
import { decodeSortableScore, encodeSortableScore } from '../../slot/model/key-encoding.js';
import type { Ordered } from '../../slot/model/txn.js';
import type { RankRange } from '../collections/collection.js';
import { parseInteger } from '../core/arguments.js';
import { CommandError } from '../core/command-spec.js';
import { NOT_A_FLOAT } from '../core/errors.js';

const DECIMAL = /^[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?$/i;
const HEXADECIMAL = /^([+-]?)0x([\da-f]*)(?:\.([\da-f]*))?(?:p([+-]?\d+))?$/i;
const INFINITE = /^([+-]?)inf(?:inity)?$/i;
const ZERO_DIGITS = /^[+-]?(?:0x)?[0.]*(?:[ep].*)?$/i;
const EXCLUSIVE = 40;
const INCLUSIVE = 91;

/** Parses the entire text like `strtod`. Returns undefined if it is not a number. */
function parseScore(text: string): number | undefined {
  if (DECIMAL.test(text)) return Number(text);
  const infinite = INFINITE.exec(text);
  if (infinite !== null) return infinite[1] === '-' ? -Infinity : Infinity;
  const [, sign, integerPart = '', fraction = '', power = '0'] = HEXADECIMAL.exec(text) ?? [];
  if (integerPart + fraction === '') return undefined;
  const value = Number(BigInt(`0x${integerPart}${fraction}`)) * 2 ** (Number(power) - 4 * fraction.length);
  return sign === '-' ? -value : value;
}

/** Parses a member's score. A value that overflows or underflows a double is rejected. */
export function scoreArgument(bytes: Buffer, message = NOT_A_FLOAT): number {
  // Most scores are integers, which need neither a string nor a regular expression.
  const whole = parseInteger(bytes);
  if (typeof whole === 'number') return whole;
  const text = bytes.toString('latin1');
  const score = parseScore(text);
  const isOutOfRange =
    score === 0 ? !ZERO_DIGITS.test(text) : Math.abs(score ?? 0) === Infinity && !INFINITE.test(text);
  if (score === undefined || isOutOfRange) throw new CommandError(message);
  return score;
}

/** Adds two scores. Throws Redis' error if the result is NaN, which happens for opposite infinities. */
export function addScores(left: number, right: number): number {
  const sum = left + right;
  if (Number.isNaN(sum)) throw new CommandError('ERR resulting score is not a number (NaN)');
  return sum;
}

/** The bounds of a range, which can be resolved to ranks in a given sorted set. */
export interface Bounds {
  ranks(scores: Ordered): RankRange;
}

export function scoreBounds(low: Buffer, high: Buffer): Bounds {
  const from = scoreBound(low, true);
  const to = scoreBound(high, false);
  return { ranks: (scores) => ({ from: scores.countBelow(from), to: scores.countBelow(to) }) };
}

/**
 * Converts a score bound to a key in the score index, either just before or just after all members with that
 * score.
 */
function scoreBound(bytes: Buffer, isLow: boolean): Buffer {
  const exclusive = bytes[0] === EXCLUSIVE;
  // Redis reads a bound as a C string, so it ends at the first zero byte. This does not apply to members'
  // scores.
  const [text = ''] = bytes.toString('latin1', exclusive ? 1 : 0).split('\0', 1);
  const score = text === '' ? 0 : parseScore(text);
  if (score === undefined) throw new CommandError('ERR min or max is not a float');
  const key = encodeSortableScore(score);
  return exclusive === isLow ? successor(key) : key;
}

/**
 * Returns the smallest key that is greater than all keys with this prefix. A score's key never consists only
 * of 0xff bytes.
 */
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

/** Parses lexicographical bounds. They are intended for sets in which all members have the same score. */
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
  // The smallest key after a member's key is that key followed by a zero byte.
  return scores.countBelow(exclusive === isLow ? Buffer.concat([key, ZERO]) : key);
}

/**
 * Finds the rank of a name by binary search, ignoring scores. As in Redis, the result is meaningful only if
 * the names ascend with the scores. If `after` is true, returns the rank just after the name.
 */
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

/** Decodes a key of the score index into its member and score. */
export function decodeScoredMember(key: Buffer): ScoredMember {
  return { member: key.subarray(8), score: decodeSortableScore(key) };
}
