/** One attempt to have another node execute a request, and its possible outcomes. */
import type { Reply } from '../../resp/reply.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { Interval } from '../../slot/model/position.js';
import type { RejectionReason, SlotRequest } from '../../slot/requests/request.js';
import type { SlotRequestTrace } from '../stats/tracer.js';
import type { Payload } from './payload.js';
import type { Leadership, RouteOutcome } from './route.js';

/**
 * The outcome of a forwarded request. A rejection also includes the leader known to the rejecting node and,
 * for `moved`, the key range of its replica.
 */
export type ForwardOutcome =
  | Exclude<RouteOutcome, { kind: 'rejected' }>
  | {
      readonly kind: 'rejected';
      readonly reason: RejectionReason;
      readonly leader: Leadership | undefined;
      readonly range?: Interval | undefined;
    };

/** A request from a session's queue (`node/routing/session-queue.ts`) that is sent to another node. */
export interface ForwardedRequest extends Omit<SlotRequest<Reply, Payload>, 'done'> {
  readonly trace?: SlotRequestTrace | undefined;
  /**
   * Called as soon as the attempt is known to have failed or to be in doubt. Until it completes, the session's
   * later requests must not be sent, because they could overtake it.
   */
  onInterrupted(): void;
  /** Called exactly once for each attempt. */
  onForwardOutcome(outcome: ForwardOutcome): void;
}

export interface Attempt {
  readonly requestId: number;
  readonly request: ForwardedRequest;
  readonly peer: NodeId;
  readonly groupId: number;
  readonly term: number;
  deadlineMs: number;
  /** The sequence number in the write's id (`slot/model/receipts.ts`), or 0 if the request has no id. */
  readonly sequence: number;
  /** For a write with an id, an index that was committed before the write was sent, or 0. */
  readonly afterIndex: number;
  state: 'sent' | 'inDoubt' | 'completed';
}
