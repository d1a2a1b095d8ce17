/** Returns the real state machine with its replies formatted as text, for tests that compare replies. */
import type { Reply } from '../../src/resp/reply.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import type { StateMachine } from '../../src/slot/model/state-machine.js';

export function withTextReplies(format: (reply: Reply) => string): StateMachine<string> {
  return {
    read: (view, argv, ctx) => format(stateMachine.read(view, argv, ctx)),
    apply(txn, argv, ctx) {
      const { reply, failed } = stateMachine.apply(txn, argv, ctx);
      return { reply: format(reply), failed };
    },
    readInternal: (view, command) => format(stateMachine.readInternal(view, command)),
    applyInternal: (txn, command) => format(stateMachine.applyInternal(txn, command)),
    keys: (argv) => stateMachine.keys(argv),
  };
}
