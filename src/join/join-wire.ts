/** talus.join.v1.JoinService as both ends see it: how a new machine comes into a cluster. */
import type { ServiceDefinition } from '@grpc/grpc-js';
import { loadProto, serviceDefinition } from '../rpc/grpc/proto.js';

export interface JoinRequest {
  readonly secret: Buffer;
  readonly name: string;
  readonly isNameChosen: boolean;
  /** The address and the RESP port of the new node. Earlier versions send neither. */
  readonly host?: string;
  readonly port?: number;
}

export interface JoinResponse {
  readonly name: string;
  readonly clusterToken: string;
  readonly authorityCertificate: string;
  readonly authorityKey: string;
  readonly managers: readonly string[];
  readonly nodesCarryManager: boolean;
}

export function joinService(): ServiceDefinition {
  return serviceDefinition(loadProto('talus/join/v1/join.proto'), 'talus.join.v1.JoinService');
}
