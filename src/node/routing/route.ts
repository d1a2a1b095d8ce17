/**
 * The types of a request that a client session routes to a slot (a shard with its own Raft group), and of its
 * outcome. The session's queue (`node/routing/session-queue.ts`) sends these requests.
 *
 * If a split or merge has moved a request's keys, the slot rejects it as `moved`, and the queue reroutes it
 * to the new slot. Meanwhile the queue holds back the session's later requests to preserve their order. This
 * is called the session's hold.
 */

import type { TableInfo } from '../../cluster/topology.js';
import type { Args, CommandSpec } from '../../commands/core/command-spec.js';
import type { Request } from '../../commands/core/command-table.js';
import type { Reply } from '../../resp/reply.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { Interval } from '../../slot/model/position.js';
import type { RejectionReason } from '../../slot/requests/request.js';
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
  /** For a write, `logPosition` is the index and term of its entry in the group's log. */
  | { readonly kind: 'done'; readonly replies: readonly Reply[]; readonly logPosition?: LogPosition }
  | { readonly kind: 'rejected'; readonly reason: RejectionReason | 'noLeader' }
  /** The default reason is `unresolved`. */
  | { readonly kind: 'unknown'; readonly reason?: UncertainReason };

export const MOVED: RouteOutcome = { kind: 'rejected', reason: 'moved' };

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
  /**
   * Allows the request to be rerouted if a split or merge has moved its keys. Without this field or
   * `retryAsDistTxn`, the outcome is then `MOVED`.
   */
  readonly command?: RoutedCommand;
  /**
   * Reroutes a transaction whose keys have moved. It is called when the request is next in line for
   * rerouting, and must send through `bypassHold`.
   */
  readonly retryAsDistTxn?: () => Promise<RouteOutcome>;
  /**
   * Whether the request bypasses its session's hold. This is needed when the held requests are waiting for
   * it, as with the replacement for a rerouted command.
   */
  readonly skipsHold?: boolean;
  /**
   * Receives the outcome. For a single-slot command, `node/clients/slot-requests.ts` turns it into the
   * client's reply. `leader` is the node and term to which the request was last sent, or undefined for a read
   * that was served synchronously, and if contact with that leader was lost in the meantime.
   */
  done(outcome: RouteOutcome, leader?: Leadership): void;
}

/** A client's command and the slot to which it was sent. */
export interface RoutedCommand {
  readonly sender: CommandSender;
  readonly table: TableInfo;
  readonly slot: number;
  readonly spec: CommandSpec;
  readonly argv: Args;
  /** The deadline for rerouting, or undefined if the command has not been rerouted yet. */
  readonly rerouteDeadlineMs: number | undefined;
}

/**
 * Creates the requests for a rerouted command (`node/clients/slot-requests.ts`). Both methods bypass the
 * session's hold.
 */
export interface CommandSender {
  route(
    table: TableInfo,
    slot: number,
    spec: CommandSpec,
    argv: Args,
    done: (outcome: RouteOutcome) => void,
    rerouteDeadlineMs: number,
  ): void;
  runAsDistTxn(table: TableInfo, request: Request): Promise<RouteOutcome>;
}
