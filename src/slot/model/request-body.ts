/**
 * The payload of one request to a slot: a client's commands, or one step of a unit, a split or a merge. An entry of the log holds the
 * groups of many requests. (Not a Raft group.)
 */

import { keysOfStep, type Step } from './internal-commands.js';
import type { Argv, StateMachine } from './state-machine.js';
import type { ScriptUser } from './txn.js';

export type Group = CommandGroup | StepGroup;

export interface CommandGroup {
  /** The commands of an `atomic` group take effect together, those of a `lone` group one by one. */
  readonly kind: 'lone' | 'atomic';
  readonly commands: readonly Argv[];
  /** For each command, the user whose rights limit its script; missing if none of them is limited. */
  readonly users?: readonly (ScriptUser | undefined)[];
  readonly watched?: readonly WatchedKeys[];
}

export interface StepGroup {
  readonly kind: 'step';
  readonly step: Step;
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

export function stepGroup(step: Step): StepGroup {
  return { kind: 'step', step };
}

/** The keys that the group will touch, as far as they are known before it runs. */
export function keysOf(group: Group, machine: Pick<StateMachine<unknown>, 'keys'>): readonly Buffer[] {
  if (group.kind === 'step') return keysOfStep(group.step);
  const { commands } = group;
  return commands.length === 1 ? machine.keys(commands[0]!) : commands.flatMap((argv) => machine.keys(argv));
}

/** `keysOf`, and the keys that the group's client has watched. */
export function keysNamedBy(group: Group, machine: Pick<StateMachine<unknown>, 'keys'>): readonly Buffer[] {
  const own = keysOf(group, machine);
  return group.watched === undefined ? own : [...group.watched.flatMap(({ keys }) => keys), ...own];
}

/** Whether the step, or one of the commands, names no key. Such a command may access the whole slot. */
export function namesNoKey(group: Group, machine: Pick<StateMachine<unknown>, 'keys'>): boolean {
  if (group.kind === 'step') return keysOfStep(group.step).length === 0;
  return group.commands.some((argv) => machine.keys(argv).length === 0);
}
