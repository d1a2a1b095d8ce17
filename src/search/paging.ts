/**
 * Finds a deep page across several slots without fetching everything before it. Each slot returns a *window* of its own
 * hits. Between the latest start and the earliest end of the windows nothing is missing, so ranks there are exact.
 */

import { partitionPoint, sumOf } from '../util/lists.js';
import type { Hit, QueryResult } from './messages.js';
import type { HitOrder } from './query/ordering.js';
import { sortInSteps } from './storage/sorting.js';
import type { Pause } from './storage/task.js';

/** With hashed keys, a slot's share of the first n hits is almost never further than this many √n from its expected value. */
const DEVIATIONS = 2;
/** Allows for the writes between the request that finds the page and the one that loads it. */
const LOADED_MARGIN = 4;
const MARGIN_GROWTH = 8;

export interface Window {
  readonly offset: number;
  readonly limit: number;
}

/** Queries each slot for its window, by position in the table. */
export type FetchWindows = (
  windowOf: (slot: number) => Window,
  loadsDocuments: boolean,
) => Promise<readonly QueryResult[]>;

export interface Page {
  readonly results: readonly QueryResult[];
  readonly hits: readonly Hit[];
  /** The part of each slot's hits that is on the page. */
  readonly shares: readonly Window[];
}

/** `counts` has the total of each slot. */
export async function findDeepPage(
  page: Window,
  order: HitOrder,
  pause: Pause,
  counts: readonly QueryResult[],
  fetch: FetchWindows,
): Promise<Page> {
  const widen = async (
    expected: readonly Window[],
    firstMargin: number,
    loadsDocuments: boolean,
  ): Promise<Page> => {
    for (let margin = firstMargin; ; margin *= MARGIN_GROWTH) {
      const windowOf = (slot: number): Window => {
        const { offset, limit } = expected[slot] ?? { offset: 0, limit: 0 };
        return { offset: Math.max(0, offset - margin), limit: Math.min(page.limit, limit + margin) };
      };
      const found = await cutPage(page, order, pause, await fetch(windowOf, loadsDocuments), windowOf);
      if (found !== undefined) return found;
    }
  };

  const all = sumOf(counts, ({ total }) => total);
  if (all <= page.offset) return { results: counts, hits: [], shares: [] };
  const expected = counts.map(({ total }) => ({
    offset: Math.floor((page.offset * total) / all),
    limit: Math.ceil((page.limit * total) / all),
  }));
  const { shares } = await widen(
    expected,
    Math.ceil(DEVIATIONS * Math.sqrt((2 * page.limit) / counts.length)),
    false,
  );
  return widen(shares, LOADED_MARGIN, true);
}

/** Returns undefined if the windows do not prove which hits are on the page. */
async function cutPage(
  page: Window,
  order: HitOrder,
  pause: Pause,
  results: readonly QueryResult[],
  windowOf: (slot: number) => Window,
): Promise<Page | undefined> {
  const windows = results.map((_, slot) => windowOf(slot));
  const skipped = sumOf(windows, ({ offset }) => offset);
  if (skipped > page.offset) return undefined;
  const sorted = await sortInSteps(
    results.flatMap(({ hits }) => hits),
    pause,
    order,
  );
  const hits = sorted.slice(page.offset - skipped, page.limit - skipped);
  const isFull = hits.length === page.limit - page.offset;
  const shares: Window[] = [];
  for (const [slot, { offset, limit }] of windows.entries()) {
    const own = results[slot]!.hits;
    const before = partitionPoint(own.length, (at) => hits.length === 0 || order(own[at]!, hits[0]!) < 0);
    const through = partitionPoint(
      own.length,
      (at) => !isFull || hits.length === 0 || order(own[at]!, hits.at(-1)!) <= 0,
    );
    const mayEndEarly = through === own.length && own.length === limit - offset && limit < page.limit;
    if ((offset > 0 && before === 0) || mayEndEarly) return undefined;
    shares.push({ offset: offset + before, limit: offset + through });
  }
  return { results, hits, shares };
}
