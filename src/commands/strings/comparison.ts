/**
 * Conditions on the current value of a string, for compare-and-set commands: IFEQ, IFNE, IFDEQ and IFDNE. The
 * last two compare digests, so that the client does not have to send a long value.
 *
 * A missing key is not equal to any value, so only IFNE and IFDNE hold for it.
 */
import type { View } from '../../slot/model/txn.js';
import { xxh3 } from '../../util/hashes.js';
import { isKeyword } from '../core/arguments.js';
import { CommandError } from '../core/command-spec.js';
import { openString } from './value.js';

const KEYWORDS = ['ifeq', 'ifne', 'ifdeq', 'ifdne'] as const;

export interface Comparison {
  readonly keyword: (typeof KEYWORDS)[number];
  readonly value: Buffer;
}

const DIGEST = /^[\da-f]{16}$/i;

/** Parses a condition. Returns undefined if `keyword` is not a condition or has no value after it. */
export function parseComparison(keyword: Buffer, value: Buffer | undefined): Comparison | undefined {
  const matched = KEYWORDS.find((candidate) => isKeyword(keyword, candidate));
  if (matched === undefined || value === undefined) return undefined;
  if (matched.startsWith('ifd') && !DIGEST.test(value.toString('latin1'))) {
    throw new CommandError('ERR digest must be exactly 16 hexadecimal characters');
  }
  return { keyword: matched, value };
}

/** Evaluates a condition against the value at `key`. Throws WRONGTYPE if the value is not a string. */
export function comparisonHolds(view: View, key: Buffer, { keyword, value }: Comparison): boolean {
  const text = openString(view, key);
  const wantsEqual = keyword === 'ifeq' || keyword === 'ifdeq';
  if (text === undefined) return !wantsEqual;
  if (keyword === 'ifdeq' || keyword === 'ifdne') {
    const digest = hexDigest(text.slice(0, text.length));
    return (digest === value.toString('latin1').toLowerCase()) === wantsEqual;
  }
  const isEqual = text.length === value.length && text.slice(0, text.length).equals(value);
  return isEqual === wantsEqual;
}

export function hexDigest(bytes: Buffer): string {
  return xxh3(bytes).toString(16).padStart(16, '0');
}
