/** What a session asks of a slot, and how that ends. */

import type { TableInfo } from '../../cluster/topology.js';
import type { Args, CommandSpec } from '../../commands/core/command-spec.js';
import type { Request } from '../../commands/core/command-table.js';
import type { Reply } from '../../resp/reply.js';
import type { LogPosition } from '../../slot/apply/applier.js';
import type { Interval } from '../../slot/model/position.js';
import type { RejectionReason } from '../../slot/requests/request.js';
import type { Leadership } from './forwarder.js';
import type { Payload } from './payload.js';

/** How a request ended for the client. `refused`: definitely not done. */
export type RouteOutcome =
  /** `at`: a write's position in its group's log. */
  | { readonly kind: 'done'; readonly replies: readonly Reply[]; readonly logPosition?: LogPosition }
  | { readonly kind: 'refused'; readonly reason: RejectionReason | 'noLeader' }
  | { readonly kind: 'unknown' };

export const MOVED: RouteOutcome = { kind: 'refused', reason: 'moved' };

export interface RouteRequest {
  readonly kind: 'read' | 'write';
  /** Try this node's own replica first, if it has one. For reads only. */
  readonly allowFollowerRead: boolean;
  readonly body: Payload;
  /** Set for a blocking command: the number of this part of the client's call (node/clients/blocked/blocked-call.ts). */
  readonly waits?: number;
  /** The interval of keys that this node believes the slot to have; only for a table that has been split. */
  readonly expectedRange?: Interval | undefined;
  /** With this the request follows its keys when a split or merge has moved them. Without it or `retryAsDistTxn` the outcome is `MOVED`. */
  readonly command?: RoutedCommand;
  /** How a transaction follows its keys. It is called when the request is next to be rerouted, and must send through `bypassHold`. */
  readonly retryAsDistTxn?: () => Promise<RouteOutcome>;
  /** The request skips its session's hold, because the held requests wait for it, as they do for the stand-in of a rerouted command. */
  readonly skipsHold?: boolean;
  /**
   * Takes the outcome. For a command on one slot, `SlotRequests.runOnSlot` (clients/slot-requests.ts) turns it into the client's reply.
   * `leader`: the node and term that the request was last sent to; undefined for a read that was answered synchronously.
   */
  done(outcome: RouteOutcome, leader?: Leadership): void;
}

/** A client's command, and the slot that it was sent to. */
export interface RoutedCommand {
  readonly sender: CommandSender;
  readonly table: TableInfo;
  readonly slot: number;
  readonly spec: CommandSpec;
  readonly argv: Args;
  /** The deadline for following its keys; undefined if the command has not been rerouted yet. */
  readonly rerouteDeadlineMs: number | undefined;
}

/** Makes the requests for a rerouted command (clients/slot-requests.ts). Both methods skip the session's hold. */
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
