/**
 * The payload of one request to a slot: either a batch of client commands, or one internal command (part of a
 * cross-slot transaction, a split or a merge). One Raft log entry holds the bodies of many requests.
 */

import type { Flagged } from './call-flags.js';
import { type InternalCommand, keysOfInternalCommand } from './internal-commands.js';
import type { Argv, StateMachine } from './state-machine.js';
import type { ScriptUser, UndeclaredKeys } from './txn.js';

export type RequestBody = CommandBatch | InternalBatch;

export interface CommandBatch extends Flagged {
  /**
   * The commands of an `atomic` batch take effect together. Those of a `pipelined` batch are
   * independent and take effect one by one.
   */
  readonly kind: 'pipelined' | 'atomic';
  readonly commands: readonly Argv[];
  /**
   * For each command, the user whose ACL permissions restrict its script. Absent if no command is restricted.
   */
  readonly users?: readonly (ScriptUser | undefined)[];
  readonly watched?: readonly WatchedKeys[];
}

/** A request that holds one internal command. Its kind, `'step'`, means "internal command". */
export interface InternalBatch {
  readonly kind: 'step';
  readonly command: InternalCommand;
  /** Cached by `bodyToCommands`, which runs several times for each entry. */
  encoded?: readonly Argv[];
  readonly watched?: readonly WatchedKeys[];
}

/**
 * Keys of one slot that a client passed to one WATCH. The client's transaction runs only if they have not
 * changed since. The leader checks this before proposing (`slot/requests/watch-check.ts`), so watched keys
 * never appear in the log.
 */
export interface WatchedKeys {
  /** The slot's reply to WATCH, which identifies the state at that moment (`slot/state/watches.ts`). */
  readonly token: string;
  readonly keys: readonly Buffer[];
}

export function internalBatch(command: InternalCommand): InternalBatch {
  return { kind: 'step', command };
}

/** Returns the keys that the request will access, as far as they are known before it runs. */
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

/** Returns the keys from `keysOfBody` plus the keys that the client is watching. */
export function keysIncludingWatched(
  body: RequestBody,
  stateMachine: Pick<StateMachine<unknown>, 'keys'>,
): readonly Buffer[] {
  const commandKeys = keysOfBody(body, stateMachine);
  return body.watched === undefined
    ? commandKeys
    : [...body.watched.flatMap(({ keys }) => keys), ...commandKeys];
}

/** Returns true if any command in the body has no keys. Such a command may access the whole slot. */
export function hasKeylessCommand(
  body: RequestBody,
  stateMachine: Pick<StateMachine<unknown>, 'keys'>,
): boolean {
  if (body.kind === 'step') return keysOfInternalCommand(body.command).length === 0;
  return body.commands.some((argv) => stateMachine.keys(argv).length === 0);
}

/** Returns true if any command in the body may access undeclared keys in the given way. */
export function hasUndeclaredKeys(
  body: RequestBody,
  stateMachine: Pick<StateMachine<unknown>, 'undeclaredKeys'>,
  kind: UndeclaredKeys,
): boolean {
  return body.kind !== 'step' && body.commands.some((argv) => stateMachine.undeclaredKeys?.(argv) === kind);
}
