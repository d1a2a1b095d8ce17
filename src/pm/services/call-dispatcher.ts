/**
 * The common path of every unary gRPC call to the placement manager (PM): authentication, forwarding to the
 * PM leader, and conversion of errors to gRPC statuses.
 *
 * - A call that fails authentication returns `UNAUTHENTICATED`.
 * - If another PM is the leader, the call is forwarded, at most once. If the leader is unreachable, a read is
 *   served from this PM's cached state.
 * - A `PmError` is returned with its status code and message.
 * - Any other error is logged and returned as `INTERNAL`.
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
  /** Returns the address of the PM leader, if that is a different PM. */
  otherLeader(): string | undefined;
}

export interface CallKind {
  /** True if the call changes nothing, so it may be served from memory when the leader is unreachable. */
  readonly isRead: boolean;
  /** True if the call concerns this process, so it is never forwarded. */
  readonly isLocal?: true;
}

export const READ: CallKind = { isRead: true };
export const LOCAL: CallKind = { isRead: true, isLocal: true };
export const WRITE: CallKind = { isRead: false };

/**
 * Marks a call as forwarded. Without it, two PMs that each consider the other the leader would forward the
 * call back and forth.
 */
const FORWARDED_HEADER = 'talus-forwarded';
/** Longer than the longest wait in any handler. */
const FORWARD_TIMEOUT_MS = 9000;
/**
 * How long to keep waiting for a forwarded call after its target has lost leadership. If that machine lost
 * power, the call would otherwise hang for many seconds.
 */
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

  /**
   * Converts an error to a gRPC status. If the error identifies the PM leader, its address is included in the
   * status metadata.
   */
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
      // The leader rarely changes, so keep a channel only to the current one.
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

  /**
   * Waits for a forwarded call, but rejects `DEPOSED_LEADER_GRACE_MS` after its target has lost leadership.
   */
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
