/** Both ends of talus.placement.v1.AddressService: nodes exchange the addresses that they know, and a caller learns which node listens at an address. */
import { type handleUnaryCall, type Server, type ServiceDefinition, status } from '@grpc/grpc-js';
import type { Env } from '../../runtime/env.js';
import { GrpcClient } from '../grpc/grpc-client.js';
import { loadProto, serviceDefinition } from '../grpc/proto.js';
import type { Security } from '../security/credentials.js';
import type { NodeLocation } from '../transport/address-book.js';

export interface KnownAddresses {
  readonly nodes: readonly NodeLocation[];
  /** The separate placement manager that the sender has a session with, or empty. */
  readonly pmAddress: string;
}

export interface ExchangeRequest {
  readonly clusterId?: string;
  readonly known?: KnownAddresses | null;
}

export interface ExchangeResponse {
  readonly clusterId: string;
  readonly nodeId: number;
  readonly bootId: string;
  readonly known?: KnownAddresses | null;
}

/** Returns undefined while the node has no identity. */
export type ExchangeHandler = (request: ExchangeRequest) => ExchangeResponse | undefined;

/** A registration waits for one such call, and the node that registers at its start waits 1.5 s for the answer. */
const CALL_TIMEOUT_MS = 1000;

let definition: ServiceDefinition | undefined;

function addressService(): ServiceDefinition {
  definition ??= serviceDefinition(
    loadProto('talus/placement/v1/addresses.proto'),
    'talus.placement.v1.AddressService',
  );
  return definition;
}

export function serveAddresses(server: Server, security: Security, handler: ExchangeHandler): void {
  const exchange: handleUnaryCall<ExchangeRequest, ExchangeResponse> = (call, callback) => {
    if (!security.isAuthorized(call.metadata))
      return callback({ code: status.UNAUTHENTICATED, details: 'wrong or missing cluster token' });
    const response = handler(call.request);
    if (response === undefined)
      callback({ code: status.UNAVAILABLE, details: 'the node has not registered yet' });
    else callback(null, response);
  };
  server.addService(addressService(), { ExchangeAddresses: exchange });
}

/** Resolves to undefined if no node answers at `address`, or one of an earlier version does. */
export async function exchangeAddresses(
  address: string,
  { security, env }: { readonly security: Security; readonly env: Pick<Env, 'wallMs'> },
  request: ExchangeRequest = {},
  timeoutMs = CALL_TIMEOUT_MS,
): Promise<ExchangeResponse | undefined> {
  const client = new GrpcClient(addressService(), address, security);
  try {
    return await client.unary<ExchangeResponse>('ExchangeAddresses', request, env.wallMs() + timeoutMs);
  } catch {
    return undefined;
  } finally {
    client.close();
  }
}
