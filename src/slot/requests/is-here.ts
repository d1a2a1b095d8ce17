/** Whether a slot owns the keys of a request. Its keys change only when it is split or merged. */
import type { Group } from '../model/group.js';
import type { StateMachine } from '../model/machine.js';
import { hasKey, type Interval, isSame } from '../model/position.js';
import { bindsUnit, isOfWholeSlot, keysOfStep } from '../model/steps.js';
import type { OwnKeys } from '../state/own-keys.js';

interface Asked {
  readonly group: Group;
  /** The slot's interval according to the sender. A command that names no key is meant for all of it. */
  readonly meant?: Interval | undefined;
}

export function isHere(
  { all, mergeTarget, interval }: OwnKeys,
  machine: Pick<StateMachine<unknown>, 'keys'>,
  { group, meant }: Asked,
): boolean {
  const isEmptied = mergeTarget?.hasAll === true;
  if (interval === undefined && meant === undefined && !isEmptied) return true;
  const isOwn = (key: Buffer): boolean => !isEmptied && (all === undefined || hasKey(all, key));
  const isWhole = !isEmptied && isSame(meant, all);
  if (group.kind === 'step') {
    const { step } = group;
    // A slot that has left all its keys to another is about to go, and a unit's lock or commit would be lost with it.
    if (isEmptied && bindsUnit(step)) return false;
    return isOfWholeSlot(step) ? isWhole : keysOfStep(step).every(isOwn);
  }
  return group.commands.every((argv) => {
    const keys = machine.keys(argv);
    return keys.length > 0 ? keys.every(isOwn) : isWhole;
  });
}
