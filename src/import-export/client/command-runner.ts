/** Something that answers commands: a server behind a connection, or a node that is its own client. */

import type { Reply } from '../../resp/reply.js';
import { type Env, pause } from '../../runtime/env.js';
import type { Argv } from './command-encoding.js';

export interface CommandRunner {
  /** Resolves with the replies in the order of the commands, errors among them. Rejects when the connection is lost. */
  sendAll(commands: readonly Argv[]): Promise<readonly Reply[]>;
  /** Number of connections so far: a WATCH holds only for the connection that it was sent on. */
  readonly connections: number;
}

/** Temporary errors: the command may work later. */
const TRANSIENT_ERROR =
  /^(?:UNCERTAIN|TRYAGAIN|CLUSTERDOWN|LOADING|MISCONF|BUSY|EXECABORT) |is not there yet/;
const RETRY_DELAY_MS = 250;
const ATTEMPTS = 240;

export function isTransientError(errorText: string): boolean {
  return TRANSIENT_ERROR.test(errorText);
}

/** Runs commands that may be repeated: all of them again after a temporary error, for a minute at least. */
export async function sendWithRetries(
  runner: CommandRunner,
  env: Pick<Env, 'after'>,
  commands: readonly Argv[],
): Promise<readonly Reply[]> {
  for (let retriesLeft = ATTEMPTS; ; retriesLeft--) {
    try {
      const replies = await runner.sendAll(commands);
      const errors = replies.flatMap((reply) => (reply.kind === 'error' ? [reply.text] : []));
      if (errors.length === 0) return replies;
      if (!errors.some(isTransientError)) return throwRejected(errors[0]!);
      if (retriesLeft === 0) return throwRejected(errors[0]!);
    } catch (error) {
      if (error instanceof CommandRejected || retriesLeft === 0) throw error;
    }
    await pause(env, RETRY_DELAY_MS);
  }
}

/** An error of the server that will not pass. */
export class CommandRejected extends Error {
  override readonly name = 'CommandRejected';
}

function throwRejected(text: string): never {
  throw new CommandRejected(text);
}
