/**
 * Checks that nothing hangs at the end of a run. Once the clients have stopped and the replicas have
 * converged, every queue of every node must be empty. Without this check, a stuck request would look like an
 * idle cluster.
 */
import type { TwoPhaseCommit } from '../../../src/node/mixed-cluster/two-phase-commit.js';
import type { Node } from '../../../src/node/node.js';
import { COMMITTED_PREFIX, listParts } from '../../../src/slot/txn/part.js';
import { listTxnRecords } from '../../../src/slot/txn/txn-records.js';
import { isLoading, queuedEntries } from './peek.js';

/** Describes the work that is still pending on a node. Returns an empty list if the node is idle. */
export function pendingWork(node: Node): readonly string[] {
  const found: string[] = [];
  const note = (what: string, count: number): void => {
    if (count > 0) found.push(`${count} ${what}`);
  };
  note('forwarded requests', node['forwarder']['outstanding'].size);
  note('batches being written to disk', node['store']['scheduler']['batchesInFlight']);
  note('slots that wait to propose', node['store']['scheduler']['waitingToPropose'].size);
  note('transactions', node['distTxns']['pendingCount']);
  note('two-phase commits in progress', (node['distTxns']['twoPhase'] as TwoPhaseCommit)['inProgress'].size);
  for (const slot of node.replicas.all) {
    const { groupId } = slot.descriptor;
    note(`requests of group ${groupId}`, slot.requests.outstanding);
    note(`requests of group ${groupId} that wait for a lock`, slot.admission.lockQueue.size);
    note(`locks in group ${groupId}`, [...slot.state.locks.lockHolders].length);
    note(`transaction records in group ${groupId}`, listTxnRecords(slot.state.internal).length);
    note(`remembered commits in group ${groupId}`, listParts(slot.state.internal, COMMITTED_PREFIX).length);
    note(`grants of group ${groupId}`, Number(slot.admission.lockQueue.grants.blocksWrites));
    note(`entries of group ${groupId} to be applied`, queuedEntries(slot));
    note(`loads of group ${groupId}`, isLoading(slot) ? 1 : 0);
  }
  return found;
}
