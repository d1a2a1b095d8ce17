/**
 * The gRPC handlers of `talus.admin.v1.AdminService`, the admin API of the placement manager (PM). The
 * command line and the dashboard call it.
 */

import type { UntypedServiceImplementation } from '@grpc/grpc-js';
import { userTables } from '../../cluster/manager-table.js';
import type {
  AdminCluster,
  AdminTable,
  CreateTableRequest,
  GetClusterRequest,
  ListSlotsRequest,
  RecoverSlotRequest,
  ReplaceNodeRequest,
  SetTableLimitRequest,
  SetTablePasswordRequest,
  ShareDefaultPasswordRequest,
  TransferLeaderRequest,
  TransferLeaderResponse,
  UpdateTableRequest,
} from '../../rpc/admin/admin-wire.js';
import { packageVersion } from '../../rpc/grpc/package-root.js';
import { PmError } from '../errors.js';
import { HealthView } from '../health/health-view.js';
import type { Manager } from '../manager.js';
import { findTable } from '../model.js';
import { operationHandlers } from '../operations/handlers.js';
import { requireCount } from '../validate.js';
import { type CallDispatcher, READ, WRITE } from './call-dispatcher.js';
import { clusterView, nodeViews, slotViews, tableView } from './views.js';

function describeCluster(manager: Manager, slotsMax: number): AdminCluster {
  const { nodeRegistry, autoSplitter } = manager;
  return {
    ...clusterView(manager.state(), nodeRegistry, manager.risks(), slotsMax, autoSplitter),
    ...{ pmVersion: packageVersion(), settling: manager.isAwaitingReports },
    leaderAddress: manager.leadingAddress ?? '',
    backup: manager.backupState(),
  };
}

export function adminHandlers(manager: Manager, calls: CallDispatcher): UntypedServiceImplementation {
  const { nodeRegistry } = manager;
  const change = topologyChangeHandlers(manager, calls);
  return {
    ...operationHandlers(manager, calls),
    ...tableChangeHandlers(manager, calls),
    GetCluster: calls.unary('GetCluster', READ, ({ slotsMax }: GetClusterRequest) =>
      describeCluster(manager, requireCount('slots_max', slotsMax) || Number.POSITIVE_INFINITY),
    ),
    ListNodes: calls.unary('ListNodes', READ, () => ({ nodes: nodeViews(manager.state(), nodeRegistry) })),
    ListTables: calls.unary('ListTables', READ, () => ({
      tables: userTables(manager.state().tables).map(tableView),
    })),
    ListSlots: calls.unary('ListSlots', READ, ({ table: name, pageSize, pageToken }: ListSlotsRequest) => {
      const table = findTable(manager.state(), name);
      if (!table) throw new PmError('NOT_FOUND', `table ${JSON.stringify(name)} does not exist`);
      const from = parsePageToken(pageToken);
      const to = requireCount('page_size', pageSize) > 0 ? from + pageSize : table.slots;
      const nextPageToken = to < table.slots ? String(to) : '';
      return {
        slots: slotViews(table, new HealthView(nodeRegistry), from, to, manager.autoSplitter),
        nextPageToken,
      };
    }),
    DropUser: change('DropUser', async ({ name }: { name: string }) => {
      await manager.users.drop(name);
      return {};
    }),
    ReplaceNode: calls.unary('ReplaceNode', WRITE, async ({ node, by }: ReplaceNodeRequest) => {
      const result = await manager.nodeChanges.replace(node, by);
      return { nodeId: result.node.nodeId, name: result.node.name, slots: result.slots };
    }),
    RemoveNode: calls.unary('RemoveNode', WRITE, async ({ node }: { node: string }) => {
      const { nodeId, name } = await manager.nodeChanges.remove(node);
      return { nodeId, name };
    }),
    RecoverSlot: calls.unary('RecoverSlot', WRITE, async ({ table, slot, dryRun }: RecoverSlotRequest) => {
      const { survivorNodeId, text } = await manager.slotRecovery.recover(table, slot, dryRun);
      return { nodeId: survivorNodeId, text };
    }),
    TransferLeader: calls.unary('TransferLeader', WRITE, (request: TransferLeaderRequest) =>
      transfer(manager, request),
    ),
  };
}

