/**
 * Checks linearizability key by key. A history is linearizable if and only if the history of each key is
 * (locality, Herlihy and Wing 1990).
 *
 * Short histories are checked first, and every key gets a small step budget before any key gets the full one.
 * A violation is therefore found before time is spent on a hard key. The check stops at the first violation.
 * Keys that exhaust the budget are reported as undecided.
 */
import { checkLinearizable, STEPS_MAX, type TimedAction, type Verdict } from './linearizable.js';
import type { Model } from './models.js';

export type KeysVerdict =
  | { readonly kind: 'legal'; readonly keys: number; readonly undecided: readonly string[] }
  | {
      readonly kind: 'illegal';
      readonly key: string;
      readonly verdict: Verdict & { readonly kind: 'illegal' };
    };

/** A run is invalid if a larger fraction of its keys is undecided. */
export const UNDECIDED_SHARE_MAX = 0.01;

const FIRST_STEPS_MAX = 100_000;

export function checkKeys<Action>(
  model: Model<Action>,
  histories: ReadonlyMap<string, readonly TimedAction<Action>[]>,
  stepsMax = STEPS_MAX,
): KeysVerdict {
  let open = [...histories].sort((a, b) => a[1].length - b[1].length || (a[0] < b[0] ? -1 : 1));
  for (const budget of [Math.min(FIRST_STEPS_MAX, stepsMax), stepsMax]) {
    const undecided: typeof open = [];
    for (const [key, history] of open) {
      const verdict = checkLinearizable(model, history, budget);
      if (verdict.kind === 'illegal') return { kind: 'illegal', key, verdict };
      if (verdict.kind === 'unknown') undecided.push([key, history]);
    }
    open = undecided;
  }
  return { kind: 'legal', keys: histories.size, undecided: open.map(([key]) => key) };
}
