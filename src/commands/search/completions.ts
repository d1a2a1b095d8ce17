/** Finds and ranks the suggestions that complete a prefix. */

import type { Ordered } from '../../slot/model/txn.js';
import { lowerCase } from '../../util/letter-case.js';
import { decodeSuggestion, type Suggestion } from './suggestion-storage.js';

/** As in Redis, a suggestion that equals the prefix has this score, and a typo divides a score by e squared. */
const EXACT_SCORE = 2 ** 31;
const TYPO_FACTOR = 1 / (Math.E * Math.E);

type Ranks = readonly [from: number, to: number];

export function complete(
  rows: Ordered,
  prefix: Buffer,
  isFuzzy: boolean,
  count: number,
): readonly Suggestion[] {
  const folded = lowerCase(prefix.toString());
  const exact = ranksOf(rows, folded);
  const ranges = isFuzzy ? [exact, ...fuzzyRanks(rows, [...folded])].sort(([a], [b]) => a - b) : [exact];
  let found: Suggestion[] = [];
  const best = (): Suggestion[] => found.sort((a, b) => b.score - a.score).slice(0, count);
  const [, equalTo] = ranksOf(rows, `${folded}\0`);
  let rank = 0;
  for (const [from, to] of ranges) {
    rank = Math.max(rank, from);
    for (const row of rank < to ? rows.iterateFrom(rank, 'up', to - rank) : []) {
      const { text, score, payload } = decodeSuggestion(row);
      const hasTypo = rank < exact[0] || rank >= exact[1];
      const weight = hasTypo ? score * TYPO_FACTOR : rank < equalTo ? EXACT_SCORE : score;
      found.push({
        text,
        payload,
        score: Math.fround(weight / Math.sqrt(1 + Math.abs(text.length - prefix.length))),
      });
      if (found.length > 2 * count) found = best();
      rank++;
    }
  }
  return best();
}

function ranksOf(rows: Ordered, prefix: string): Ranks {
  const bytes = Buffer.from(prefix);
  if (bytes.length === 0) return [0, rows.count];
  const successor = Buffer.from(bytes);
  // UTF-8 never contains 0xff, so this cannot overflow.
  successor[bytes.length - 1]!++;
  return [rows.countBelow(bytes), rows.countBelow(successor)];
}

/** Tries every deletion, and the insertions and replacements of the characters that occur at each position. */
function* fuzzyRanks(rows: Ordered, characters: readonly string[]): Generator<Ranks> {
  for (const [at, character] of characters.entries()) {
    const [head, tail] = [characters.slice(0, at).join(''), characters.slice(at + 1).join('')];
    yield ranksOf(rows, head + tail);
    for (let [rank, to] = ranksOf(rows, head); rank < to;) {
      const [next = '\0'] = rows.at(rank)!.key.toString().slice(head.length);
      if (next !== '\0') yield* [tail, character + tail].map((rest) => ranksOf(rows, head + next + rest));
      rank = Math.max(rank + 1, ranksOf(rows, head + next)[1]);
    }
  }
}
