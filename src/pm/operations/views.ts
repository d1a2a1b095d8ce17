/**
 * Operations and planned moves as the admin API shows them. Pure reads.
 */
import type { AdminMove, AdminOperation } from '../../rpc/admin/admin-wire.js';
import type { State } from '../model.js';
import type { Move } from './move-plan.js';
import { isOfSlots, type Operation } from './operation.js';
import type { Amount } from './operations.js';

export function operationView(state: State, operation: Operation, left: Amount): AdminOperation {
  const { id, kind, copies, keys = 0, bytes = 0, startedAtMs, endedAtMs = 0 } = operation;
  const text = textOf(state, operation);
  return {
    ...{ id, kind, state: operation.state, text, startedAtMs, endedAtMs },
    ...{ copies, keys, bytes },
    ...{ copiesLeft: left.copies, keysLeft: left.keys, bytesLeft: left.bytes },
  };
}

export function moveViews(state: State, moves: readonly Move[]): readonly AdminMove[] {
  const places = new Map(
    state.tables.flatMap(({ name, groups }) =>
      groups.map(({ groupId }, slot) => [groupId, { table: name, slot }] as const),
    ),
  );
  return moves.flatMap(({ groupId, fromNodeId, toNodeId }) => {
    const place = places.get(groupId);
    return place === undefined ? [] : [{ ...place, fromNodeId, toNodeId }];
  });
}

function textOf(state: State, operation: Operation): string {
  const { kind, nodeId, groupId, toNodeId } = operation;
  if (isOfSlots(operation)) return textOfSlots(state, operation);
  const named = (id: number | undefined): string =>
    `node ${id} (${state.nodes.find((node) => node.nodeId === id)?.name ?? 'removed'})`;
  if (kind === 'drain') return `empty ${named(nodeId)}`;
  if (kind === 'rebalance') return 'spread copies evenly over the nodes';
  const [move] = moveViews(state, [{ groupId: groupId!, fromNodeId: nodeId!, toNodeId: toNodeId! }]);
  const what = move === undefined ? 'a slot that is gone' : `slot ${move.slot} of table ${move.table}`;
  return `move ${what} from ${named(nodeId)} to ${named(toNodeId)}`;
}

function textOfSlots(state: State, { kind, groupId, slots, tableId }: Operation): string {
  const table = state.tables.find((one) => one.tableId === tableId);
  if (table === undefined) return `${kind} in a table that is gone`;
  if (kind === 'slots') return `give table ${table.name} ${slots} slots`;
  const slot = table.groups.findIndex((group) => group.groupId === groupId);
  const what = `slot ${slot} of table ${table.name}`;
  return kind === 'split' ? `split ${what}` : `merge ${what} with the one that follows`;
}
