/**
 * Dashboard actions on nodes, slots and operations. Each one makes the same admin API call as the CLI.
 */

import type { NodeRow, OperationRow, SlotRow } from '../src/pm/dashboard/wire.js';
import type { AdminMove, AdminOperation } from '../src/rpc/admin/admin-wire.js';
import { post } from './client.js';
import type { Action, Field } from './dialog.js';
import { plural } from './words.js';

interface OperationResponse {
  readonly operation: AdminOperation | null;
}

function nodeLabel({ nodeId, name }: NodeRow): string {
  return `${name} (${nodeId})`;
}

/** PM rejects a bare number if the name of another node ends with it. */
function nodeRef({ nodeId }: NodeRow): string {
  return `id:${nodeId}`;
}

function nodeField(name: string, label: string, nodes: readonly NodeRow[]): Field {
  return { name, label, options: nodes.map((node) => [nodeRef(node), nodeLabel(node)]) };
}

function startedMessage({ operation }: OperationResponse): string {
  return `Started operation ${operation!.id}: ${operation!.text}`;
}

export function drain(node: NodeRow): Action {
  return {
    title: `Drain ${node.name}`,
    text: `Moves ${plural(node.copies, 'replica')} from ${nodeLabel(node)} to other nodes, a few at a time and without downtime. The node receives no new replicas until you activate it again.`,
    submitLabel: `Drain ${node.name}`,
    command: () => `talus node drain ${nodeRef(node)}`,
    run: async () => startedMessage(await post<OperationResponse>('do/DrainNode', { node: nodeRef(node) })),
  };
}

export function activate(node: NodeRow): Action {
  return {
    title: `Activate ${node.name}`,
    text: `Allows ${nodeLabel(node)} to receive replicas again, and cancels its drain if one is running.`,
    submitLabel: `Activate ${node.name}`,
    command: () => `talus node activate ${nodeRef(node)}`,
    run: async () => {
      await post('do/ActivateNode', { node: nodeRef(node) });
      return `Activated ${node.name}`;
    },
  };
}

export function replace(node: NodeRow, nodes: readonly NodeRow[]): Action {
  const others = nodes.filter((other) => other !== node && other.state === 'up');
  const by = nodeField('by', 'Target node', others);
  return {
    title: `Replace ${node.name}`,
    text: `Rebuilds the ${plural(node.copies, 'replica')} of ${nodeLabel(node)} on other nodes, using the remaining replicas as the source.`,
    fields: [{ ...by, options: [['', 'Automatic (least-loaded nodes)'], ...by.options!] }],
    submitLabel: `Replace ${node.name}`,
    command: ({ by: chosen }) => `talus node replace ${nodeRef(node)} ${chosen}`.trim(),
    run: async ({ by: chosen }) => {
      const { slots } = await post<{ readonly slots: number }>('do/ReplaceNode', {
        node: nodeRef(node),
        by: chosen,
      });
      return `Rebuilding ${plural(slots, 'replica')} of ${node.name} on other nodes`;
    },
  };
}

export function remove(node: NodeRow): Action {
  return {
    title: `Remove ${node.name}`,
    text: `Permanently removes ${nodeLabel(node)} from the cluster. If its process restarts, it is rejected. The node must no longer be a member of any slot.`,
    submitLabel: `Remove ${node.name}`,
    confirmText: node.name,
    command: () => `talus node remove ${nodeRef(node)}`,
    run: async () => {
      await post('do/RemoveNode', { node: nodeRef(node) });
      return `Removed ${node.name}`;
    },
  };
}

export function cancel({ id, text }: OperationRow): Action {
  return {
    title: `Cancel operation ${id}`,
    text: `Stops "${text}" from starting further moves. Moves that are in progress will finish.`,
    submitLabel: 'Cancel operation',
    command: () => `talus operation cancel ${id}`,
    run: async () => {
      await post('do/CancelOperation', { id });
      return `Canceled operation ${id}`;
    },
  };
}

interface RebalanceResponse extends OperationResponse {
  readonly moves: readonly AdminMove[];
}

/** Runs a dry run first. Returns undefined if the replicas are already balanced. */
export async function rebalance(): Promise<Action | undefined> {
  const { moves } = await post<RebalanceResponse>('do/Rebalance', { dryRun: true });
  if (moves.length === 0) return undefined;
  return {
    title: 'Rebalance replicas',
    text: `Moves ${plural(moves.length, 'replica')} from the fullest nodes to the emptiest, a few at a time and without downtime.`,
    submitLabel: 'Rebalance',
    command: () => 'talus rebalance',
    run: async () => {
      const plan = await post<RebalanceResponse>('do/Rebalance', {});
      return plan.operation ? startedMessage(plan) : 'Replicas are already balanced';
    },
  };
}

export function moveReplica(
  table: string,
  slot: number,
  { copies }: SlotRow,
  nodes: readonly NodeRow[],
): Action {
  const hasReplica = (node: NodeRow): boolean => copies.some(({ nodeId }) => nodeId === node.nodeId);
  return {
    title: `Move a replica of slot ${slot}`,
    text: `Moves one replica of slot ${slot} of table ${table} to another node, without downtime.`,
    fields: [
      nodeField('from', 'From', nodes.filter(hasReplica)),
      nodeField(
        'to',
        'To',
        nodes.filter((node) => !hasReplica(node) && node.state === 'up'),
      ),
    ],
    submitLabel: 'Move replica',
    command: ({ from, to }) => `talus slot move ${table} ${slot} ${from} ${to}`,
    run: async ({ from, to }) =>
      startedMessage(
        await post<OperationResponse>('do/MoveSlot', { table, slot, fromNode: from, toNode: to }),
      ),
  };
}

export function transferLeader(
  table: string,
  slot: number,
  { copies, leader }: SlotRow,
  nodes: readonly NodeRow[],
): Action {
  const followers = nodes.filter((node) =>
    copies.some(({ nodeId, state }) => nodeId === node.nodeId && nodeId !== leader && state === 'here'),
  );
  return {
    title: `Transfer leadership of slot ${slot}`,
    text: `Makes another replica the leader of slot ${slot} of table ${table}. The placement manager may rebalance leaders later.`,
    fields: [nodeField('to', 'New leader', followers)],
    submitLabel: 'Transfer leadership',
    command: ({ to }) => `talus slot transfer ${table} ${slot} ${to}`,
    run: async ({ to }) => {
      await post('do/TransferLeader', { table, slot, toNode: to });
      return `Transferred leadership of slot ${slot}`;
    },
  };
}
