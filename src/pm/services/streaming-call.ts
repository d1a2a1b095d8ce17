/**
 * The common path of the admin API's streaming calls, which report the progress of long-running work:
 * authentication, relaying, and conversion of errors to gRPC statuses. A placement manager (PM) that is not
 * the leader relays the leader's stream.
 */
import type { handleServerStreamingCall, ServerWritableStream, ServiceDefinition } from '@grpc/grpc-js';
import { GrpcClient } from '../../rpc/grpc/grpc-client.js';
import type { Security } from '../../rpc/security/credentials.js';
import type { Env } from '../../runtime/env.js';
import { PmError } from '../errors.js';
import type { Manager } from '../manager.js';
import type { CallDispatcher } from './call-dispatcher.js';

export interface StreamingCallDeps {
  readonly env: Env;
  readonly security: Security;
  readonly manager: Manager;
  /** The admin API's service definition, and (in `calls`) its access control. */
  readonly service: ServiceDefinition;
  readonly calls: CallDispatcher;
  otherLeader(): string | undefined;
}

export interface ProgressStream<Response> {
  report(progress: Response): void;
  isCancelled(): boolean;
}

export interface StreamingMethod<Request, Response> {
  readonly name: string;
  /** Messages without results are dropped while the caller is not reading, so that the buffer stays small. */
  hasResults(progress: Response): boolean;
  /** Does the work. Called only on the PM leader. */
  run(request: Request, stream: ProgressStream<Response>): Promise<void>;
}

export function streamingHandler<Request extends { readonly relayed?: boolean }, Response>(
  deps: StreamingCallDeps,
  method: StreamingMethod<Request, Response>,
): handleServerStreamingCall<Request, Response> {
  const serve = async (call: ServerWritableStream<Request, Response>): Promise<void> => {
    deps.calls.authenticate(call.metadata);
    const stream: ProgressStream<Response> = {
      report: (progress) => {
        if (!call.cancelled && (method.hasResults(progress) || !call.writableNeedDrain)) call.write(progress);
      },
      isCancelled: () => call.cancelled,
    };
    const leader = deps.otherLeader();
    if (leader === undefined) return method.run(call.request, stream);
    // Relay only once, so that two PMs that each consider the other the leader do not pass the call back and
    // forth.
    if (call.request.relayed) throw new PmError('UNAVAILABLE', 'PM leadership is changing; try again');
    const client = new GrpcClient(deps.service, leader, deps.security);
    try {
      for await (const progress of client.stream<Response>(method.name, { ...call.request, relayed: true })) {
        if (call.cancelled) return;
        stream.report(progress);
      }
    } finally {
      client.close();
    }
  };
  return (call) => {
    serve(call).then(
      () => call.end(),
      (error: unknown) => call.emit('error', deps.calls.toGrpcStatus(method.name, error)),
    );
  };
}
