/**
 * The payload of one request to a slot: a client's commands, or one step of a unit, a split or a merge. An entry of the log holds the
 * groups of many requests. (Not a Raft group.)
 */

import { type InternalCommand, keysOfInternalCommand } from './internal-commands.js';
import type { Argv, StateMachine } from './state-machine.js';
import type { ScriptUser } from './txn.js';

export type RequestBody = CommandBatch | InternalBatch;

export interface CommandBatch {
  /** The commands of an `atomic` group take effect together, those of a `lone` group one by one. */
  readonly kind: 'lone' | 'atomic';
  readonly commands: readonly Argv[];
  /** For each command, the user whose rights limit its script; missing if none of them is limited. */
  readonly users?: readonly (ScriptUser | undefined)[];
  readonly watched?: readonly WatchedKeys[];
}

export interface InternalBatch {
  readonly kind: 'step';
  readonly command: InternalCommand;
  readonly watched?: readonly WatchedKeys[];
}

/**
 * Keys of one slot that a client has watched together. Its transaction runs only if they are untouched since. That is decided before
 * anything is logged (slot/requests/watch-check.ts), so they are never in the log.
 */
export interface WatchedKeys {
  /** The slot's answer to WATCH: it identifies the state at that moment (state/watches.ts). */
  readonly token: string;
  readonly keys: readonly Buffer[];
}

export function internalBatch(command: InternalCommand): InternalBatch {
  return { kind: 'step', command };
}

/** The keys that the group will touch, as far as they are known before it runs. */
export function keysOfBody(
  body: RequestBody,
  stateMachine: Pick<StateMachine<unknown>, 'keys'>,
): readonly Buffer[] {
  if (body.kind === 'step') return keysOfInternalCommand(body.command);
  const { commands } = body;
  return commands.length === 1
    ? stateMachine.keys(commands[0]!)
    : commands.flatMap((argv) => stateMachine.keys(argv));
}

/** `keysOfBody`, and the keys that the group's client has watched. */
export function keysIncludingWatched(
  body: RequestBody,
  stateMachine: Pick<StateMachine<unknown>, 'keys'>,
): readonly Buffer[] {
  const commandKeys = keysOfBody(body, stateMachine);
  return body.watched === undefined
    ? commandKeys
    : [...body.watched.flatMap(({ keys }) => keys), ...commandKeys];
}

/** Whether the step, or one of the commands, names no key. Such a command may access the whole slot. */
export function hasKeylessCommand(
  body: RequestBody,
  stateMachine: Pick<StateMachine<unknown>, 'keys'>,
): boolean {
  if (body.kind === 'step') return keysOfInternalCommand(body.command).length === 0;
  return body.commands.some((argv) => stateMachine.keys(argv).length === 0);
}
