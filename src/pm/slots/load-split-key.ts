/**
 * Load-based splitting: chooses the split key for a hot slot from the key accesses that its leader has
 * sampled, or explains why the slot should not be split.
 *
 * A command, transaction or script that spans two slots takes several rounds of messages instead of one log
 * entry. A split key that many requests would cross therefore adds more work than it saves.
 */

import type { PossibleCut } from '../../cluster/activity.js';
import type { Position } from '../../cluster/topology.js';
import { type Interval, isBefore } from '../../slot/model/position.js';
import { toLatin1 } from '../../util/bytes.js';

/** Fewer samples than this are inconclusive. */
const SAMPLES_MIN = 50;
/** The largest fraction of sampled requests that may need both halves. */
export const CROSSING_FRACTION_MAX = 0.05;
/** The smallest fraction of sampled requests that each half must receive. */
const SIDE_FRACTION_MIN = 0.2;

/**
 * The reason why a hot slot is not split. `keysUsedTogether` means that its keys are accessed together.
 * `hotSpot` means that most of the load goes to one key, one hash tag, or the newest keys of a range.
 */
export type SplitBlockedReason = 'keysUsedTogether' | 'hotSpot';

/** An explanation and a remedy for each reason. `talus status` prints them after "slot N is". */
export const SPLIT_BLOCKED_MESSAGES: Readonly<Record<SplitBlockedReason, string>> = {
  keysUsedTogether:
    'overloaded, but will not be split because many requests would then span both halves; group related keys with hash tags, a range-partitioned table or a separate database',
  hotSpot:
    'overloaded, but will not be split because it has a hot spot (a single key, a single hash tag or sequential keys); choose key names that spread the load',
};

export type LoadSplitDecision =
  { readonly at: Position } | { readonly reason: SplitBlockedReason } | undefined;

/**
 * Returns the acceptable split key that divides the load most evenly, or the reason why none is acceptable.
 * Returns undefined if there are too few samples.
 *
 * A candidate is a hash slot (`at`), or a key (`atKey`) if the table is partitioned by key range. It counts
 * the sampled requests that used only keys before it (`left`), only keys from it onward (`right`), and keys
 * on both sides (`across`). Candidates that are not strictly inside the slot's current range, `from` to `to`,
 * are ignored.
 */
export function chooseLoadSplitKey(
  candidates: readonly PossibleCut[],
  { from, to }: Interval,
): LoadSplitDecision {
  const valid = candidates
    .map(({ at, atKey, ...counts }) => ({
      ...counts,
      at: atKey.length > 0 ? toLatin1(Buffer.from(atKey)) : at,
    }))
    .filter(({ at, left, right, across }) => {
      return (
        typeof at === typeof from &&
        isBefore(from, at) &&
        isBefore(at, to) &&
        left + right + across >= SAMPLES_MIN
      );
    });
  if (valid.length === 0) return undefined;
  const fractions = valid.map(({ at, left, right, across }) => {
    const total = left + right + across;
    return { at, side: Math.min(left, right) / total, across: across / total };
  });
  const acceptable = fractions.filter(
    ({ side, across }) => across <= CROSSING_FRACTION_MAX && side >= SIDE_FRACTION_MIN,
  );
  if (acceptable.length > 0)
    return { at: acceptable.reduce((best, other) => (other.side > best.side ? other : best)).at };
  return {
    reason: fractions.some(({ across }) => across > CROSSING_FRACTION_MAX) ? 'keysUsedTogether' : 'hotSpot',
  };
}
