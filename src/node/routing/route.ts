/** What a session asks of a slot, and how that ends. */

import type { Reply } from '../../resp/reply.js';
import type { LogPlace } from '../../slot/apply/applier.js';
import type { Interval } from '../../slot/model/position.js';
import type { RefusalReason } from '../../slot/requests/request.js';
import type { Asked } from './asked.js';
import type { Leadership } from './forwarder.js';

/** How a request ended for the client. `refused`: definitely not done. */
export type RouteOutcome =
  /** `at`: a write's position in its group's log. */
  | { readonly kind: 'done'; readonly replies: readonly Reply[]; readonly at?: LogPlace }
  | { readonly kind: 'refused'; readonly why: RefusalReason | 'noLeader' }
  | { readonly kind: 'unknown' };

export interface RouteRequest {
  readonly kind: 'read' | 'write';
  /** Try this node's own replica first, if it has one. For reads only. */
  readonly here: boolean;
  readonly group: Asked;
  /** Set for a blocking command: the number of this part of the client's call (clients/blocked/call.ts). */
  readonly waits?: number;
  /** The interval of keys that this node believes the slot to have; only for a table that has been split. */
  readonly meant?: Interval | undefined;
  /** Routes the request again after it was refused because a split or merge moved its keys. Without this the client gets the refusal. */
  anew?(done: RouteRequest['done']): void;
  /** The request skips its session's hold, because the held requests wait for it: for example a retry through `anew`. */
  readonly isAnew?: boolean;
  /** `leader`: the node and term that the request was last sent to; undefined for a read that was answered synchronously. */
  done(outcome: RouteOutcome, leader?: Leadership): void;
}
