/**
 * CLIENT REPLY: whether a connection's requests are answered. The mode at a request's arrival applies, except that CLIENT REPLY itself is
 * answered in the new mode. Confirmations of SUBSCRIBE and similar commands are pushes, and are always sent.
 */
import type { CommandRow } from '../../commands/core/command-spec.js';
import { type Answer, SILENCE } from '../../resp/handler.js';

export class ReplyMode {
  mode: 'on' | 'off' | 'skip' = 'on';

  turn(mode: 'on' | 'off' | 'skip'): void {
    // SKIP has no effect while replies are off.
    if (mode !== 'skip' || this.mode === 'on') this.mode = mode;
  }

  /** Wraps `answer` to suppress the reply. Only for a request that sets the mode, or arrives while it isn't `on`. */
  through(row: CommandRow | undefined, answer: Answer): Answer {
    if (row?.setsReplies) return (ending) => answer(this.mode === 'on' ? ending : SILENCE);
    if (this.mode === 'skip') this.mode = 'on';
    return (ending) => answer(ending.kind === 'push' || ending.kind === 'close' ? ending : SILENCE);
  }
}
