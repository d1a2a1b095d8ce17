/** The documents that match part of a query, and how the matches of several parts are combined. */

import { CommandError } from '../../commands/core/command-spec.js';

/** Limits the memory that one query uses in one slot. */
const MATCHES_MAX = 2_000_000;

export interface Match {
  readonly score: number;
  /** The ascending positions of the matched words. Set only inside an expression that constrains them. */
  readonly positions?: readonly number[] | undefined;
  readonly distances?: readonly (readonly [name: string, distance: number])[] | undefined;
}

/** Matches by key. */
export type Matches = Map<string, Match>;

export const UNSCORED: Match = { score: 0 };

export function combine(a: Match, b: Match): Match {
  if (a === UNSCORED || b === UNSCORED) return a === UNSCORED ? b : a;
  return {
    score: a.score + b.score,
    positions:
      a.positions && b.positions
        ? a.positions.concat(b.positions).sort((x, y) => x - y)
        : (a.positions ?? b.positions),
    distances: a.distances && b.distances ? a.distances.concat(b.distances) : (a.distances ?? b.distances),
  };
}

export function addMatch(matches: Matches, key: string, match: Match): void {
  const existing = matches.get(key);
  matches.set(key, existing === undefined ? match : combine(existing, match));
  if (matches.size > MATCHES_MAX)
    throw new CommandError(
      `The query matches more than ${MATCHES_MAX} documents in one slot; make it more selective`,
    );
}
