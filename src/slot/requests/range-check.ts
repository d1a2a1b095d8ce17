/**
 * Checks that a slot owns every key of a request. The sender's topology may be arbitrarily stale or premature, so nothing that the sender
 * believes can waive this check. Log entries are checked once more when they are applied (slot/apply/entry-execution.ts).
 */

import {
  coversWholeSlot,
  type InternalCommand,
  keysOfInternalCommand,
  leavesTxnState,
} from '../model/internal-commands.js';
import { keyInState, parseRecordKey } from '../model/key-encoding.js';
import { containsKey, isSameInterval } from '../model/position.js';
import type { Argv, StateMachine } from '../model/state-machine.js';
import type { KeyOwnership } from '../state/key-ownership.js';
import { isPageRow } from '../state/write-set.js';
import type { SlotRequest } from './request.js';

type RoutedRequest = Pick<SlotRequest<unknown>, 'body' | 'expectedRange'> &
  Partial<Pick<SlotRequest<unknown>, 'kind' | 'blockingPart'>>;

export function ownsRequest(
  ownership: KeyOwnership,
  stateMachine: Pick<StateMachine<unknown>, 'keys' | 'blocking'>,
  request: RoutedRequest,
): boolean {
  const { body, expectedRange } = request;
  const { currentInterval: interval } = ownership;
  const isMergedAway = ownership.mergeTarget?.isComplete === true;
  // The only slot of a table owns every key.
  if (interval === undefined && expectedRange === undefined && !isMergedAway) return true;
  const ownsKey = (key: Buffer): boolean =>
    !isMergedAway && (interval === undefined || containsKey(interval, key));
  // A request without keys concerns the whole range, so both sides must agree on what that is.
  const matchesRange = !isMergedAway && isExpectedRange(ownership, expectedRange);
  if (body.kind === 'step') {
    const { command } = body;
    // A slot that was merged into another is about to be removed, and a transaction's lock or commit would be lost with it.
    if (isMergedAway && leavesTxnState(command)) return false;
    return coversWholeSlot(command) ? matchesRange : keysReadBy(command).every(ownsKey);
  }
  return body.commands.every((argv) => {
    const keys = keysUsedBy(argv, request, stateMachine);
    return keys.length > 0 ? keys.every(ownsKey) : matchesRange;
  });
}

/** Whether the slot's range is the one that the sender expects. A sender that names none expects a slot that was never split or merged. */
export function isExpectedRange(ownership: KeyOwnership, expected: RoutedRequest['expectedRange']): boolean {
  return expected === undefined
    ? ownership.interval === undefined
    : isSameInterval(expected, ownership.currentInterval);
}

function keysReadBy(command: InternalCommand): readonly Buffer[] {
  if (command.kind !== 'readRows') return keysOfInternalCommand(command);
  // Pages are read only for keys whose records were read before.
  return command.rows.filter((row) => !isPageRow(row)).map((row) => parseRecordKey(keyInState(0, row)).key);
}

/** A blocked client that only waits reads just the keys that it waits for. The destination of its BLMOVE may belong to another slot. */
function keysUsedBy(
  argv: Argv,
  { kind, blockingPart }: RoutedRequest,
  stateMachine: Pick<StateMachine<unknown>, 'keys' | 'blocking'>,
): readonly Buffer[] {
  const isOnlyWaiting = blockingPart !== undefined && kind === 'read';
  return isOnlyWaiting && stateMachine.blocking !== undefined
    ? stateMachine.blocking.targetOf(argv).keys
    : stateMachine.keys(argv);
}
