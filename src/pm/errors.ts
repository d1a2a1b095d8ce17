/**
 * The error type of the placement manager (PM): a gRPC status code and a message for the caller. Any PM code
 * may throw it, and the gRPC services return it to the client. Any other exception is a bug in PM and is
 * returned as `INTERNAL`.
 */
import { status } from '@grpc/grpc-js';

export type PmErrorCode =
  | 'INVALID_ARGUMENT'
  | 'NOT_FOUND'
  | 'ALREADY_EXISTS'
  | 'FAILED_PRECONDITION'
  | 'UNAUTHENTICATED'
  | 'UNAVAILABLE'
  | 'DATA_LOSS'
  | 'DEADLINE_EXCEEDED';

export class PmError extends Error {
  override readonly name = 'PmError';

  constructor(
    readonly code: PmErrorCode,
    message: string,
    /** The address of the PM leader, which may accompany an `UNAVAILABLE` error. */
    readonly leaderAddress?: string,
  ) {
    super(message);
  }

  get grpcStatus(): number {
    return status[this.code];
  }
}
