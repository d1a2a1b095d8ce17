/**
 * Asks the placement managers, before a node touches its data folder, whether they know the folder as this node's. If none answers, the node starts
 * anyway. A node that may found a cluster asks them whether there is one.
 */
import { status } from '@grpc/grpc-js';
import type { Env } from '../../runtime/env.js';
import { GrpcClient, grpcErrorMessage } from '../grpc/grpc-client.js';
import type { Security } from '../security/credentials.js';
import {
  type GetMembershipResponse,
  placementService,
  type RegisterRequest,
  type RegisterResponse,
} from './placement-wire.js';

/** All addresses are asked at once; a start waits no longer than this for the first that answers. */
const CALL_TIMEOUT_MS = 1500;

/** A PM's reason to refuse the folder; undefined when none refuses, or none answers. */
export async function checkRegistration(
  options: { readonly addresses: readonly string[]; readonly security: Security; readonly env: Env },
  request: RegisterRequest,
): Promise<string | undefined> {
  const { addresses, security, env } = options;
  const service = placementService();
  const registerAt = async (address: string): Promise<string | undefined> => {
    const client = new GrpcClient(service, address, security);
    try {
      await client.unary<RegisterResponse>('Register', request, env.wallMs() + CALL_TIMEOUT_MS);
      return undefined;
    } catch (error) {
      if (isRegistrationRejected(error)) return grpcErrorMessage(error);
      throw error;
    } finally {
      client.close();
    }
  };
  return Promise.any(addresses.map(registerAt)).catch(() => undefined);
}

/** Whether PM refuses the folder: it is another cluster's, unknown under this key, or an older copy. */
export function isRegistrationRejected(error: unknown): boolean {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  return code === status.FAILED_PRECONDITION || code === status.DATA_LOSS;
}

/** Whether the process at a manager's address belongs to a cluster. */
export type Membership =
  | { readonly state: 'member' | 'new' }
  | { readonly state: 'unknown'; readonly address: string; readonly why: string };

export async function fetchMembership(address: string, security: Security, env: Env): Promise<Membership> {
  const client = new GrpcClient(placementService(), address, security);
  try {
    const deadlineMs = env.wallMs() + CALL_TIMEOUT_MS;
    const { clusterId } = await client.unary<GetMembershipResponse>('GetMembership', {}, deadlineMs);
    return { state: clusterId === '' ? 'new' : 'member' };
  } catch (error) {
    return { state: 'unknown', address, why: grpcErrorMessage(error) };
  } finally {
    client.close();
  }
}
