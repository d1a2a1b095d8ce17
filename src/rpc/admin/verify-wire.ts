/** The messages of the admin API's Verify call, with the kinds of problem narrowed to their known values. */
import type * as proto from '../generated/admin.js';
import type { WithOptional } from '../grpc/proto.js';

export type VerifyRequest = WithOptional<proto.VerifyRequest, 'relayed'>;

export interface VerifyProblem extends proto.VerifyProblem {
  readonly kind: 'diverged' | 'no-majority' | 'unchecked';
}

export interface VerifyResponse extends proto.VerifyResponse {
  readonly problems: readonly VerifyProblem[];
}
