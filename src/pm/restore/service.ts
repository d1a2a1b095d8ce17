/** The gRPC handlers of `talus.placement.v1.RestoreService`. */
import type { UntypedServiceImplementation } from '@grpc/grpc-js';
import type { TableInfo } from '../../cluster/topology.js';
import type {
  BeginRestoreRequest,
  FinishRestoreRequest,
  SpreadTableRequest,
} from '../../rpc/generated/placement.js';
import { decodeTable, encodeTopology } from '../../rpc/placement/topology-wire.js';
import { PmError } from '../errors.js';
import type { Manager } from '../manager.js';
import { buildTopology } from '../model.js';
import { type CallDispatcher, READ, WRITE } from '../services/call-dispatcher.js';

export function restoreHandlers(manager: Manager, calls: CallDispatcher): UntypedServiceImplementation {
  const { tableRestores } = manager;
  return {
    ReadTopology: calls.unary('ReadTopology', READ, () => ({
      topology: encodeTopology(buildTopology(manager.state())),
    })),
    BeginRestore: calls.unary('BeginRestore', WRITE, async ({ table, existing }: BeginRestoreRequest) => {
      await tableRestores.begin(requireTable(table), existing ? decodeTable(existing) : undefined);
      await manager.waitForTopologyPropagation();
      return {};
    }),
    SpreadTable: calls.unary('SpreadTable', WRITE, async ({ table }: SpreadTableRequest) => ({
      done: await tableRestores.spread(requireTable(table)),
    })),
    FinishRestore: calls.unary(
      'FinishRestore',
      WRITE,
      async ({ tableId, restoreId }: FinishRestoreRequest) => {
        await tableRestores.finish(tableId, restoreId);
        await manager.waitForTopologyPropagation();
        return {};
      },
    ),
  };
}

function requireTable(wire: BeginRestoreRequest['table']): TableInfo {
  const table = wire && decodeTable(wire);
  if (
    table &&
    table.slots > 0 &&
    table.replicas > 0 &&
    (!table.starts || new Set(table.starts).size === table.slots)
  )
    return table;
  throw new PmError(
    'INVALID_ARGUMENT',
    'table: expected at least one slot and replica, and a distinct start for each slot',
  );
}
