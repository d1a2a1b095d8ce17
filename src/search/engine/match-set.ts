/** The matches in a segment as a set, for the searches that visit documents in another order. */

import type { DocSet } from '../storage/doc-set.js';
import type { ListReader } from '../storage/list-reader.js';
import type { Segment } from '../storage/segment.js';
import { AllIterator, BitmapIterator, type DocIterator, forEachMatch } from './iterators.js';
import type { Snapshot } from './snapshot.js';

export interface MatchSet {
  readonly segment: Segment;
  readonly count: number;
  /** Undefined if all documents match. */
  readonly docs: DocSet | undefined;
}

export async function toMatchSets(
  snapshot: Snapshot,
  matches: readonly { readonly segment: Segment; readonly iterator: DocIterator }[],
): Promise<readonly MatchSet[]> {
  const sets: MatchSet[] = [];
  for (const { segment, iterator } of matches) {
    if (iterator.cost === 0) continue;
    let docs = iterator instanceof BitmapIterator ? iterator.set : undefined;
    if (docs === undefined && !(iterator instanceof AllIterator)) {
      docs = snapshot.newSet(segment);
      await forEachMatch(snapshot.task, iterator, (doc) => docs!.add(doc));
    }
    sets.push({ segment, docs, count: docs?.size ?? iterator.count! });
  }
  return sets.filter(({ count }) => count > 0);
}

/** A document of a snapshot. */
export interface DocRef {
  readonly segment: Segment;
  readonly doc: number;
}

export async function keysOf({ task }: Snapshot, refs: readonly DocRef[]): Promise<readonly string[]> {
  const lists = new Map<Segment, ListReader>();
  const keys: string[] = [];
  await task.forEach(refs, ({ segment, doc }) => {
    if (!lists.has(segment)) lists.set(segment, segment.openKeys(task));
    const list = lists.get(segment)!;
    list.jump(doc);
    keys.push(list.name());
  });
  return keys;
}
