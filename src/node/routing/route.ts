/**
 * The types of a request that a client session routes to a slot (a shard with its own Raft group), and of its
 * outcome. The session's queue (`node/routing/session-queue.ts`) sends these requests.
 */

import type { CommandSpec } from '../../commands/core/command-spec.js';
import type { Reply } from '../../resp/reply.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { Interval } from '../../slot/model/position.js';
import type { Outcome, RejectionReason } from '../../slot/requests/request.js';
import type { UncertainReason } from '../stats/uncertain-replies.js';
import type { Payload } from './payload.js';

export interface Leadership {
  /** The leader's node id, or 0 if no leader is known. */
  readonly nodeId: NodeId;
  readonly term: number;
}

/**
 * The outcome of a request as the client sees it. `rejected` means that the request definitely had no effect.
 */
export type RouteOutcome =
  | Extract<Outcome<Reply>, { kind: 'done' }>
  | { readonly kind: 'rejected'; readonly reason: RejectionReason | 'noLeader' }
  /** The default reason is `unresolved`. */
  | { readonly kind: 'unknown'; readonly reason?: UncertainReason };

export const MOVED: RouteOutcome = { kind: 'rejected', reason: 'moved' };
export const NO_LEADER: RouteOutcome = { kind: 'rejected', reason: 'noLeader' };
/** The delay before a request is sent again, if this node's topology does not explain its rejection yet. */
export const REROUTE_PAUSE_MS = 20;

export interface RouteRequest {
  readonly kind: 'read' | 'write';
  /** Whether to try this node's own replica first, even if it is a follower. Applies to reads only. */
  readonly allowFollowerRead: boolean;
  readonly body: Payload;
  /**
   * Set for a blocking command, such as BLPOP, which may wait in several slots at once. It is the index of
   * this slot's part of the client's call (`node/clients/blocked/blocked-call.ts`).
   */
  readonly waits?: number;
  /** The key range that this node believes the slot owns. Set only for a table that has been split. */
  readonly expectedRange?: Interval | undefined;
  /** Set for a single command of a client. */
  readonly spec?: CommandSpec | undefined;
  /**
   * Receives the outcome. `leader` is the node and term to which the request was last sent, or undefined for a read
   * that was served synchronously, and if contact with that leader was lost in the meantime.
   */
  done(outcome: RouteOutcome, leader?: Leadership): void;
}
