/** Converts operations and planned replica moves to their representation in the admin API. */
import type { AdminMove, AdminOperation } from '../../rpc/admin/admin-wire.js';
import { plural } from '../../util/plural.js';
import type { State } from '../model.js';
import type { Move } from './move-plan.js';
import { isSplitOrMergeOperation, type Operation } from './operation.js';
import type { Amount } from './operations.js';

export function operationView(state: State, operation: Operation, remaining: Amount): AdminOperation {
  const { id, kind, copies, keys = 0, bytes = 0, startedAtMs, endedAtMs = 0 } = operation;
  const text = describeOperation(state, operation);
  return {
    ...{ id, kind, state: operation.state, text, startedAtMs, endedAtMs },
    ...{ copies, keys, bytes },
    ...{ copiesLeft: remaining.copies, keysLeft: remaining.keys, bytesLeft: remaining.bytes },
  };
}

export function moveViews(state: State, moves: readonly Move[]): readonly AdminMove[] {
  const locations = new Map(
    state.tables.flatMap(({ name, groups }) =>
      groups.map(({ groupId }, slot) => [groupId, { table: name, slot }] as const),
    ),
  );
  return moves.flatMap(({ groupId, fromNodeId, toNodeId }) => {
    const location = locations.get(groupId);
    return location === undefined ? [] : [{ ...location, fromNodeId, toNodeId }];
  });
}

function describeOperation(state: State, operation: Operation): string {
  const { kind, nodeId, groupId, toNodeId } = operation;
  if (isSplitOrMergeOperation(operation)) return describeSlotOperation(state, operation);
  const nodeLabel = (id: number | undefined): string =>
    `node ${id} (${state.nodes.find((node) => node.nodeId === id)?.name ?? 'removed'})`;
  if (kind === 'drain') return `drain ${nodeLabel(nodeId)}`;
  if (kind === 'rebalance') return 'rebalance replicas across the nodes';
  const [move] = moveViews(state, [{ groupId: groupId!, fromNodeId: nodeId!, toNodeId: toNodeId! }]);
  const slotLabel =
    move === undefined ? 'a slot that no longer exists' : `slot ${move.slot} of table ${move.table}`;
  return `move ${slotLabel} from ${nodeLabel(nodeId)} to ${nodeLabel(toNodeId)}`;
}

function describeSlotOperation(state: State, { kind, groupId, slots, tableId }: Operation): string {
  const table = state.tables.find((candidate) => candidate.tableId === tableId);
  if (table === undefined) return `${kind} operation on a dropped table`;
  if (kind === 'slots') return `resize table ${table.name} to ${plural(slots!, 'slot')}`;
  const slot = table.groups.findIndex((group) => group.groupId === groupId);
  const slotLabel = `${slot < 0 ? 'a former slot' : `slot ${slot}`} of table ${table.name}`;
  return kind === 'split' ? `split ${slotLabel}` : `merge ${slotLabel} with the next slot`;
}
