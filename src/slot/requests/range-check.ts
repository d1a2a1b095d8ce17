/**
 * Checks that a slot owns every key of a request, like the region range check in TiKV. The sender's topology
 * may be arbitrarily stale, or ahead of this replica, so nothing that the sender claims can skip this check.
 * Log entries are checked again when they are applied (`slot/apply/entry-execution.ts`).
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

/**
 * Returns true if the slot (a shard) may execute the request. The slot's key range is its *interval*. A
 * command with keys needs all of them to be in that interval, and a command without keys needs the interval
 * to equal the sender's `expectedRange`. A slot that has been merged into another owns no keys. A body of
 * kind `'step'` holds an internal command instead of client commands.
 */
export function ownsRequest(
  ownership: KeyOwnership,
  stateMachine: Pick<StateMachine<unknown>, 'keys' | 'blocking' | 'undeclaredKeys'>,
  request: RoutedRequest,
): boolean {
  const { body, expectedRange } = request;
  const { currentInterval: interval } = ownership;
  const isMergedAway = ownership.mergeTarget?.isComplete === true;
  // The only slot of a table owns every key.
  if (interval === undefined && expectedRange === undefined && !isMergedAway) return true;
  const ownsKey = (key: Buffer): boolean =>
    !isMergedAway && (interval === undefined || containsKey(interval, key));
  // A request without keys applies to the slot's entire range, so the sender and the slot must agree on that
  // range.
  const matchesRange = !isMergedAway && isExpectedRange(ownership, expectedRange);
  if (body.kind === 'step') {
    const { command } = body;
    // A slot that was merged into another is about to be removed, and a transaction's lock or commit would be
    // lost with it.
    if (isMergedAway && leavesTxnState(command)) return false;
    return coversWholeSlot(command) ? matchesRange : keysReadBy(command).every(ownsKey);
  }
  // An undeclared key may have moved, and a transaction can be rerouted only before it starts.
  const mayUseAnyKey = (argv: Argv): boolean => stateMachine.undeclaredKeys?.(argv) !== undefined;
  if (body.kind === 'atomic' && !matchesRange && body.commands.some(mayUseAnyKey)) return false;
  return body.commands.every((argv) => {
    const keys = keysUsedBy(argv, request, stateMachine);
    return keys.length > 0 ? keys.every(ownsKey) : matchesRange;
  });
}

/**
 * Returns true if the slot's range is the one that the sender expects. An undefined range means that the
 * sender expects a slot that was never split or merged.
 */
export function isExpectedRange(ownership: KeyOwnership, expected: RoutedRequest['expectedRange']): boolean {
  return expected === undefined
    ? ownership.interval === undefined
    : isSameInterval(expected, ownership.currentInterval);
}

function keysReadBy(command: InternalCommand): readonly Buffer[] {
  if (command.kind !== 'readRows') return keysOfInternalCommand(command);
  // Page rows need no check, because they are read only for keys whose records were read earlier.
  return command.rows.filter((row) => !isPageRow(row)).map((row) => parseRecordKey(keyInState(0, row)).key);
}

/**
 * Returns the keys to check. A blocking command that is only waiting reads just the keys that it waits for;
 * the destination of a BLMOVE may belong to another slot.
 */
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
