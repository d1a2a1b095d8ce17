/** A client's request as it comes to a slot, and its outcome. */
import type { LogPosition } from '../apply/applier.js';
import type { Interval } from '../model/position.js';
import type { RequestBody } from '../model/request-body.js';

export type Outcome<R> =
  /** `at`: for a write, its place in the log. */
  | { readonly kind: 'done'; readonly replies: readonly R[]; readonly logPosition?: LogPosition }
  /** Definite: nothing happened, and nothing will. */
  | { readonly kind: 'refused'; readonly reason: RejectionReason }
  /** May have happened, may yet happen, may never happen. */
  | { readonly kind: 'unknown' };

export type RejectionReason =
  | 'notLeader'
  | 'busy'
  | 'tooLarge'
  | 'diskFull'
  | 'timeout'
  | 'replyTooLarge'
  /** A key that the client has watched (WATCH) may have changed, or has expired. */
  | 'touched'
  /** The keys belong to another slot by now. */
  | 'moved';

/** Callbacks that report a traced write's progress. */
export interface WriteTrace {
  onLogged(): void;
  onApplying(): void;
}

/** `B`: the type of the payload; a node's router also carries requests that no slot runs. */
export interface SlotRequest<R, B = RequestBody> {
  /** The client connection that sent the request; unique in the cluster. */
  readonly session: string;
  /** The node of a client that caches what it reads; that node is notified when the keys change (slot/state/client-tracking.ts). */
  readonly trackingNodeId?: number | undefined;
  readonly kind: 'read' | 'write';
  /** Whether this replica may serve the read as a follower. */
  readonly allowFollowerRead: boolean;
  readonly body: B;
  /** For a table that has been split: the slot's interval in the sender's topology. A command that names no key is meant for all of it. */
  readonly expectedRange?: Interval | undefined;
  /** Monotonic; after it the outcome is `unknown`, or `refused` if nothing was appended. */
  readonly deadlineMs: number;
  /** Set for a blocking command: the number of this part of the client's call (slot/blocked/blocked-clients.ts). */
  readonly blockingPart?: number | undefined;
  /** The node that sent it here; undefined: this one. */
  readonly from?: number | undefined;
  /** Set if the request is traced. */
  readonly trace?: WriteTrace | undefined;
  /** Takes the outcome, once. For a client of this node it is `QueuedRequest.done` (node/routing/session-queue.ts). */
  done(outcome: Outcome<R>): void;
}
