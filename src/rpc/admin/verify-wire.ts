/**
 * The messages of the admin API's Verify call, which checks that the replicas of each shard hold the same
 * data. The kinds of problem are narrowed to their known values. `relayed` is set by a placement manager that
 * forwards the call to its leader.
 */
import type * as proto from '../generated/admin.js';
import type { WithOptional } from '../grpc/proto.js';

export type VerifyRequest = WithOptional<proto.VerifyRequest, 'relayed'>;

export interface VerifyProblem extends proto.VerifyProblem {
  /**
   * `diverged` means that a minority of the replicas differed and is being rebuilt. `no-majority` means that
   * no majority agrees, so nothing is repaired. `unchecked` means that a replica was not compared.
   */
  readonly kind: 'diverged' | 'no-majority' | 'unchecked';
}

export interface VerifyResponse extends proto.VerifyResponse {
  readonly problems: readonly VerifyProblem[];
}
