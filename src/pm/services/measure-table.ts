/** Implements the admin API's `MeasureTable` call, by adding up the measurements of the slots' leaders. */
import type { MeasureTableResponse } from '../../rpc/admin/admin-wire.js';
import { grpcErrorMessage } from '../../rpc/grpc/grpc-client.js';
import { hostPort } from '../../rpc/security/credentials.js';
import { measureOnNode } from '../../rpc/services/storage-service.js';
import { PmError } from '../errors.js';
import { findTable } from '../model.js';
import type { StreamingCallDeps } from './streaming-call.js';

/** Shorter than the timeout of a call that another PM has forwarded. */
const TIMEOUT_MS = 8000;

export async function measureTable(
  { env, security, manager }: Pick<StreamingCallDeps, 'env' | 'security' | 'manager'>,
  name: string,
): Promise<MeasureTableResponse> {
  const state = manager.state();
  const table = findTable(state, name);
  if (table === undefined) throw new PmError('NOT_FOUND', `table ${JSON.stringify(name)} does not exist`);
  const byLeader = Map.groupBy(
    table.groups.map(({ groupId }) => groupId),
    (groupId) => manager.nodeRegistry.leaderOf(groupId)?.nodeId,
  );
  const parts = await Promise.all(
    [...byLeader].map(async ([leaderId, groupIds]) => {
      const node = state.nodes.find(({ nodeId }) => nodeId === leaderId);
      if (node === undefined) throw new PmError('UNAVAILABLE', `a slot of table ${name} has no leader`);
      try {
        return await measureOnNode(
          hostPort(node.host, node.peerPort),
          security,
          groupIds,
          env.wallMs() + TIMEOUT_MS,
        );
      } catch (error) {
        throw new PmError('UNAVAILABLE', `node ${node.name}: ${grpcErrorMessage(error)}`);
      }
    }),
  );
  const sum = (field: Exclude<keyof MeasureTableResponse, 'estimated'>): number =>
    parts.reduce((total, part) => total + part[field], 0);
  return {
    keys: sum('keys'),
    bytes: sum('bytes'),
    volatileKeys: sum('volatileKeys'),
    volatileBytes: sum('volatileBytes'),
    estimated: parts.some(({ estimated }) => estimated),
  };
}
