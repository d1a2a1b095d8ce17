/** The messages and the service definition of talus.join.v1.TrustService, which rotates the cluster's CA. */
import type { ServiceDefinition } from '@grpc/grpc-js';
import { loadProto, serviceDefinition } from '../../rpc/grpc/proto.js';

export type {
  GetMemberKeyResponse,
  RotateResponse,
  SyncTrustRequest,
  SyncTrustResponse,
} from '../../rpc/generated/join.js';

export function trustService(): ServiceDefinition {
  return serviceDefinition(loadProto('talus/join/v1/trust.proto'), 'talus.join.v1.TrustService');
}
