/**
 * The storage format of a suggestion dictionary, and its serialization in Redis' RDB module format. Rows are ordered by
 * their text in lower case, so the completions of a prefix are adjacent.
 *
 * - header: u8 format
 * - row key: folded text | 0 | text
 * - row value: f32 score | payload
 */

import { MalformedValue } from '../../rdb/input.js';
import { doubleElement, integerElement, stringElement } from '../../rdb/module-element-reader.js';
import type { Pair } from '../../slot/model/txn.js';
import { lowerCase } from '../../util/letter-case.js';
import type { ModuleType } from '../core/module-type.js';

export const KIND = 'trietype0';
export const HEADER = Buffer.of(1);
export const TEXT_BYTES_MAX = 1024;
const ZERO = Buffer.of(0);
const SCORE_BYTES = 4;
/** Like Redis, MEMORY USAGE assumes a fixed size for each entry. */
const ENTRY_BYTES = 64;
const [PAYLOADS_VERSION, COUNTS_VERSION] = [1, 2];

export interface Suggestion {
  readonly text: Buffer;
  readonly score: number;
  /** Empty if there is none. */
  readonly payload: Buffer;
}

export function isValidText(text: Buffer): boolean {
  return text.length <= TEXT_BYTES_MAX && !text.includes(0);
}

export function rowKeyOf(text: Buffer): Buffer {
  return Buffer.concat([Buffer.from(lowerCase(text.toString())), ZERO, text]);
}

export function encodeSuggestion({ text, score, payload }: Suggestion): Pair {
  const value = Buffer.concat([Buffer.alloc(SCORE_BYTES), payload]);
  value.writeFloatBE(score);
  return { key: rowKeyOf(text), value };
}

export function decodeSuggestion({ key, value }: Pair): Suggestion {
  return {
    text: key.subarray(key.indexOf(0) + 1),
    score: value.readFloatBE(),
    payload: value.subarray(SCORE_BYTES),
  };
}

/** Serialized strings end with a zero byte. */
export const suggestionType: ModuleType = {
  version: PAYLOADS_VERSION,
  *serialize(view, key) {
    const { rows } = view.stream(key, KIND);
    yield integerElement(rows.count);
    for (const row of rows.iterateFrom(0, 'up', rows.count)) {
      const { text, score, payload } = decodeSuggestion(row);
      yield stringElement(Buffer.concat([text, ZERO]));
      yield doubleElement(score);
      yield stringElement(Buffer.concat([payload, ZERO]));
    }
  },
  restore(txn, key, elements, version) {
    if (version > COUNTS_VERSION) throw new MalformedValue(`unknown suggestion encoding version ${version}`);
    const rows: Pair[] = [];
    for (let left = elements.count(); left > 0; left--) {
      const [text, score] = [elements.bytes().subarray(0, -1), elements.double()];
      const payload = (version >= PAYLOADS_VERSION ? elements.bytes() : ZERO).subarray(0, -1);
      if (version >= COUNTS_VERSION) elements.integer();
      if (!isValidText(text) || Number.isNaN(score)) throw new MalformedValue('invalid suggestion');
      rows.push(encodeSuggestion({ text, score, payload }));
    }
    elements.expectEnd();
    txn.editStream(key, KIND).write(rows, HEADER);
  },
  memoryUsage: (view, key) => ENTRY_BYTES * view.stream(key, KIND).rows.count,
};
