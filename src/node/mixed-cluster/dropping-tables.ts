/**
 * A node's role in dropping a table without losing the two-phase commits that it coordinates (`pm/table-drops.ts`).
 * Transactions with parts never delay a drop, because each slot has its own changes.
 */
import { lockRecordName } from '../../slot/txn/key-locks.js';
import { listTxnRecords } from '../../slot/txn/txn-records.js';
import type { NodeSlot } from '../node-slot.js';
import type { Replicas } from '../replicas/replicas.js';
import type { TopologyView } from '../topology/topology-view.js';
import { spansTables } from '../txn/txn-id.js';
import { parseCoordinatorId } from './txn-id.js';

/** Returns the tables that are being dropped, and in which a leader on this node may owe a write set to another table. */
export function findUnresolvedTables({ topology }: TopologyView, replicas: Pick<Replicas, 'get'>): number[] {
  return topology.tables
    .filter(
      ({ isDropping, groups }) =>
        isDropping && groups.some(({ groupId }) => mayOweWriteSet(replicas.get(groupId))),
    )
    .map(({ tableId }) => tableId);
}

/** A transaction holds a lock in its coordinator slot until its commit is applied, and has a record from then on. */
function mayOweWriteSet(slot: NodeSlot | undefined): boolean {
  if (slot?.isLeader !== true) return false;
  const { locks, internal } = slot.state;
  const isOwed = (txnId: string): boolean =>
    spansTables(txnId) && parseCoordinatorId(txnId) === slot.descriptor.groupId;
  const locking = [...locks.lockHolders].filter((txnId) => internal.get(lockRecordName(txnId)) !== undefined);
  return !slot.isLeaderUpToDate || [...locking, ...listTxnRecords(internal)].some(isOwed);
}
