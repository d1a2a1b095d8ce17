/** The commands with their replies as text: the state machine of slots whose replies a test reads. */
import type { Reply } from '../../src/resp/reply.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import type { StateMachine } from '../../src/slot/model/state-machine.js';

export function shownBy(show: (reply: Reply) => string): StateMachine<string> {
  return {
    read: (view, argv, ctx) => show(stateMachine.read(view, argv, ctx)),
    apply(txn, argv, ctx) {
      const { reply, failed } = stateMachine.apply(txn, argv, ctx);
      return { reply: show(reply), failed };
    },
    readInternal: (view, step) => show(stateMachine.readInternal(view, step)),
    applyInternal: (txn, step) => show(stateMachine.applyInternal(txn, step)),
    keys: (argv) => stateMachine.keys(argv),
  };
}
