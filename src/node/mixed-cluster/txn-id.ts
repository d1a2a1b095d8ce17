/**
 * The id of a cross-slot transaction: `coordinator.term.incarnation.number`. If the transaction spans tables, their
 * ids follow as `/table/table...`, starting with the coordinator's. Locks and transaction records name only groups,
 * so the id is what tells recovery that a group has disappeared with its table.
 */
import type { TopologyView } from '../topology/topology-view.js';

/** Returns the group id of a transaction's coordinator. */
export function parseCoordinatorId(txnId: string): number {
  return Number(txnId.slice(0, txnId.indexOf('.')));
}

/**
 * Returns true if one of the transaction's groups was merged or dropped. Its locks and write sets are then given up,
 * so `published` must not include unconfirmed splits and merges.
 */
export function isGroupOfTxnGone(published: TopologyView, groupId: number, txnId: string): boolean {
  if (published.locate(groupId) !== undefined || published.splitCreating(groupId) !== undefined) return false;
  const tableIds = txnId.split('/').slice(1, groupId === parseCoordinatorId(txnId) ? 2 : undefined);
  // A topology that lists such a table as dropped is newer than the transaction, so it knows all of its groups.
  return (
    published.isGroupGone(groupId) || tableIds.some((tableId) => published.isTableDropped(Number(tableId)))
  );
}
