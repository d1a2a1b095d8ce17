/** Something that answers commands: a server behind a connection, or a node that is its own client. */

import type { Reply } from '../../resp/reply.js';
import { type Env, pause } from '../../runtime/env.js';
import type { Argv } from './command-encoding.js';

export interface Asker {
  /** Resolves with the replies in the order of the commands, errors among them. Rejects when the connection is lost. */
  askAll(commands: readonly Argv[]): Promise<readonly Reply[]>;
  /** Number of connections so far: a WATCH holds only for the connection that it was sent on. */
  readonly connections: number;
}

/** Temporary errors: the command may work later. */
const PASSING = /^(?:UNCERTAIN|TRYAGAIN|CLUSTERDOWN|LOADING|MISCONF|BUSY|EXECABORT) |is not there yet/;
const PAUSE_MS = 250;
const ATTEMPTS = 240;

export function isPassing(errorText: string): boolean {
  return PASSING.test(errorText);
}

/** Runs commands that may be repeated: all of them again after a temporary error, for a minute at least. */
export async function ask(
  asker: Asker,
  env: Pick<Env, 'after'>,
  commands: readonly Argv[],
): Promise<readonly Reply[]> {
  for (let left = ATTEMPTS; ; left--) {
    try {
      const replies = await asker.askAll(commands);
      const errors = replies.flatMap((reply) => (reply.kind === 'error' ? [reply.text] : []));
      if (errors.length === 0) return replies;
      if (!errors.some(isPassing)) return refused(errors[0]!);
      if (left === 0) return refused(errors[0]!);
    } catch (error) {
      if (error instanceof Refused || left === 0) throw error;
    }
    await pause(env, PAUSE_MS);
  }
}

/** An error of the server that will not pass. */
export class Refused extends Error {
  override readonly name = 'Refused';
}

function refused(text: string): never {
  throw new Refused(text);
}