function tableChangeHandlers(manager: Manager, calls: CallDispatcher): UntypedServiceImplementation {
  const change = topologyChangeHandlers(manager, calls);
  return {
    CreateTable: change('CreateTable', (request: CreateTableRequest) => create(manager, request)),
    UpdateTable: change('UpdateTable', async ({ name, replicas }: UpdateTableRequest) => {
      const state = await manager.setReplicas(name, replicas);
      return { table: tableView(findTable(state, name)!) };
    }),
    SetTablePassword: change('SetTablePassword', async (request: SetTablePasswordRequest) => {
      const { name, password, dropOld } = request;
      const state = await manager.passwords.change(name, { dropOld, ...(password !== '' && { password }) });
      return { table: tableView(findTable(state, name)!) };
    }),
    ShareDefaultPassword: change('ShareDefaultPassword', async ({ enabled }: ShareDefaultPasswordRequest) => {
      if (enabled === undefined)
        throw new PmError('INVALID_ARGUMENT', 'enabled: must be set to true or false');
      return { table: tableView(await manager.passwords.share(enabled)) };
    }),
    SetTableLimit: change(
      'SetTableLimit',
      async ({ name, sizeLimitBytes, evictionPolicy }: SetTableLimitRequest) => {
        const state = await manager.tableLimits.change(name, { sizeLimitBytes, evictionPolicy });
        return { table: tableView(findTable(state, name)!) };
      },
    ),
    DropTable: change('DropTable', async ({ name }: { name: string }) => {
      await manager.tableDrops.whenResolved(name, () => manager.dropTable(name));
      return {};
    }),
  };
}

/**
 * Returns a factory for the handlers of calls that change the topology. Each handler replies only after the
 * nodes have received the new topology, or the wait for them has timed out.
 */
function topologyChangeHandlers(manager: Manager, calls: CallDispatcher) {
  return <Request extends object, Response>(
    method: string,
    handler: (request: Request) => Promise<Response>,
  ) =>
    calls.unary(method, WRITE, async (request: Request) => {
      const response = await handler(request);
      await manager.waitForTopologyPropagation();
      return response;
    });
}

/** Parses a page token, which is the number of the first slot on the page. */
function parsePageToken(token: string): number {
  if (/^\d{0,9}$/.test(token)) return Number(token);
  throw new PmError(
    'INVALID_ARGUMENT',
    'page_token: expected the next_page_token from the previous response',
  );
}

async function create(manager: Manager, request: CreateTableRequest): Promise<{ table: AdminTable }> {
  // An enum value that this version does not know is decoded as a number.
  if (typeof request.mode === 'number')
    throw new PmError(
      'INVALID_ARGUMENT',
      `mode: ${request.mode} is not valid, expected TABLE_MODE_QUORUM or TABLE_MODE_ASYNC`,
    );
  const state = await manager.createTable({
    name: request.name,
    mode: request.mode === 'TABLE_MODE_ASYNC' ? 'async' : 'quorum',
    ...(request.slots === 0 ? {} : { slots: request.slots }),
    ...(request.replicas === 0 ? {} : { replicas: request.replicas }),
    ...(request.password === '' ? {} : { password: request.password }),
    ...(request.byRange && { by: 'range' }),
  });
  return { table: tableView(findTable(state, request.name)!) };
}

async function transfer(manager: Manager, request: TransferLeaderRequest): Promise<TransferLeaderResponse> {
  const { table, slot, toNode } = request;
  const toNodeId = toNode ? manager.nodeChanges.findNode(toNode, 'alive').nodeId : request.toNodeId;
  if (request.toNodeId && request.toNodeId !== toNodeId)
    throw new PmError('INVALID_ARGUMENT', 'to_node and to_node_id name different nodes; set only one');
  const { fromNodeId } = await manager.transferLeader(table, slot, toNodeId);
  return { fromNodeId, toNodeId };
}
