/**
 * CLIENT REPLY: controls whether a connection's requests get replies. A request uses the mode in effect when
 * it arrives, except that CLIENT REPLY itself uses the new mode. Confirmations of SUBSCRIBE and related
 * commands are push messages, and are always sent.
 */
import type { CommandSpec } from '../../commands/core/command-spec.js';
import { NO_REPLY, type ReplyCallback } from '../../resp/handler.js';

export class ReplyMode {
  mode: 'on' | 'off' | 'skip' = 'on';

  setMode(mode: 'on' | 'off' | 'skip'): void {
    // SKIP has no effect while replies are off.
    if (mode !== 'skip' || this.mode === 'on') this.mode = mode;
  }

  /**
   * Wraps `respond` to suppress the reply. Use it only for a request that sets the mode or arrives while the
   * mode is not `on`.
   */
  wrap(spec: CommandSpec | undefined, respond: ReplyCallback): ReplyCallback {
    if (spec?.setsReplyMode) return (completion) => respond(this.mode === 'on' ? completion : NO_REPLY);
    if (this.mode === 'skip') this.mode = 'on';
    return (completion) =>
      respond(completion.kind === 'push' || completion.kind === 'close' ? completion : NO_REPLY);
  }
}
