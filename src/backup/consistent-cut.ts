/**
 * Finds the last entry of each slot to restore, so that no unit over several slots is restored by half. Pure.
 *
 * A time, or the ends of logs that were read one after the other, cut through units over several slots (docs/units.md). What a unit did in
 * one slot (`finish`) is there only with its decision in another (`commit`), and that only with all of its `lock`s: so where one of them is
 * within the cut, slots are restored a little further, as long as it takes. What is decided by then is finished by the restored cluster
 * itself, and what isn't is given up, as after a crash.
 */
import { decodeEntry } from '../slot/model/log-entry.js';

export interface UnitStep {
  readonly groupId: number;
  readonly index: number;
  readonly kind: 'lock' | 'commit' | 'finish';
  readonly unit: string;
}

/** The steps of units that an entry of the log holds. */
export function* unitSteps(groupId: number, index: number, data: Buffer): Iterable<UnitStep> {
  for (const group of decodeEntry(data).groups) {
    if (group.kind !== 'step') continue;
    const { step } = group;
    if (step.kind === 'lock' || step.kind === 'commit' || step.kind === 'finish')
      yield { groupId, index, kind: step.kind, unit: step.unit };
  }
}

/** `cut` has the last entry of each group, `steps` all steps that may lie on the other side of it than the rest of their unit. */
export function closedCut(cut: ReadonlyMap<number, number>, steps: readonly UnitStep[]): Map<number, number> {
  const closed = new Map(cut);
  const byUnit = new Map<string, UnitStep[]>();
  for (const step of steps) {
    const known = byUnit.get(step.unit);
    if (known === undefined) byUnit.set(step.unit, [step]);
    else known.push(step);
  }
  const isIn = ({ groupId, index }: UnitStep): boolean => index <= (closed.get(groupId) ?? 0);
  for (let hasChanged = true; hasChanged; ) {
    hasChanged = false;
    for (const own of byUnit.values()) {
      const needed = new Set<UnitStep['kind']>();
      if (own.some((step) => step.kind === 'finish' && isIn(step))) needed.add('commit');
      if (own.some((step) => step.kind === 'commit' && (needed.has('commit') || isIn(step))))
        needed.add('lock');
      for (const step of own) {
        if (!needed.has(step.kind) || isIn(step)) continue;
        closed.set(step.groupId, step.index);
        hasChanged = true;
      }
    }
  }
  return closed;
}
