/**
 * The gRPC handlers of `talus.admin.v1.AdminService` for long-running operations: draining nodes, moving and
 * rebalancing replicas, and splitting and merging slots.
 */

import type { UntypedServiceImplementation } from '@grpc/grpc-js';
import type {
  AdminOperation,
  MergeSlotRequest,
  MoveSlotRequest,
  RebalanceResponse,
  SetTableSlotsRequest,
  SplitSlotRequest,
} from '../../rpc/admin/admin-wire.js';
import { toLatin1 } from '../../util/bytes.js';
import type { Manager } from '../manager.js';
import { type CallDispatcher, READ, WRITE } from '../services/call-dispatcher.js';
import type { Operation } from './operation.js';
import { moveViews, operationView } from './views.js';

export function operationHandlers(manager: Manager, calls: CallDispatcher): UntypedServiceImplementation {
  const { operations } = manager;
  const view = (operation: Operation): AdminOperation =>
    operationView(manager.state(), operation, operations.remainingWork(operation));
  return {
    DrainNode: calls.unary('DrainNode', WRITE, async ({ node }: { node: string }) => ({
      operation: view(await operations.drain(node)),
    })),
    DrainMachine: calls.unary('DrainMachine', WRITE, async ({ machine }: { machine: string }) => ({
      operations: (await operations.drainMachine(machine)).map(view),
    })),
    ActivateNode: calls.unary('ActivateNode', WRITE, async ({ node }: { node: string }) => {
      const { nodeId, name } = await operations.activate(node);
      return { nodeId, name };
    }),
    MoveSlot: calls.unary('MoveSlot', WRITE, async (request: MoveSlotRequest) => {
      const { table, slot, fromNode, toNode } = request;
      return { operation: view(await operations.move(table, slot, fromNode, toNode)) };
    }),
    SplitSlot: calls.unary('SplitSlot', WRITE, async ({ table, slot, at, atKey }: SplitSlotRequest) => {
      const splitPoint = {
        ...(at !== 0 && { hashSlot: at }),
        ...(atKey.length > 0 && { key: toLatin1(atKey) }),
      };
      return { operation: view(await operations.splitSlot(table, slot, splitPoint)) };
    }),
    MergeSlot: calls.unary('MergeSlot', WRITE, async ({ table, slot }: MergeSlotRequest) => ({
      operation: view(await operations.mergeSlot(table, slot)),
    })),
    SetTableSlots: calls.unary('SetTableSlots', WRITE, async ({ table, slots }: SetTableSlotsRequest) => ({
      operation: view(await operations.setSlots(table, slots)),
    })),
    Rebalance: calls.unary(
      'Rebalance',
      WRITE,
      async ({ dryRun }: { dryRun: boolean }): Promise<RebalanceResponse> => {
        const { moves, operation } = await operations.rebalance(dryRun);
        return { moves: moveViews(manager.state(), moves), operation: operation ? view(operation) : null };
      },
    ),
    ListOperations: calls.unary('ListOperations', READ, () => ({
      operations: manager.state().operations.map(view),
    })),
    CancelOperation: calls.unary('CancelOperation', WRITE, async ({ id }: { id: number }) => ({
      operation: view(await operations.cancel(id)),
    })),
  };
}
