/**
 * The last commit in the old home of a move: it sets the `left` mark (migration-state.ts). Also the checks that may refuse the move. Pure.
 *
 * The same change makes the manager's own table, or drops it. The old home sends that topology to no node: the new one does.
 */

import { FIRST_LEVEL, MANAGER_LEVEL } from '../../cluster/features.js';
import { isManagerTable, MANAGER_COPIES, MANAGER_TABLE } from '../../cluster/manager-table.js';
import type { PmHome } from '../../rpc/admin/move-client.js';
import { managerAddresses } from '../../rpc/placement/manager-addresses.js';
import { invariant } from '../../util/assert.js';
import { PmError } from '../errors.js';
import { type Change, DROPPED_TABLES_MAX, type NodeRecord, type State } from '../model.js';
import { homesFor, withCopies } from '../replicas/replica-count.js';
import { creationOn, freshTableId, type PlacementView } from '../tables.js';
import { slotMoveId } from './migration-state.js';

export function departureToPm(state: State, { moveId, description, address }: PmHome): Change {
  refuse(olderNodes(state));
  const addresses = address === '' ? [] : [address];
  const move = { kind: 'left', id: moveId, to: description, addresses } as const;
  const own = state.tables.find(isManagerTable);
  if (own === undefined) return { cluster: { move } };
  const droppedTableIds = [...(state.cluster.droppedTableIds ?? []), own.tableId].slice(-DROPPED_TABLES_MAX);
  return { dropTableId: own.tableId, cluster: { move, droppedTableIds } };
}

/**
 * Undefined if the metadata is in the nodes already. The manager's slot is created with all its replicas, so one of three or more machines may die
 * during the move.
 */
export function departureToNodes(state: State, view: PlacementView): Change | undefined {
  if (state.tables.some(isManagerTable)) return undefined;
  refuse([
    ...olderNodes(state),
    ...lacking(
      state.nodes.filter(({ managerPort }) => managerPort === undefined),
      'without manager: true',
      "add it to each one's configuration and restart them one by one; where a PM or another node on the machine has port 9300 or 9301, add a manager-port, too",
    ),
    ...lacking(
      state.nodes.filter(({ nodeId }) => !view.isAlive(nodeId)),
      'down',
      'start them, or replace and remove them (talus node --help)',
    ),
  ]);
  const { nodes, copies } = homesFor(MANAGER_COPIES, state, view);
  if (copies < 1) throw new PmError('FAILED_PRECONDITION', 'nothing was changed: no node takes copies');
  const table = {
    ...({
      tableId: freshTableId(state),
      name: MANAGER_TABLE,
      mode: 'quorum',
      slots: 1,
      movedIn: true,
    } as const),
    ...withCopies(MANAGER_COPIES, copies),
  };
  const creation = creationOn(state, table, nodes, view);
  const { groupId, birthNodeIds } = creation.putTable!.groups[0]!;
  const addresses = managerAddresses(birthNodeIds.map((id) => nodes.find(({ nodeId }) => nodeId === id)!));
  invariant(addresses.length === birthNodeIds.length, "a voter of the manager's slot carries no manager", {
    birthNodeIds,
  });
  const move = { kind: 'left', id: slotMoveId(groupId), to: 'the nodes', addresses } as const;
  return { ...creation, cluster: { ...creation.cluster, move } };
}

function olderNodes({ nodes }: State): readonly string[] {
  const older = nodes.filter(({ featureLevel = FIRST_LEVEL }) => featureLevel < MANAGER_LEVEL);
  return lacking(older, 'of an older release', 'upgrade them one by one, or remove those that are lost');
}

function lacking(nodes: readonly NodeRecord[], what: string, remedy: string): readonly string[] {
  return nodes.length === 0 ? [] : [`nodes ${what} (${nodes.map(({ name }) => name).join(', ')}): ${remedy}`];
}

/** Names all reasons at once, so that one round of restarts can fix them all. */
function refuse(reasons: readonly string[]): void {
  if (reasons.length > 0)
    throw new PmError('FAILED_PRECONDITION', `nothing was changed: there are ${reasons.join('; and ')}`);
}
