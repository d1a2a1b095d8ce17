/**
 * Resolves a transaction that spans tables (docs/internals/transactions.md). A dropped table cannot say whether it had
 * its part, so recovery assumes that it had, while someone who asked earlier may know that it had not. Everyone therefore
 * visits the slots in the same order and adopts each one's outcome, which makes the first surviving slot decide.
 */
import type { Reply } from '../../resp/reply.js';
import { PART_STATES, type TxnLogCommand } from '../../slot/model/internal-commands.js';

/** Returns whether the transaction has committed, or undefined if one of the slots does not answer. */
export async function resolveInOrder(
  txnId: string,
  groupIds: Iterable<number>,
  proposal: boolean,
  send: (groupId: number, command: TxnLogCommand) => Promise<Reply | undefined>,
): Promise<boolean | undefined> {
  let commits = proposal;
  for (const groupId of groupIds) {
    const resolved = await send(groupId, { kind: 'resolve', txnId, commits });
    if (resolved?.kind !== 'integer') return undefined;
    if (resolved.value === 1) continue;
    const state = await send(groupId, { kind: 'inquire', txnId });
    if (state?.kind !== 'integer' || state.value === PART_STATES.unresolved) return undefined;
    commits = state.value === PART_STATES.committed;
  }
  return commits;
}
