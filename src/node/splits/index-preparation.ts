/** What a split or merge needs from the search indexes of a slot that this node leads. */

import {
  committedSegments,
  readIndexRecord,
  readManifest,
  usesPostings,
} from '../../search/state/records.js';
import { SlotIndexes } from '../../search/writer/slot-indexes.js';
import type { Position } from '../../slot/model/position.js';
import { INDEX_RECORD } from '../../slot/model/secondary-index.js';
import { SlotIndexHost } from '../../slot/state/index/index-host.js';
import { StateRecords } from '../../slot/state/index/index-reader.js';
import type { NodeSlot } from '../node-slot.js';

export function indexesOf(slot: NodeSlot): SlotIndexes | undefined {
  return slot.isLeaderUpToDate && !slot.isClosed
    ? (SlotIndexes.find(slot.state.postings) ?? SlotIndexes.of(new SlotIndexHost(slot)))
    : undefined;
}

/** Prepares the slot's indexes for a split. Returns true once they are ready. */
export function divideIndexes(slot: NodeSlot, splitKey: Position): boolean {
  if (slot.state.internal.get(INDEX_RECORD) === undefined) return true;
  return indexesOf(slot)?.divideAt(splitKey) ?? committedSegments(new StateRecords(slot.state)).length === 0;
}

/** Merging such a slot with one that has finished would leave neither format complete. */
export function isRebuildingIndexes(slot: NodeSlot): boolean {
  const records = new StateRecords(slot.state);
  return readIndexRecord(records).catalog.indexes.some(({ id }) => usesPostings(readManifest(records, id)));
}
