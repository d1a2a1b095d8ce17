/** The gRPC handler for the admin API's streaming `Verify` call (`talus verify`). */
import type { handleServerStreamingCall } from '@grpc/grpc-js';
import type { VerifyRequest, VerifyResponse } from '../../rpc/admin/verify-wire.js';
import { hostPort } from '../../rpc/security/credentials.js';
import { ConsistencyClient } from '../../rpc/services/consistency-service.js';
import { type ProgressStream, type StreamingCallDeps, streamingHandler } from '../services/streaming-call.js';
import { Verification, type VerificationDeps } from './verification.js';

export function verifyHandler(
  deps: StreamingCallDeps,
): handleServerStreamingCall<VerifyRequest, VerifyResponse> {
  return streamingHandler<VerifyRequest, VerifyResponse>(deps, {
    name: 'Verify',
    hasResults: ({ done, problems }) => done || problems.length > 0,
    run: ({ table }, stream) => verify(deps, table, stream),
  });
}

async function verify(
  { env, security, manager }: StreamingCallDeps,
  table: string,
  stream: ProgressStream<VerifyResponse>,
): Promise<void> {
  const client = new ConsistencyClient(security, env);
  const deps: VerificationDeps = {
    env,
    state: () => manager.state(),
    leaderOf: (groupId) => manager.nodeRegistry.leaderOf(groupId)?.nodeId,
    continuePass: ({ host, peerPort }, request) => client.continuePass(hostPort(host, peerPort), request),
    ...stream,
  };
  try {
    await new Verification(deps, table).run();
  } finally {
    client.close();
  }
}
