/**
 * The client and server of talus.placement.v1.TopologyService, which is used to recover a cluster that has
 * lost its placement manager (PM). A node returns its own copy of the topology and the key ranges of its
 * replicas, from which the metadata can be rebuilt, and accepts the new PM's address. Each node serves it on
 * its peer port.
 */

import type {
  handleUnaryCall,
  ServiceDefinition,
  ServiceError,
  UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { status } from '@grpc/grpc-js';
import { describeUnsupportedPeer } from '../../cluster/peer-support.js';
import type { ReplicaRange } from '../../cluster/replica-range.js';
import type { Topology } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import type {
  BeginManagerRequest,
  FollowPmRequest,
  GetTopologyResponse,
  ListRangesResponse,
} from '../generated/placement.js';
import { GrpcClient } from '../grpc/grpc-client.js';
import { loadProto, serviceDefinition, type WithOptional } from '../grpc/proto.js';
import { decodeReplicaRange, encodeReplicaRange } from '../placement/replica-range-wire.js';
import { decodeTopology, encodeTopology } from '../placement/topology-wire.js';
import type { Security } from '../security/credentials.js';

const CALL_TIMEOUT_MS = 5000;
/** Matches the host of a PM that listens on all addresses of its machine. */
const WILDCARD_HOST = /^(0\.0\.0\.0|\[::\])(?=:)/;

export function topologyService(): ServiceDefinition {
  const loaded = loadProto('talus/placement/v1/topology.proto');
  return serviceDefinition(loaded, 'talus.placement.v1.TopologyService');
}

/** Returns the server's handlers. `topology` returns undefined while the node has no topology. */
export function topologyHandlers(
  security: Security,
  topology: () => Topology | undefined,
  followPm: (address: string, epoch: number) => void = () => {},
  /**
   * Starts the PM that is built into this node. The given topology contains a new Raft group (the *metadata
   * slot*) in which that PM stores its metadata. Rejects with the reason if it cannot.
   */
  beginManager: (topology: Topology) => Promise<void> = async () => {
    throw new Error('the node does not run a built-in PM');
  },
  listRanges: () => Promise<readonly ReplicaRange[]> = async () => [],
): UntypedServiceImplementation {
  const handleGetTopology: handleUnaryCall<object, GetTopologyResponse> = (call, callback) => {
    if (!security.isAuthorized(call.metadata)) {
      callback({ code: status.UNAUTHENTICATED, details: 'wrong or missing cluster token' });
      return;
    }
    const current = topology();
    if (current === undefined)
      callback({ code: status.UNAVAILABLE, details: 'the node has no topology yet' });
    else callback(null, { topology: encodeTopology(current) });
  };
  const handleListRanges: handleUnaryCall<object, ListRangesResponse> = (call, callback) => {
    if (!security.isAuthorized(call.metadata))
      return callback({ code: status.UNAUTHENTICATED, details: 'wrong or missing cluster token' });
    listRanges().then(
      (ranges) => callback(null, { replicas: ranges.map(encodeReplicaRange) }),
      (error: Error) => callback({ code: status.UNAVAILABLE, details: error.message }),
    );
  };
  /**
   * Directs the node to the PM at `address`, whose metadata has the version `epoch`. A wildcard host is
   * replaced with the address from which the call came.
   */
  const handleFollowPm: handleUnaryCall<FollowPmRequest, object> = (call, callback) => {
    const { address, clusterId, epoch } = call.request;
    if (!security.isAuthorized(call.metadata))
      return callback({ code: status.UNAUTHENTICATED, details: 'wrong or missing cluster token' });
    if (topology()?.clusterId !== clusterId)
      return callback({ code: status.FAILED_PRECONDITION, details: 'the node belongs to another cluster' });
    followPm(address.replace(WILDCARD_HOST, parseHost(call.getPeer())), epoch);
    callback(null, {});
  };
  const handleBeginManager: handleUnaryCall<BeginManagerRequest, object> = (call, callback) => {
    if (!security.isAuthorized(call.metadata))
      return callback({ code: status.UNAUTHENTICATED, details: 'wrong or missing cluster token' });
    beginManager(decodeTopology(call.request.topology!)).then(
      () => callback(null, {}),
      (error: Error) => callback({ code: status.FAILED_PRECONDITION, details: error.message }),
    );
  };
  return {
    GetTopology: handleGetTopology,
    ListRanges: handleListRanges,
    FollowPm: handleFollowPm,
    BeginManager: handleBeginManager,
  };
}

/** Returns the host part of an address such as `10.0.0.1:5342` or `[::1]:5342`. */
function parseHost(peer: string): string {
  return peer.slice(0, peer.lastIndexOf(':'));
}

/** Fetches the topology from the node with the peer address `address`. Rejects with a `ServiceError`. */
export async function fetchTopology(address: string, security: Security, env: Env): Promise<Topology> {
  const response = await callNode<GetTopologyResponse>(address, security, env, 'GetTopology', {});
  return decodeTopology(response.topology!);
}

/** Fetches the key ranges of a node's replicas. */
export function fetchRanges(address: string, security: Security, env: Env): Promise<readonly ReplicaRange[]> {
  return callNode<ListRangesResponse>(address, security, env, 'ListRanges', {}).then(
    ({ replicas }) => replicas.map(decodeReplicaRange),
    (error: ServiceError) => {
      throw error.code === status.UNIMPLEMENTED ? new Error(describeUnsupportedPeer('the node')) : error;
    },
  );
}

/** Sends PM's address to a node. */
export async function announcePmAddress(
  address: string,
  pm: WithOptional<FollowPmRequest, 'epoch'>,
  security: Security,
  env: Env,
): Promise<void> {
  await callNode(address, security, env, 'FollowPm', pm);
}

/**
 * Sends a node a topology with a new metadata slot, so that it starts its built-in PM. Rejects with a
 * `ServiceError`.
 */
export async function bootstrapManagerAt(
  address: string,
  topology: Topology,
  security: Security,
  env: Env,
): Promise<void> {
  await callNode(address, security, env, 'BeginManager', { topology: encodeTopology(topology) });
}

async function callNode<Result>(
  address: string,
  security: Security,
  env: Env,
  method: string,
  request: object,
): Promise<Result> {
  const client = new GrpcClient(topologyService(), address, security);
  try {
    return await client.unary<Result>(method, request, env.wallMs() + CALL_TIMEOUT_MS);
  } finally {
    client.close();
  }
}
