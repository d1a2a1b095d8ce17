/**
 * The messages and the service definition of talus.join.v1.JoinService, through which a new node joins a
 * cluster.
 */

import type { ServiceDefinition } from '@grpc/grpc-js';
import type * as proto from '../rpc/generated/join.js';
import type { WithOptional } from '../rpc/grpc/proto.js';
import { loadProto, serviceDefinition } from '../rpc/grpc/proto.js';

export type { GetTimeResponse, JoinResponse } from '../rpc/generated/join.js';
export type JoinRequest = WithOptional<proto.JoinRequest, 'host' | 'port'>;

export function joinService(): ServiceDefinition {
  return serviceDefinition(loadProto('talus/join/v1/join.proto'), 'talus.join.v1.JoinService');
}
