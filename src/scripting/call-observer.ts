/**
 * Reports to the caller of a script which commands it runs. One command runs at a time in a process, so the caller registers right before.
 * A script's result never depends on it.
 */
import type { Args, CommandRow } from '../commands/core/command-spec.js';
import type { Reply } from '../resp/reply.js';

export interface ScriptWatcher {
  /** Called when a command begins. The function that it returns is called with the reply; undefined: none is needed. */
  called(row: CommandRow, argv: Args): ((reply: Reply) => void) | undefined;
}

export const scriptCalls: { seenBy: ScriptWatcher | undefined } = { seenBy: undefined };
