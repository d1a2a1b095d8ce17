/**
 * PM's refusals: a gRPC status and a sentence for the caller. Thrown anywhere below the services, sent by them.
 * Anything else that is thrown is a bug of PM and answers INTERNAL.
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
    /** For UNAVAILABLE: where the leading PM listens. */
    readonly leaderAddress?: string,
  ) {
    super(message);
  }

  get grpcStatus(): number {
    return status[this.code];
  }
}
