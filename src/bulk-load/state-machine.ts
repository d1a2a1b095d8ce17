/** Adds bulk loading to the state machine that slots run, and keeps clients out of a slot that is being loaded. */
import { error, type Reply } from '../resp/reply.js';
import { toReply } from '../search/messages.js';
import type { StateMachine } from '../slot/model/state-machine.js';
import { BaseView } from '../slot/state/view.js';
import { WriteTxn } from '../slot/state/write-txn.js';
import { invariant } from '../util/assert.js';
import { isFenced } from './fence.js';
import { applyLoadStep, readLoadStep } from './steps.js';

export const RESTORING = error('LOADING the table is being restored from a backup');

type Handlers = Pick<
  StateMachine<Reply>,
  'read' | 'apply' | 'applySuspendable' | 'readInternal' | 'applyInternal'
>;

export function withBulkLoad<Machine extends StateMachine<Reply>>(machine: Machine): Machine {
  const handlers: Handlers = {
    read: (view, argv, ctx) => (isFenced(view) ? RESTORING : machine.read(view, argv, ctx)),
    apply: (txn, argv, ctx) =>
      isFenced(txn) ? { reply: RESTORING, failed: true } : machine.apply(txn, argv, ctx),
    applySuspendable: (txn, argv, ctx, suspension) =>
      isFenced(txn)
        ? { reply: RESTORING, failed: true }
        : (machine.applySuspendable?.(txn, argv, ctx, suspension) ?? machine.apply(txn, argv, ctx)),
    readInternal(view, command) {
      if (command.kind === 'load') {
        invariant(view instanceof BaseView, 'a load command must run in a slot');
        return toReply(readLoadStep(view, command));
      }
      const readsData =
        command.kind !== 'confirm' && command.kind !== 'isOpen' && command.kind !== 'listParts';
      return readsData && isFenced(view) ? RESTORING : machine.readInternal(view, command);
    },
    applyInternal(txn, command) {
      if (command.kind === 'load') {
        invariant(txn instanceof WriteTxn, 'a load command must run in a slot');
        return toReply(applyLoadStep(txn, command));
      }
      if (command.kind === 'evict' && isFenced(txn)) return RESTORING;
      const reply = machine.applyInternal(txn, command);
      // The leader expects a logged lock to be granted. The error makes the coordinator release it unused.
      return command.kind === 'lock' && isFenced(txn) ? RESTORING : reply;
    },
  };
  return { ...machine, ...handlers };
}
