/**
 * The messages and the service definition of the admin API, which the placement manager (PM) serves. The
 * types are generated from proto/talus/admin/v1/admin.proto. Messages with generic names get a prefix here.
 */
import type { ServiceDefinition } from '@grpc/grpc-js';
import type * as proto from '../generated/admin.js';
import { loadProto, type PackageDefinition, serviceDefinition, type WithOptional } from '../grpc/proto.js';

export type * from '../generated/admin.js';
export type {
  GetActivityResponse as AdminActivity,
  GetClusterResponse as AdminCluster,
  Move as AdminMove,
  Node as AdminNode,
  Operation as AdminOperation,
  RemoveNodeResponse as ChangedNode,
  Replica as AdminReplica,
  Risk as AdminRisk,
  Slot as AdminSlot,
  Table as AdminTable,
  TableMode as WireTableMode,
} from '../generated/admin.js';

export const ADMIN_SERVICE = 'talus.admin.v1.AdminService';

export type TransferLeaderRequest = WithOptional<proto.TransferLeaderRequest, 'toNode'>;

export function loadAdminProto(): PackageDefinition {
  return loadProto('talus/admin/v1/admin.proto');
}

export function adminService(): ServiceDefinition {
  return serviceDefinition(loadAdminProto(), ADMIN_SERVICE);
}
