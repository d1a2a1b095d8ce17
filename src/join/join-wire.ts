/**
 * The messages and the service definition of talus.join.v1.JoinService, through which a new node joins a
 * cluster.
 */
import type { ServiceDefinition } from '@grpc/grpc-js';
import { loadProto, serviceDefinition } from '../rpc/grpc/proto.js';

export interface JoinRequest {
  readonly secret: Buffer;
  readonly name: string;
  readonly isNameChosen: boolean;
  /** The address and the RESP port of the new node. Earlier releases send neither. */
  readonly host?: string;
  readonly port?: number;
}

export interface JoinResponse {
  readonly name: string;
  readonly clusterToken: string;
  readonly authorityCertificate: string;
  readonly authorityKey: string;
  readonly managers: readonly string[];
  /** True if the cluster uses the built-in placement manager, which runs inside the nodes. */
  readonly nodesCarryManager: boolean;
}

export function joinService(): ServiceDefinition {
  return serviceDefinition(loadProto('talus/join/v1/join.proto'), 'talus.join.v1.JoinService');
}
