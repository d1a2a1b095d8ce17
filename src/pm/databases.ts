/**
 * Makes a numbered database, with the settings of table default. Pure.
 *
 * - It begins with one slot, as every table, however many table default has: it is split as it grows.
 * - It is made while a node is down, too: clients select it when they start, whatever state the cluster is in. Its replicas may then include nodes
 *   that are down, never so many that a slot would be without a majority.
 */
import { tableOfNumber } from '../cluster/databases.js';
import { homesFor, wantedCopies, withCopies } from './copies.js';
import { PmError } from './errors.js';
import { type Change, DEFAULT_TABLE_NAME, type State, tableNamed, takesCopies } from './model.js';
import { placesOf } from './plan.js';
import { creationOn, freshTableId, type PlacementView, SLOTS_DEFAULT } from './tables.js';

/** The change that makes the database; undefined when it exists. */
export function databaseOf(state: State, number: number, view: PlacementView): Change | undefined {
  if (tableOfNumber(state.tables, number) !== undefined) return undefined;
  const model = tableNamed(state, DEFAULT_TABLE_NAME);
  if (model === undefined) throw new PmError('UNAVAILABLE', 'table default has not been made yet');
  const { mode, passwordHash } = model;
  // Nodes clear the data of every dropped table id, so such an id is never used again.
  const wasDropped = state.cluster.droppedTableIds?.includes(number) === true;
  const tableId = wasDropped ? freshTableId(state) : number;
  const guard = passwordHash === undefined ? {} : { passwordHash };
  const wanted = wantedCopies(model);
  const { nodes, copies } = homesFor(wanted, state, view);
  if (copies * 2 <= model.replicas) {
    const alive = placesOf(state.nodes.filter((node) => takesCopies(node, view)));
    const why = `${alive} nodes are alive, and a slot of ${model.replicas} replicas needs more than half of them`;
    throw new PmError('UNAVAILABLE', why);
  }
  const table = {
    tableId,
    name: String(number),
    slots: SLOTS_DEFAULT,
    mode,
    ...withCopies(wanted, copies),
    ...guard,
  };
  return creationOn(state, table, nodes, view);
}
