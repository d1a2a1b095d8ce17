/**
 * A hook that lets the caller of a script observe the commands that the script executes. Only one command
 * runs at a time in a process, so the caller sets the observer immediately before starting the script, which
 * keeps it even if it is suspended. The observer never affects the script's result.
 */
import type { Args, CommandSpec } from '../commands/core/command-spec.js';
import type { Reply } from '../resp/reply.js';

export interface ScriptCallObserver {
  /**
   * Called before each command. May return a callback, which receives the command's reply. That returns another one,
   * which is called unless the run is discarded and repeated. `databaseId` is undefined in a mixed cluster.
   */
  onCall(
    spec: CommandSpec,
    argv: Args,
    databaseId: number | undefined,
  ): ((reply: Reply) => () => void) | undefined;
}

export const scriptCalls: { observer: ScriptCallObserver | undefined } = { observer: undefined };
