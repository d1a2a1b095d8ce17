/**
 * The gRPC handler for the admin API's streaming `Verify` call (`talus verify`). A placement manager (PM)
 * that is not the leader relays the leader's stream.
 */
import type { handleServerStreamingCall, ServerWritableStream, ServiceDefinition } from '@grpc/grpc-js';
import type { VerifyRequest, VerifyResponse } from '../../rpc/admin/verify-wire.js';
import { GrpcClient } from '../../rpc/grpc/grpc-client.js';
import { hostPort, type Security } from '../../rpc/security/credentials.js';
import { ConsistencyClient } from '../../rpc/services/consistency-service.js';
import type { Env } from '../../runtime/env.js';
import { PmError } from '../errors.js';
import type { Manager } from '../manager.js';
import type { CallDispatcher } from '../services/call-dispatcher.js';
import { Verification, type VerificationDeps } from './verification.js';

export interface VerifyCallDeps {
  readonly env: Env;
  readonly security: Security;
  readonly manager: Manager;
  /** The admin API's service definition, and (in `calls`) its access control. */
  readonly service: ServiceDefinition;
  readonly calls: CallDispatcher;
  otherLeader(): string | undefined;
}

type Call = ServerWritableStream<VerifyRequest, VerifyResponse>;

export function verifyHandler(
  deps: VerifyCallDeps,
): handleServerStreamingCall<VerifyRequest, VerifyResponse> {
  const serve = async (call: Call): Promise<void> => {
    deps.calls.authenticate(call.metadata);
    const leader = deps.otherLeader();
    await (leader === undefined ? verify(deps, call) : relay(deps, call, leader));
  };
  return (call) => {
    serve(call).then(
      () => call.end(),
      (error: unknown) => call.emit('error', deps.calls.toGrpcStatus('Verify', error)),
    );
  };
}

async function verify({ env, security, manager }: VerifyCallDeps, call: Call): Promise<void> {
  const client = new ConsistencyClient(security, env);
  const deps: VerificationDeps = {
    env,
    state: () => manager.state(),
    leaderOf: (groupId) => manager.nodeRegistry.leaderOf(groupId)?.nodeId,
    continuePass: ({ host, peerPort }, request) => client.continuePass(hostPort(host, peerPort), request),
    report: (progress) => send(call, progress),
    isCancelled: () => call.cancelled,
  };
  try {
    await new Verification(deps, call.request.table).run();
  } finally {
    client.close();
  }
}

async function relay({ service, security }: VerifyCallDeps, call: Call, leader: string): Promise<void> {
  // Relay only once, so that two PMs that each consider the other the leader do not pass the call back and
  // forth.
  if (call.request.relayed) throw new PmError('UNAVAILABLE', 'PM leadership is changing; try again');
  const client = new GrpcClient(service, leader, security);
  try {
    for await (const progress of client.stream<VerifyResponse>('Verify', {
      ...call.request,
      relayed: true,
    })) {
      if (call.cancelled) return;
      send(call, progress);
    }
  } finally {
    client.close();
  }
}

/**
 * Sends a progress message. Messages without results are dropped while the caller is not reading, so that the
 * stream's buffer stays small.
 */
function send(call: Call, progress: VerifyResponse): void {
  const isNeeded = progress.done || progress.problems.length > 0;
  if (!call.cancelled && (isNeeded || !call.writableNeedDrain)) call.write(progress);
}
