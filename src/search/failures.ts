/** The errors of search commands that need special handling when they reach the client. */
import { CommandError } from '../commands/core/command-spec.js';
import { error, type Reply } from '../resp/reply.js';
import { OutOfMemory } from '../runtime/memory/account.js';

export class UnknownIndex extends CommandError {}

/** The failure of a request to a slot. */
export class SlotError extends CommandError {
  constructor(readonly reply: Reply & { readonly kind: 'error' }) {
    super(reply.text, reply.why);
  }
}

/** A search command consists of several requests. Once one has had an effect, a failure must not say "not executed". */
export function failureReply(thrown: unknown, hasEffect: boolean): Reply {
  if (!(thrown instanceof CommandError || thrown instanceof OutOfMemory)) throw thrown;
  if (thrown instanceof SlotError && (thrown.reason === 'uncertain' || !hasEffect)) return thrown.reply;
  // If another client has dropped the index meanwhile, nothing is left to repeat.
  if (!hasEffect || thrown instanceof UnknownIndex) return error(thrown.message);
  return error(
    `UNCERTAIN the command was executed only in part; the rest failed with: ${thrown.message}`,
    'uncertain',
  );
}
