/**
 * Commits a transaction in one round (docs/internals/transactions.md; `test/model/commit-model.ts` is the model).
 *
 * All parts are sent in parallel. The transaction is committed once every slot has applied its part, and aborted once
 * one has rejected it. The resolutions follow the reply. If an outcome is lost, the slots decide among themselves
 * (`node/txn/part-recovery.ts`), and this node learns the result from its own replicas.
 */
import { isLoopBudgetSpent, type Timer, yieldToEventLoop } from '../../runtime/env.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { TxnLogCommand } from '../../slot/model/internal-commands.js';
import { maxReceiptBytes, type PrecomputedReplies } from '../../slot/model/receipts.js';
import { encodeChanges } from '../../slot/txn/part.js';
import { sumOf } from '../../util/lists.js';
import type { RouteOutcome } from '../routing/route.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { CommitOutcome, Part } from './participant.js';
import { resolveInOrder } from './resolve-in-order.js';
import { spansTables, tablesOfTxn } from './txn-id.js';
import type { TxnNode } from './txn-node.js';

/** Room for the rest of an entry that holds a part. */
const ENTRY_OVERHEAD_BYTES = 256;
/** Keys stay locked until their part is resolved, so even a busy node resolves this much in each iteration of the event loop. */
const RESOLVED_BYTES_PER_TURN_MIN = 16 * 1024;
/** A slot that is stuck for this long has had an election, which invalidates all cached keys. */
const LATE_COMMIT_MS_MAX = 600_000;

export type SendToParticipant = (
  groupId: number,
  command: TxnLogCommand,
  receipts?: readonly PrecomputedReplies[],
) => Promise<RouteOutcome>;

export function commitParts(
  node: TxnNode,
  topology: TopologyView,
  txnId: string,
  parts: readonly Part[],
  send: SendToParticipant,
): Promise<CommitOutcome> {
  const groupIds = parts.map(({ groupId }) => groupId);
  const tables = spansTables(txnId) && { tableIds: groupIds.map((id) => topology.locate(id)!.table.tableId) };
  const encoded = parts.map(({ changes }) => encodeChanges(changes));
  const bytesMax = node.proposalBytesMax - ENTRY_OVERHEAD_BYTES - 10 * groupIds.length;
  const isTooLarge = ({ receipts }: Part, at: number): boolean =>
    encoded[at]!.length + sumOf(receipts, ({ replies }) => maxReceiptBytes(replies)) > bytesMax;
  if (parts.some(isTooLarge)) return Promise.resolve({ kind: 'aborted', reason: 'tooLarge' });

  const { promise, resolve: report } = Promise.withResolvers<CommitOutcome>();
  const positions = new Map<number, LogPosition>();
  const mayHavePart = new Set(groupIds);
  const { outcomes } = node.replicas;
  let timer: Timer | undefined;
  let isDecided = false;
  const decide = (outcome: CommitOutcome): void => {
    if (isDecided) return;
    isDecided = true;
    timer?.cancel();
    outcomes.resolutionListeners.delete(txnId);
    if (parts.length === 1) return report(outcome);
    if (outcome.kind === 'unknown') return report({ ...outcome, lateCommit: awaitCommit(node, txnId) });
    if (spansTables(txnId) && positions.size < parts.length)
      return void confirmAcrossTables(node, txnId, [...mayHavePart], outcome, send).then(report);
    report(outcome);
    const resolution = { kind: 'resolve', txnId, commits: outcome.kind === 'committed' } as const;
    void promise.then(() => inTurns(node, encoded, (at) => void send(groupIds[at]!, resolution)));
  };
  const onOutcome = (groupId: number, outcome: RouteOutcome): void => {
    if (outcome.kind === 'rejected') {
      mayHavePart.delete(groupId);
      return decide({ kind: 'aborted', reason: outcome.reason === 'noLeader' ? 'timeout' : outcome.reason });
    }
    if (outcome.kind === 'done') positions.set(groupId, outcome.logPosition!);
    if (positions.size === parts.length) return decide({ kind: 'committed', positions });
    if (outcome.kind === 'done' || isDecided) return;
    if (parts.length === 1) decide({ kind: 'unknown' });
    else timer ??= node.env.after(node.router.settings.requestTimeoutMs, () => decide({ kind: 'unknown' }));
  };
  if (parts.length > 1)
    outcomes.resolutionListeners.set(txnId, (commits) =>
      // This is called in the middle of applying an entry.
      queueMicrotask(() =>
        decide(commits ? { kind: 'committed', positions } : { kind: 'aborted', reason: 'timeout' }),
      ),
    );
  parts.forEach(({ groupId, receipts }, at) => {
    const part = { kind: 'part', txnId, groupIds, changes: encoded[at]!, ...tables } as const;
    void send(groupId, part, receipts.length > 0 ? receipts : undefined).then((outcome) =>
      onOutcome(groupId, outcome),
    );
  });
  return promise;
}

/** A local slot applies its changes as soon as it is told to resolve them. The replies are sent first. */
async function inTurns(
  { env }: TxnNode,
  changes: readonly Buffer[],
  resolve: (at: number) => void,
): Promise<void> {
  await yieldToEventLoop(env);
  let bytes = 0;
  for (const [at, { length }] of changes.entries()) {
    if (bytes >= RESOLVED_BYTES_PER_TURN_MIN && isLoopBudgetSpent(env)) {
      bytes = 0;
      await yieldToEventLoop(env);
    }
    bytes += ENTRY_OVERHEAD_BYTES + length;
    resolve(at);
  }
}

function awaitCommit({ env, replicas }: TxnNode, txnId: string): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  const { resolutionListeners } = replicas.outcomes;
  const timer = env.after(LATE_COMMIT_MS_MAX, () => resolutionListeners.delete(txnId));
  resolutionListeners.set(txnId, (commits) => {
    timer.cancel();
    resolutionListeners.delete(txnId);
    if (commits) resolve();
  });
  return promise;
}

/** Resolves the parts before the outcome is reported, because recovery may decide otherwise if a table is dropped. */
async function confirmAcrossTables(
  node: TxnNode,
  txnId: string,
  groupIds: readonly number[],
  outcome: CommitOutcome,
  send: SendToParticipant,
): Promise<CommitOutcome> {
  const proposal = outcome.kind === 'committed';
  const commits = await resolveInOrder(txnId, groupIds, proposal, async (groupId, command) => {
    const result = await send(groupId, command);
    return result.kind === 'done' ? result.replies[0] : undefined;
  });
  // A slot that has forgotten such a commit answers as if it had aborted.
  const hasDrop = tablesOfTxn(txnId).some((tableId) => node.publishedTopology().isTableDropped(tableId));
  return commits === proposal && (commits || !hasDrop) ? outcome : { kind: 'unknown' };
}
