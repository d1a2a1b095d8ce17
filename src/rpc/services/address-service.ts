/**
 * The client and server of talus.placement.v1.AddressService. Nodes use it to gossip the addresses that they
 * know, and a caller uses it to find out which node listens at an address.
 */

import { type handleUnaryCall, type Server, type ServiceDefinition, status } from '@grpc/grpc-js';
import type { Env } from '../../runtime/env.js';
import type {
  ExchangeAddressesRequest,
  ExchangeAddressesResponse as ExchangeResponse,
} from '../generated/placement.js';
import { GrpcClient } from '../grpc/grpc-client.js';
import { loadProto, serviceDefinition } from '../grpc/proto.js';
import type { Security } from '../security/credentials.js';

export type { KnownAddresses } from '../generated/placement.js';
export type { ExchangeResponse };
export type ExchangeRequest = Partial<ExchangeAddressesRequest>;

/** Handles an address exchange. Returns undefined if the node has not registered yet. */
export type ExchangeHandler = (request: ExchangeRequest) => ExchangeResponse | undefined;

/** A node registration waits for one such call, and a starting node waits only 1.5 s for its registration. */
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

/**
 * Exchanges addresses with the node at `address`. Resolves to undefined if no node responds there, or if it
 * runs a release without this service.
 */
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
