/**
 * Startup checks against the placement manager (PM). Before a node modifies its data directory, it asks PM
 * whether the directory really belongs to this node. If no PM responds, the node starts anyway. A node that
 * may bootstrap a new cluster also asks whether one already exists.
 */

import { status } from '@grpc/grpc-js';
import { describeUnsupportedPeer, isSupportedPeer } from '../../cluster/peer-support.js';
import type { Topology } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import { GrpcClient, grpcErrorMessage } from '../grpc/grpc-client.js';
import type { Security } from '../security/credentials.js';
import {
  type GetMembershipResponse,
  placementService,
  type RegisterRequest,
  type RegisterResponse,
} from './placement-wire.js';

/** All addresses are queried in parallel. Startup waits at most this long for the first response. */
const CALL_TIMEOUT_MS = 1500;

/**
 * Returns PM's reason for rejecting the data directory, or undefined if PM accepts it or no PM responds. A node that is
 * upgraded in a cluster that is too old is rejected too, while its previous release can still read the directory.
 */
export async function checkRegistration(
  options: { readonly addresses: readonly string[]; readonly security: Security; readonly env: Env },
  request: RegisterRequest,
  topology: Topology | undefined,
): Promise<string | undefined> {
  const { addresses, security, env } = options;
  const service = placementService();
  const registerAt = async (address: string): Promise<string | undefined> => {
    const client = new GrpcClient(service, address, security);
    try {
      const { featureLevel } = await client.unary<RegisterResponse>(
        'Register',
        request,
        env.wallMs() + CALL_TIMEOUT_MS,
      );
      const isSupported = topology === undefined || isSupportedPeer(featureLevel, topology.featureLevel);
      return isSupported ? undefined : describeUnsupportedPeer('PM or some node');
    } catch (error) {
      if (isRegistrationRejected(error)) return grpcErrorMessage(error);
      throw error;
    } finally {
      client.close();
    }
  };
  return Promise.any(addresses.map(registerAt)).catch(() => undefined);
}

/**
 * Returns true if PM rejected the data directory because it belongs to another cluster, is unknown under this
 * registration key, or is a stale copy.
 */
export function isRegistrationRejected(error: unknown): boolean {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  return code === status.FAILED_PRECONDITION || code === status.DATA_LOSS;
}

/** Whether the process at a PM address already belongs to a cluster. */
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
