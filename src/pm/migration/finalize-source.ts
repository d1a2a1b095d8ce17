/**
 * Computes the final commit to the source store of a metadata migration (`talus pm move`), which moves the
 * metadata of the placement manager (PM) to a standalone PM or into the nodes. The commit sets the `left`
 * marker, which records where the metadata went and permanently stops the source from managing the cluster
 * (`pm/migration/migration-state.ts`). This file also has the checks that can reject the migration.
 *
 * The same commit creates or drops the metadata table, the single-slot system table in which the nodes'
 * built-in PM stores the metadata. The source never publishes the resulting topology. The destination does.
 */

import { isManagerTable, MANAGER_TABLE, MANAGER_TABLE_REPLICAS } from '../../cluster/manager-table.js';
import type { PmHome } from '../../rpc/admin/move-client.js';
import { managerAddresses } from '../../rpc/placement/manager-addresses.js';
import { invariant } from '../../util/assert.js';
import { PmError } from '../errors.js';
import { type Change, DROPPED_TABLES_MAX, type NodeRecord, type State } from '../model.js';
import { placementCandidates, replicaCountFields } from '../replicas/replica-count.js';
import { nextUserTableId, type PlacementView, planTableOnNodes } from '../tables.js';
import { slotMigrationId } from './migration-state.js';

export function finalizeSourceForPm(state: State, { moveId, description, address }: PmHome): Change {
  const addresses = address === '' ? [] : [address];
  const move = { kind: 'left', id: moveId, to: description, addresses } as const;
  const metadataTable = state.tables.find(isManagerTable);
  if (metadataTable === undefined) return { cluster: { move } };
  const droppedTableIds = [...(state.cluster.droppedTableIds ?? []), metadataTable.tableId].slice(
    -DROPPED_TABLES_MAX,
  );
  return { dropTableId: metadataTable.tableId, cluster: { move, droppedTableIds } };
}

/**
 * Returns the final commit for a migration into the nodes, or undefined if the metadata is already there. The
 * metadata slot is created with all of its replicas, so with three or more machines the migration tolerates
 * the failure of one.
 */
export function finalizeSourceForNodes(state: State, view: PlacementView): Change | undefined {
  if (state.tables.some(isManagerTable)) return undefined;
  rejectIfAny([
    ...describeNodeProblem(
      state.nodes.filter(({ managerPort }) => managerPort === undefined),
      'do not have manager: true',
      "add it to each node's configuration and restart the nodes one at a time (also set manager-port if port 9300 or 9301 is already in use)",
    ),
    ...describeNodeProblem(
      state.nodes.filter(({ nodeId }) => !view.isAlive(nodeId)),
      'are down',
      'start them, or replace and remove them (see talus node --help)',
    ),
  ]);
  const { nodes, replicaCount } = placementCandidates(MANAGER_TABLE_REPLICAS, state, view);
  if (replicaCount < 1)
    throw new PmError(
      'FAILED_PRECONDITION',
      'nothing was changed: no node is available to hold the metadata replicas',
    );
  const table = {
    ...({
      tableId: nextUserTableId(state),
      name: MANAGER_TABLE,
      mode: 'quorum',
      slots: 1,
      movedIn: true,
    } as const),
    ...replicaCountFields(MANAGER_TABLE_REPLICAS, replicaCount),
  };
  const creation = planTableOnNodes(state, table, nodes, view);
  const { groupId, birthNodeIds } = creation.putTable!.groups[0]!;
  const addresses = managerAddresses(birthNodeIds.map((id) => nodes.find(({ nodeId }) => nodeId === id)!));
  invariant(
    addresses.length === birthNodeIds.length,
    'every voter of the metadata slot must run the built-in PM',
    {
      birthNodeIds,
    },
  );
  const move = { kind: 'left', id: slotMigrationId(groupId), to: 'the nodes', addresses } as const;
  return { ...creation, cluster: { ...creation.cluster, move } };
}

function describeNodeProblem(
  nodes: readonly NodeRecord[],
  problem: string,
  remedy: string,
): readonly string[] {
  return nodes.length === 0
    ? []
    : [`some nodes ${problem} (${nodes.map(({ name }) => name).join(', ')}): ${remedy}`];
}

/** Throws an error that lists all problems at once, so that one round of restarts can fix them all. */
function rejectIfAny(reasons: readonly string[]): void {
  if (reasons.length > 0)
    throw new PmError('FAILED_PRECONDITION', `nothing was changed: ${reasons.join('; also, ')}`);
}
