/** A client request as submitted to a slot, and its possible outcomes. */
import type { LogPosition } from '../apply/applier.js';
import type { Interval } from '../model/position.js';
import type { PrecomputedReplies, WriteId } from '../model/receipts.js';
import type { RequestBody } from '../model/request-body.js';

export interface PartPosition {
  readonly groupId: number;
  /** `LOG_END` if the part is committed, but its entry is not known (`slot/requests/wait-acks.ts`). */
  readonly at: LogPosition;
}

export type Outcome<R> =
  /** For a write, `logPosition` identifies its log entry. A transaction also lists its parts in other slots. */
  | {
      readonly kind: 'done';
      readonly replies: readonly R[];
      readonly logPosition?: LogPosition;
      readonly parts?: readonly PartPosition[] | undefined;
    }
  /** A definite failure: the request had no effect and never will. */
  | { readonly kind: 'rejected'; readonly reason: RejectionReason }
  /** The request may have taken effect, may still take effect, or may never do so. */
  | { readonly kind: 'unknown' };

/** The request would have to wait for a script or function that has passed `busy-reply-threshold`. */
export type BusyReason = 'scriptBusy' | 'functionBusy';

export type RejectionReason =
  | BusyReason
  | 'notLeader'
  | 'busy'
  | 'tooLarge'
  | 'diskFull'
  /** The table has reached its size limit. */
  | 'tableFull'
  | 'timeout'
  | 'replyTooLarge'
  /** A watched key (WATCH) may have changed, or has expired. */
  | 'watchConflict'
  /** The request is a read that the leader will not log, or was sent behind one. The sender always retries it. */
  | 'readDeclined'
  /** The only copy of the request's data cannot be read. */
  | 'corrupt'
  /** The keys now belong to another slot. */
  | 'moved';

/** Callbacks that report the progress of a traced write. */
export interface WriteTrace {
  onLogged(): void;
  onApplying(): void;
}

/**
 * `B` is the type of the body. It is a parameter because the node's router also carries requests that no slot
 * executes.
 */
export type Writer = Pick<SlotRequest<unknown>, 'session' | 'trackingNodeId'>;

export interface SlotRequest<R, B = RequestBody> {
  /** Identifies the client connection that sent the request. Unique in the cluster. */
  readonly session: string;
  /**
   * Set if the client uses client-side caching: the node to notify when the keys change
   * (`slot/state/client-tracking.ts`).
   */
  readonly trackingNodeId?: number | undefined;
  /** Set for the changes of a transaction that one client with client-side caching has made. */
  readonly writer?: Writer | undefined;
  readonly kind: 'read' | 'write';
  /** Set for a read that is submitted as a write (`node/routing/logged-reads.ts`). */
  readonly isLoggedRead?: boolean | undefined;
  /**
   * Set if the session had an earlier request in flight to this slot when it sent this one. The sender may then not
   * know that the earlier request was rejected.
   */
  readonly followsInFlight?: boolean | undefined;
  /** Whether a follower may serve this read. */
  readonly allowFollowerRead: boolean;
  readonly body: B;
  /**
   * The slot's interval in the sender's topology, if the table has been split. A command without keys applies
   * to this entire interval.
   */
  readonly expectedRange?: Interval | undefined;
  /**
   * Deadline on the monotonic clock. After it, the outcome is `unknown` if the request was logged and
   * `rejected` otherwise.
   */
  readonly deadlineMs: number;
  /**
   * Set for a blocking command. Identifies which part of the client's call this request is
   * (`slot/blocked/blocked-clients.ts`).
   */
  readonly blockingPart?: number | undefined;
  /** The node that forwarded the request, or undefined if the client is connected to this node. */
  readonly from?: number | undefined;
  /** Set for a forwarded write whose outcome the sender may ask for (`slot/model/receipts.ts`). */
  readonly writeId?: WriteId | undefined;
  /**
   * Replies to log with this write: those of the transactions that it commits, or those of the session's earlier
   * writes that were not logged (`slot/requests/unlogged-replies.ts`).
   */
  readonly precomputed?: readonly PrecomputedReplies[] | undefined;
  /** Set if the request is traced. */
  readonly trace?: WriteTrace | undefined;
  /**
   * Called exactly once with the outcome. For a client of this node, this is `QueuedRequest.done`
   * (`node/routing/session-queue.ts`).
   */
  done(outcome: Outcome<R>): void;
}
