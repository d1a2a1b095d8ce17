/**
 * What every unary call goes through: it is admitted, then forwarded to the leading PM or answered here; errors become statuses.
 *
 *   not admitted          UNAUTHENTICATED
 *   another PM leads      the call is passed on, once; a read falls back to what this PM knows when the leader is unreachable
 *   a PmError             its status and sentence
 *   anything else         INTERNAL, and the log
 */
import {
  type handleUnaryCall,
  Metadata,
  type ServiceDefinition,
  type ServiceError,
  status,
} from '@grpc/grpc-js';
import { GrpcClient, grpcErrorMessage } from '../../rpc/grpc/grpc-client.js';
import { LEADER_ADDRESS_HEADER } from '../../rpc/placement/placement-wire.js';
import type { Security } from '../../rpc/security/credentials.js';
import type { Env, Timer } from '../../runtime/env.js';
import { PmError } from '../errors.js';

export interface CallDispatcherOptions {
  readonly service: ServiceDefinition;
  readonly security: Security;
  readonly env: Env;
  readonly tokenRequired: boolean;
  /** Address of the leading PM, if it is another one. */
  otherLeader(): string | undefined;
}

export interface CallKind {
  /** Changes nothing: may be answered from memory when the leader cannot be asked. */
  readonly isRead: boolean;
  /** Asks about this process, so it is never forwarded. */
  readonly isLocal?: true;
}

export const READ: CallKind = { isRead: true };
export const LOCAL: CallKind = { isRead: true, isLocal: true };
export const WRITE: CallKind = { isRead: false };

/** Marks a forwarded call: two PMs that take each other for the leader would send it back and forth. */
const FORWARDED_HEADER = 'talus-forwarded';
/** Longer than the longest wait of any handler. */
const FORWARD_TIMEOUT_MS = 9000;
/** How long a forwarded call is still awaited after its PM has lost leadership. If that machine lost power, the call would hang for many seconds. */
const DEPOSED_LEADER_GRACE_MS = 300;
const LEADER_POLL_MS = 100;

export class CallDispatcher {
  private readonly channels = new Map<string, GrpcClient>();

  constructor(private readonly options: CallDispatcherOptions) {}

  unary<Request extends object, Response>(
    method: string,
    kind: CallKind,
    handler: (request: Request) => Promise<Response> | Response,
  ): handleUnaryCall<Request, Response> {
    return (call, callback) => {
      this.run(method, kind, handler, call.request, call.metadata).then(
        (response) => callback(null, response),
        (error: unknown) => callback(this.toGrpcStatus(method, error)),
      );
    };
  }

  close(): void {
    for (const channel of this.channels.values()) channel.close();
    this.channels.clear();
  }

  /** The gRPC status for an error. Its metadata has the leading PM's address if the error names one. */
  toGrpcStatus(method: string, error: unknown): { code: number; details: string; metadata?: Metadata } {
    if (error instanceof PmError) {
      const metadata = new Metadata();
      if (error.leaderAddress !== undefined) metadata.set(LEADER_ADDRESS_HEADER, error.leaderAddress);
      return { code: error.grpcStatus, details: error.message, metadata };
    }
    if (isServiceError(error)) return { code: error.code, details: grpcErrorMessage(error) };
    const stack = error instanceof Error ? error.stack : undefined;
    this.options.env.log.error('call failed', { method, error: String(error), stack });
    return { code: status.INTERNAL, details: 'internal error; see the PM log for details' };
  }

  authenticate(metadata: Metadata): void {
    if (!this.options.tokenRequired || this.options.security.isAuthorized(metadata)) return;
    throw new PmError(
      'UNAUTHENTICATED',
      'the cluster token is missing or incorrect (expected the header "authorization: Bearer <token>")',
    );
  }

  private async run<Request extends object, Response>(
    method: string,
    kind: CallKind,
    handler: (request: Request) => Promise<Response> | Response,
    request: Request,
    metadata: Metadata,
  ): Promise<Response> {
    this.authenticate(metadata);
    const leader = this.options.otherLeader();
    if (leader === undefined || kind.isLocal || metadata.get(FORWARDED_HEADER).length > 0)
      return handler(request);
    try {
      return await this.forward<Response>(leader, method, request);
    } catch (error) {
      const isLeaderUnavailable = isServiceError(error)
        ? error.code === status.UNAVAILABLE
        : error instanceof PmError;
      if (!kind.isRead || !isLeaderUnavailable) throw error;
      return handler(request);
    }
  }

  private forward<Response>(leader: string, method: string, request: object): Promise<Response> {
    const { service, security, env } = this.options;
    let channel = this.channels.get(leader);
    if (channel === undefined) {
      // Leaders change seldom, so only the present one's channel is kept.
      this.close();
      channel = new GrpcClient(service, leader, security);
      this.channels.set(leader, channel);
    }
    const deadlineMs = env.wallMs() + FORWARD_TIMEOUT_MS;
    return this.failIfLeaderChanges(
      leader,
      channel.unary(method, request, deadlineMs, { [FORWARDED_HEADER]: '1' }),
    );
  }

  /** Waits for a forwarded call, but rejects `DEPOSED_LEADER_GRACE_MS` after the PM that it went to has lost leadership. */
  private failIfLeaderChanges<Response>(leader: string, call: Promise<Response>): Promise<Response> {
    const { env } = this.options;
    let timer: Timer | undefined;
    const deposed = new Promise<never>((_resolve, reject) => {
      const reason = `outcome unknown: the change may have been applied, but the PM at ${leader} lost leadership before it replied`;
      const poll = (): void => {
        timer =
          this.options.otherLeader() === leader
            ? env.after(LEADER_POLL_MS, poll)
            : env.after(DEPOSED_LEADER_GRACE_MS, () => reject(new PmError('UNAVAILABLE', reason)));
      };
      poll();
    });
    return Promise.race([call, deposed]).finally(() => timer?.cancel());
  }
}

function isServiceError(error: unknown): error is ServiceError {
  return error instanceof Error && 'code' in error && typeof error.code === 'number' && 'metadata' in error;
}
