/**
 * Checks that a slot owns every key of a request. The sender's topology may be arbitrarily stale or premature, so nothing that the sender
 * believes can waive this check. Log entries are checked once more when they are applied (slot/apply/entry-execution.ts).
 */

import { bindsUnit, isOfWholeSlot, keysOfStep, type Step } from '../model/internal-commands.js';
import { keyInState, parseRecordKey } from '../model/key-encoding.js';
import { hasKey, isSame } from '../model/position.js';
import type { Argv, StateMachine } from '../model/state-machine.js';
import type { OwnKeys } from '../state/key-ownership.js';
import { isPageRow } from '../state/write-set.js';
import type { SlotRequest } from './request.js';

type Routed = Pick<SlotRequest<unknown>, 'group' | 'meant'> &
  Partial<Pick<SlotRequest<unknown>, 'kind' | 'waits'>>;

export function ownsRequest(
  own: OwnKeys,
  machine: Pick<StateMachine<unknown>, 'keys' | 'waiting'>,
  request: Routed,
): boolean {
  const { group, meant } = request;
  const { all } = own;
  const isEmptied = own.mergeTarget?.hasAll === true;
  // The only slot of a table owns every key.
  if (all === undefined && meant === undefined && !isEmptied) return true;
  const isOwn = (key: Buffer): boolean => !isEmptied && (all === undefined || hasKey(all, key));
  // A request without keys concerns the whole range, so both sides must agree on what that is.
  const isWhole = !isEmptied && isExpectedRange(own, meant);
  if (group.kind === 'step') {
    const { step } = group;
    // A slot that was merged into another is about to be removed, and a transaction's lock or commit would be lost with it.
    if (isEmptied && bindsUnit(step)) return false;
    return isOfWholeSlot(step) ? isWhole : keysReadBy(step).every(isOwn);
  }
  return group.commands.every((argv) => {
    const keys = keysUsedBy(argv, request, machine);
    return keys.length > 0 ? keys.every(isOwn) : isWhole;
  });
}

/** Whether the slot's range is the one that the sender expects. A sender that names none expects a slot that was never split or merged. */
export function isExpectedRange(own: OwnKeys, expected: Routed['meant']): boolean {
  return expected === undefined ? own.interval === undefined : isSame(expected, own.all);
}

function keysReadBy(step: Step): readonly Buffer[] {
  if (step.kind !== 'readRows') return keysOfStep(step);
  // Pages are read only for keys whose records were read before.
  return step.rows.filter((row) => !isPageRow(row)).map((row) => parseRecordKey(keyInState(0, row)).key);
}

/** A blocked client that only waits reads just the keys that it waits for. The destination of its BLMOVE may belong to another slot. */
function keysUsedBy(
  argv: Argv,
  { kind, waits }: Routed,
  machine: Pick<StateMachine<unknown>, 'keys' | 'waiting'>,
): readonly Buffer[] {
  const onlyWaits = waits !== undefined && kind === 'read';
  return onlyWaits && machine.waiting !== undefined ? machine.waiting.wanted(argv).keys : machine.keys(argv);
}
