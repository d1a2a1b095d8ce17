/**
 * Conditions on the value that is there: IFEQ, IFNE, and IFDEQ, IFDNE, which compare digests so that a long value need not be sent.
 *
 * A key that isn't there equals nothing, so only the two NE conditions hold for it.
 */
import type { View } from '../../slot/model/txn.js';
import { isWord } from '../core/arguments.js';
import { CommandError } from '../core/command-spec.js';
import { xxh3 } from '../util/xxh3.js';
import { textAt } from './value.js';

const WORDS = ['ifeq', 'ifne', 'ifdeq', 'ifdne'] as const;

export interface Comparison {
  readonly word: (typeof WORDS)[number];
  readonly value: Buffer;
}

const DIGEST = /^[\da-f]{16}$/i;

/** undefined where the word is no such condition, or nothing follows it. */
export function comparisonOf(word: Buffer, value: Buffer | undefined): Comparison | undefined {
  const named = WORDS.find((each) => isWord(word, each));
  if (named === undefined || value === undefined) return undefined;
  if (named.startsWith('ifd') && !DIGEST.test(value.toString('latin1'))) {
    throw new CommandError('ERR digest must be exactly 16 hexadecimal characters');
  }
  return { word: named, value };
}

/** WRONGTYPE where there is something else than a string. */
export function comparisonHolds(view: View, key: Buffer, { word, value }: Comparison): boolean {
  const text = textAt(view, key);
  const wantsEqual = word === 'ifeq' || word === 'ifdeq';
  if (text === undefined) return !wantsEqual;
  if (word === 'ifdeq' || word === 'ifdne') {
    const digest = digestText(text.slice(0, text.length));
    return (digest === value.toString('latin1').toLowerCase()) === wantsEqual;
  }
  const isEqual = text.length === value.length && text.slice(0, text.length).equals(value);
  return isEqual === wantsEqual;
}

export function digestText(bytes: Buffer): string {
  return xxh3(bytes).toString(16).padStart(16, '0');
}
