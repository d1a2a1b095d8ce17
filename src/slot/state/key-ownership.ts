/**
 * Tracks which keys of its table a slot (a shard) owns, and any split or merge in progress. A slot owns an
 * *interval*: a range of hash slots, or of keys in a table that is partitioned by key order.
 *
 * The values are stored in the slot's internal records, which are replicated bookkeeping that clients cannot
 * see (`slot/model/range-records.ts`). This class caches them in decoded form.
 *
 * A split or merge has two stages. Applying its log entry changes the interval. The *handover* then reassigns
 * the affected rows of the storage engine to their new slot.
 */

import type { InternalChanges, InternalRecords } from '../model/internal-records.js';
import { ALL_HASH_SLOTS, ALL_NAMES, type Interval, isSameInterval } from '../model/position.js';
import {
  decodeInterval,
  decodeMergeTarget,
  decodeNewSlot,
  decodeNumber,
  EXPECTED_SOURCE,
  GENERATION_OFFSET,
  INITIAL_INTERVAL,
  INTERVAL,
  MERGE_SOURCE,
  MERGE_TARGET,
  type MergeTarget,
  NEW_SLOT,
  type NewSlot,
} from '../model/range-records.js';

const RECORD_NAMES = [
  INTERVAL,
  NEW_SLOT,
  MERGE_TARGET,
  MERGE_SOURCE,
  GENERATION_OFFSET,
  EXPECTED_SOURCE,
  INITIAL_INTERVAL,
];

export class KeyOwnership {
  /** The slot's interval when its table was created. Undefined if the table has no other slots. */
  initialInterval: Interval | undefined;
  /**
   * True if `currentInterval` comes from the log, and is therefore the same on every replica. Otherwise it
   * comes from the node's topology, which on a lagging replica may already reflect a later merge.
   */
  isLogged = false;
  /** The interval after the last split or merge, if any. */
  interval: Interval | undefined;
  /** The slot that a split creates. Set until its rows have been handed over. */
  newSlot: NewSlot | undefined;
  /** The source group of an applied merge, whose rows this state has yet to take over. */
  mergeSource: number | undefined;
  /** The group that will be merged into this one. */
  expectedSource: number | undefined;
  /** The group that has taken over this slot's keys in a merge, or is about to. */
  mergeTarget: MergeTarget | undefined;
  /**
   * The offset for numbering *generations*, the ids under which the pages of large values are stored. A
   * generation is derived from the log index plus this offset, so that it cannot collide with those of a
   * merged slot.
   */
  generationOffset = 0;

  /** The interval that the slot currently owns. */
  get currentInterval(): Interval | undefined {
    return this.interval ?? this.initialInterval;
  }

  /** True for a table's only slot, also after a merge. */
  get ownsAllKeys(): boolean {
    const interval = this.currentInterval;
    return (
      interval === undefined ||
      isSameInterval(interval, ALL_HASH_SLOTS) ||
      isSameInterval(interval, ALL_NAMES)
    );
  }

  /** True while this slot is being merged into another, and the target does not own all of its keys yet. */
  get isMergingAway(): boolean {
    return this.mergeTarget?.isComplete === false;
  }

  /**
   * True while rows must be handed over or taken over after a split or merge. This takes priority over all
   * other work.
   */
  get needsHandover(): boolean {
    return this.newSlot !== undefined || this.mergeSource !== undefined;
  }

  applyChanges(changes: InternalChanges, internal: InternalRecords): void {
    if (RECORD_NAMES.some((name) => changes.has(name))) this.load(internal);
  }

  load(internal: InternalRecords): void {
    const [interval, newSlot, mergeTarget, mergeSource, offset, expectedSource, initial] = RECORD_NAMES.map(
      (name) => internal.get(name),
    );
    this.interval = interval && decodeInterval(interval);
    if (initial !== undefined) this.initialInterval = decodeInterval(initial);
    this.isLogged = (interval ?? initial) !== undefined;
    this.newSlot = newSlot && decodeNewSlot(newSlot);
    this.mergeTarget = mergeTarget && decodeMergeTarget(mergeTarget);
    this.mergeSource = mergeSource && decodeNumber(mergeSource);
    this.expectedSource = expectedSource && decodeNumber(expectedSource);
    this.generationOffset = offset === undefined ? 0 : decodeNumber(offset);
  }
}
