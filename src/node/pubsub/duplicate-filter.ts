/**
 * Drops the second copy of a log entry's messages. A new leader publishes the messages of the entries that it
 * inherited, because it cannot know whether its predecessor did (docs/internals/failover.md).
 *
 * A node publishes a group's entries in log order, so one index range per node and term is enough to remember
 * the delivered entries.
 */
import type { NodeId } from '../../rpc/transport/transport.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';

/** Identifies the log entry that produced a message. */
export interface EntryId {
  readonly groupId: number;
  readonly term: number;
  readonly index: number;
}

interface DeliveredRange {
  readonly publisher: NodeId;
  readonly term: number;
  readonly from: number;
  to: number;
}

/** Enough for several elections in quick succession. */
const RANGES_PER_GROUP_MAX = 8;

export class DuplicateFilter {
  private readonly rangesByGroup = new Map<number, DeliveredRange[]>();

  /** Returns false if another node has already delivered the entry's messages. */
  admit(publisher: NodeId, { groupId, term, index }: EntryId): boolean {
    const ranges = this.rangesOf(groupId);
    let own: DeliveredRange | undefined;
    for (const range of ranges) {
      if (range.term !== term) continue;
      if (range.publisher === publisher) own = range;
      else if (range.from <= index && index <= range.to) return false;
    }
    if (own !== undefined) own.to = Math.max(own.to, index);
    else if (ranges.push({ publisher, term, from: index, to: index }) > RANGES_PER_GROUP_MAX) ranges.shift();
    return true;
  }

  private rangesOf(groupId: number): DeliveredRange[] {
    const { rangesByGroup } = this;
    let ranges = rangesByGroup.get(groupId);
    if (ranges === undefined) {
      ranges = [];
      rangesByGroup.set(groupId, ranges);
      if (rangesByGroup.size > HASH_SLOTS) rangesByGroup.delete(rangesByGroup.keys().next().value!);
    }
    return ranges;
  }
}
