/**
 * Where to split a slot that keeps its leader busy, by the uses of keys that its leader has sampled; or why to leave it whole. Pure.
 *
 * A command, transaction or script over two slots costs several rounds instead of one entry: a split point (cut) that many of them would cross adds
 * more work than it saves.
 */

import type { PossibleCut } from '../../cluster/activity.js';
import type { Position } from '../../cluster/topology.js';
import { type Interval, isBefore } from '../../slot/model/position.js';
import { toLatin1 } from '../../util/bytes.js';

/** Fewer sampled uses prove nothing. */
const SAMPLES_MIN = 50;
/** Largest share of uses that may need both halves. */
const CROSSING_FRACTION_MAX = 0.05;
/** Smallest share of uses that each half must have. */
const SIDE_FRACTION_MIN = 0.2;

/** Why a slot stays whole. `together`: its keys are used together. `one-place`: most load is for one key, one hash tag, or the newest names. */
export type SplitBlockedReason = 'together' | 'one-place';

/** Each reason as a text for operators, with a remedy. */
export const SPLIT_BLOCKED_MESSAGES: Readonly<Record<SplitBlockedReason, string>> = {
  together:
    'overloaded, but will not be split because many requests use keys from both halves; group related keys with hash tags, a range-partitioned table or a separate database',
  'one-place':
    'overloaded, but will not be split because most of its load goes to one key, one hash tag or the newest keys in its range; choose key names that spread the load',
};

export type LoadSplitDecision =
  | { readonly at: Position }
  | { readonly reason: SplitBlockedReason }
  | undefined;

/** The most even split point that qualifies, or why none does. Undefined if there are too few samples. */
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
    reason: fractions.some(({ across }) => across > CROSSING_FRACTION_MAX) ? 'together' : 'one-place',
  };
}
