/**
 * Where to split a slot that keeps its leader busy, by the uses of keys that its leader has sampled; or why to leave it whole. Pure.
 *
 * A command, transaction or script over two slots costs several rounds instead of one entry: a split point (cut) that many of them would cross adds
 * more work than it saves.
 */

import type { PossibleCut } from '../../cluster/activity.js';
import type { Position } from '../../cluster/topology.js';
import { type Interval, isBefore } from '../../slot/model/position.js';
import { packed } from '../../util/bytes.js';

/** Fewer sampled uses prove nothing. */
const USES_MIN = 50;
/** Largest share of uses that may need both halves. */
const ACROSS_MAX = 0.05;
/** Smallest share of uses that each half must have. */
const SIDE_MIN = 0.2;

/** Why a slot stays whole. `together`: its keys are used together. `one-place`: most load is for one key, one hash tag, or the newest names. */
export type WhyWhole = 'together' | 'one-place';

/** Each reason as a text for operators, with a remedy. */
export const WHOLE_TEXTS: Readonly<Record<WhyWhole, string>> = {
  together:
    'full; its keys are used together: hash tags, a table by range or a database of its own would part them',
  'one-place':
    'full; most of its load is for one key, one hash tag or the newest names: other names would share it out',
};

export type BestCut = { readonly at: Position } | { readonly why: WhyWhole } | undefined;

/** The most even split point that qualifies, or why none does. Undefined if there are too few samples. */
export function bestCut(cuts: readonly PossibleCut[], { from, to }: Interval): BestCut {
  const known = cuts
    .map(({ at, atKey, ...uses }) => ({ ...uses, at: atKey.length > 0 ? packed(Buffer.from(atKey)) : at }))
    .filter(({ at, left, right, across }) => {
      return (
        typeof at === typeof from &&
        isBefore(from, at) &&
        isBefore(at, to) &&
        left + right + across >= USES_MIN
      );
    });
  if (known.length === 0) return undefined;
  const shares = known.map(({ at, left, right, across }) => {
    const all = left + right + across;
    return { at, side: Math.min(left, right) / all, across: across / all };
  });
  const good = shares.filter(({ side, across }) => across <= ACROSS_MAX && side >= SIDE_MIN);
  if (good.length > 0) return { at: good.reduce((one, other) => (other.side > one.side ? other : one)).at };
  return { why: shares.some(({ across }) => across > ACROSS_MAX) ? 'together' : 'one-place' };
}
