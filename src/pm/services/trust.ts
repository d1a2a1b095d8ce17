/**
 * Serves `talus.join.v1.TrustService` on the port of a built-in placement manager (PM), and gives the node's
 * trust agent (`join/rotation/trust-agent.ts`) its view of the cluster.
 */
import { type handleServerStreamingCall, type Server, status } from '@grpc/grpc-js';
import type { Topology } from '../../cluster/topology.js';
import type { TrustAgent } from '../../join/rotation/trust-agent.js';
import type { ClusterView } from '../../join/rotation/trust-exchange.js';
import { type RotateResponse, type SyncTrustRequest, trustService } from '../../join/rotation/trust-wire.js';
import { managerAddress } from '../../rpc/placement/manager-addresses.js';
import type { Security } from '../../rpc/security/credentials.js';
import type { Env } from '../../runtime/env.js';
import { PmError } from '../errors.js';
import { CallDispatcher, LOCAL } from './call-dispatcher.js';

export interface TrustViewSource extends Pick<ClusterView, 'nodeId' | 'clusterId' | 'isReachable'> {
  topology(): Topology;
  usesBuiltInPm(): boolean;
}

export function createClusterView(source: TrustViewSource): ClusterView {
  return {
    ...source,
    members: () =>
      source.topology().nodes.map((node) => ({
        nodeId: node.nodeId,
        name: node.name,
        address: managerAddress(node),
      })),
    unsupportedReason: () => {
      if (source.usesBuiltInPm()) return undefined;
      return 'the cluster uses a standalone placement manager; run `talus pm move --to-nodes` first';
    },
  };
}

/** `uncertified` is the server for callers without a trusted certificate. It serves only `SyncTrust`. */
export function serveTrust(
  agent: TrustAgent,
  { server, uncertified }: { readonly server: Server; readonly uncertified: Server | undefined },
  deps: { readonly security: Security; readonly env: Env },
): void {
  const service = trustService();
  const common = { ...deps, service, otherLeader: () => undefined };
  const calls = new CallDispatcher({ ...common, tokenRequired: true });
  const anonymousCalls = new CallDispatcher({ ...common, tokenRequired: false });
  const syncTrust = anonymousCalls.unary('SyncTrust', LOCAL, async (request: SyncTrustRequest) => {
    const response = await agent.handleSync(request);
    if (response !== undefined) return response;
    throw new PmError('UNAUTHENTICATED', 'the caller is not a known member of this cluster');
  });
  const rotate: handleServerStreamingCall<object, RotateResponse> = async (call) => {
    try {
      calls.authenticate(call.metadata);
      await agent.rotate((text) => void (call.cancelled || call.write({ text })));
      call.end();
    } catch (error) {
      const code = error instanceof PmError ? error.grpcStatus : status.FAILED_PRECONDITION;
      call.emit('error', { code, details: (error as Error).message });
    }
  };
  server.addService(service, {
    GetMemberKey: calls.unary('GetMemberKey', LOCAL, () => agent.getMemberKey()),
    SyncTrust: syncTrust,
    Rotate: rotate,
  });
  uncertified?.addService({ SyncTrust: service.SyncTrust! }, { SyncTrust: syncTrust });
}
