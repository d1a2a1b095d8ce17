/**
 * CLIENT REPLY: whether a connection's requests are answered. The mode at a request's arrival applies, except that CLIENT REPLY itself is
 * answered in the new mode. Confirmations of SUBSCRIBE and similar commands are pushes, and are always sent.
 */
import type { CommandSpec } from '../../commands/core/command-spec.js';
import { NO_REPLY, type ReplyCallback } from '../../resp/handler.js';

export class ReplyMode {
  mode: 'on' | 'off' | 'skip' = 'on';

  setMode(mode: 'on' | 'off' | 'skip'): void {
    // SKIP has no effect while replies are off.
    if (mode !== 'skip' || this.mode === 'on') this.mode = mode;
  }

  /** Wraps `answer` to suppress the reply. Only for a request that sets the mode, or arrives while it isn't `on`. */
  wrap(spec: CommandSpec | undefined, respond: ReplyCallback): ReplyCallback {
    if (spec?.setsReplyMode) return (completion) => respond(this.mode === 'on' ? completion : NO_REPLY);
    if (this.mode === 'skip') this.mode = 'on';
    return (completion) =>
      respond(completion.kind === 'push' || completion.kind === 'close' ? completion : NO_REPLY);
  }
}
