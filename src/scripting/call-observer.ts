/**
 * Reports to the caller of a script which commands it runs. One command runs at a time in a process, so the caller registers right before.
 * A script's result never depends on it.
 */
import type { Args, CommandSpec } from '../commands/core/command-spec.js';
import type { Reply } from '../resp/reply.js';

export interface ScriptCallObserver {
  /** Called when a command begins. The function that it returns is called with the reply; undefined: none is needed. */
  onCall(spec: CommandSpec, argv: Args): ((reply: Reply) => void) | undefined;
}

export const scriptCalls: { observer: ScriptCallObserver | undefined } = { observer: undefined };
