/**
 * `CommandRunner`, the interface through which import and export execute Redis commands, and a retry helper
 * for it. A runner is either a connection to a server or a node that executes the commands locally.
 */

import type { Reply } from '../../resp/reply.js';
import { type Env, pause } from '../../runtime/env.js';
import type { Argv } from './command-encoding.js';

export interface CommandRunner {
  /**
   * Sends the commands as a pipeline. Resolves with their replies in order, including error replies. Rejects
   * if the connection is lost.
   */
  sendAll(commands: readonly Argv[]): Promise<readonly Reply[]>;
  /** The number of connections opened so far. Callers use it to detect a reconnect, which cancels WATCH. */
  readonly connections: number;
}

/** Matches errors after which the command may succeed if it is retried. */
const TRANSIENT_ERROR =
  /^(?:UNCERTAIN|TRYAGAIN|CLUSTERDOWN|LOADING|MISCONF|BUSY|EXECABORT) |is not there yet/;
const RETRY_DELAY_MS = 250;
const ATTEMPTS = 240;

export function isTransientError(errorText: string): boolean {
  return TRANSIENT_ERROR.test(errorText);
}

/**
 * Runs idempotent commands. After a transient error, retries all of them, for at least a minute. Throws
 * `CommandRejected` on a permanent error.
 */
export async function sendWithRetries(
  runner: CommandRunner,
  env: Pick<Env, 'after'>,
  commands: readonly Argv[],
): Promise<readonly Reply[]> {
  const replies = await retryTransientErrors(runner, env, commands);
  for (const reply of replies) if (reply.kind === 'error') throwRejected(reply.text);
  return replies;
}

/** Like `sendWithRetries`, but returns permanent errors as replies. */
export async function retryTransientErrors(
  runner: CommandRunner,
  env: Pick<Env, 'after'>,
  commands: readonly Argv[],
): Promise<readonly Reply[]> {
  for (let retriesLeft = ATTEMPTS; ; retriesLeft--) {
    try {
      const replies = await runner.sendAll(commands);
      const errors = replies.flatMap((reply) => (reply.kind === 'error' ? [reply.text] : []));
      if (!errors.some(isTransientError)) return replies;
      if (retriesLeft === 0) return throwRejected(errors[0]!);
    } catch (error) {
      if (error instanceof CommandRejected || retriesLeft === 0) throw error;
    }
    await pause(env, RETRY_DELAY_MS);
  }
}

/** A permanent error reply from the server. */
export class CommandRejected extends Error {
  override readonly name = 'CommandRejected';
}

function throwRejected(text: string): never {
  throw new CommandRejected(text);
}
