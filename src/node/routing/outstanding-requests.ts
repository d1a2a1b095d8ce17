/**
 * Tracks the requests that this node has forwarded to peers and that are still waiting for a reply. Used by
 * `node/routing/forwarder.ts`.
 *
 * A request does not time out while its peer keeps replying to other requests, because the peer is then
 * working through a queue. Once the peer stops replying, a read is reported as rejected and the outcome of a
 * write as unknown.
 */

import { ReplyDecoder } from '../../resp/decoder.js';
import type { FairScheduler } from '../../resp/fair-scheduler.js';
import { ChunkedReplyReader } from '../../resp/packer.js';
import type { Reply } from '../../resp/reply.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { Interval } from '../../slot/model/position.js';
import type { Outcome, RejectionReason, SlotRequest } from '../../slot/requests/request.js';
import { StallTimeout } from '../../slot/requests/stall-timeout.js';
import { FormatError } from '../../util/bytes.js';
import { ChurnMap } from '../../util/churn-map.js';
import type { SlotRequestTrace } from '../stats/tracer.js';
import type { Payload } from './payload.js';
import { restoreErrorKind } from './wire.js';

export interface Leadership {
  /** The leader's node id, or 0 if no leader is known. */
  readonly nodeId: NodeId;
  readonly term: number;
}

/**
 * The outcome of a forwarded request. A rejection also includes the leader known to the rejecting node and,
 * for `moved`, the key range of its replica.
 */
export type ForwardOutcome =
  | Exclude<Outcome<Reply>, { kind: 'rejected' }>
  | {
      readonly kind: 'rejected';
      readonly reason: RejectionReason;
      readonly leader: Leadership | undefined;
      readonly range?: Interval | undefined;
    };

/** A request from a session's queue (`node/routing/session-queue.ts`) that is sent to another node. */
export interface ForwardedRequest extends Omit<SlotRequest<Reply, Payload>, 'done'> {
  readonly trace?: SlotRequestTrace | undefined;
  /** Called exactly once for each attempt. */
  onForwardOutcome(outcome: ForwardOutcome): void;
}

interface Attempt {
  readonly peer: NodeId;
  readonly deadlineMs: number;
  readonly request: ForwardedRequest;
}

const SWEEP_INTERVAL_MS = 250;

export class OutstandingRequests {
  private readonly requests = new ChurnMap<number, Attempt>();
  /** The readers of large replies that have arrived only in part, by request id. */
  private readonly partialReplies = new Map<number, ChunkedReplyReader>();
  /** Reused for replies that arrive in a single message. */
  private decoder: ReplyDecoder | undefined;
  private readonly timeouts = new Map<NodeId, StallTimeout>();
  /** The peers that have sent any reply since the last sweep. */
  private readonly responsivePeers = new Set<NodeId>();
  private sweepTimer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    private readonly timeoutMs: number,
    private readonly scheduler: Pick<FairScheduler, 'runInOrder'>,
  ) {}

  get size(): number {
    return this.requests.size;
  }

  add(requestId: number, attempt: Attempt): void {
    this.requests.set(requestId, attempt);
    this.scheduleSweep();
  }

  /** Completes a request that the peer has replied to, or that could not be sent. */
  settle(requestId: number, outcome: ForwardOutcome): void {
    const attempt = this.requests.get(requestId);
    if (attempt === undefined) return;
    this.responsivePeers.add(attempt.peer);
    this.end(requestId, attempt, outcome);
  }

  peerDown(peer: NodeId): void {
    for (const [requestId, attempt] of [...this.requests]) {
      if (attempt.peer === peer) this.end(requestId, attempt, { kind: 'unknown' });
    }
  }

  /**
   * Decodes each part of a large reply on arrival, so that little work remains when the last part arrives.
   */
  addPart(requestId: number, bytes: Buffer): void {
    const attempt = this.requests.get(requestId);
    if (attempt === undefined) return;
    this.responsivePeers.add(attempt.peer);
    const reader = this.partialReplies.get(requestId) ?? new ChunkedReplyReader();
    this.partialReplies.set(requestId, reader);
    reader.next(bytes);
  }

  /** Decodes the last, or only, part of a reply. */
  decode(requestId: number, bytes: Buffer): Reply {
    const reader = this.partialReplies.get(requestId);
    // A multi-part reply does not need `restoreErrorKind`, because errors are short and arrive in one
    // message.
    if (reader !== undefined) return reader.next(bytes) ?? throwTruncatedReply();
    const decoder = this.decoder ?? new ReplyDecoder();
    // Keep the decoder only if it finishes cleanly. It cannot be reused after malformed input.
    this.decoder = undefined;
    decoder.feed(bytes);
    const reply = decoder.next() ?? throwTruncatedReply();
    if (!decoder.partial) this.decoder = decoder;
    return restoreErrorKind(reply);
  }

  private end(requestId: number, attempt: Attempt, outcome: ForwardOutcome): void {
    this.requests.delete(requestId);
    this.partialReplies.delete(requestId);
    // Spread the callbacks over several event-loop iterations, because ten thousand requests may complete at
    // once.
    this.scheduler.runInOrder(() => attempt.request.onForwardOutcome(outcome));
  }

  private timeoutForPeer(peer: NodeId): StallTimeout {
    let timeout = this.timeouts.get(peer);
    if (timeout === undefined) {
      timeout = new StallTimeout(() => this.env.monotonicMs(), this.timeoutMs);
      this.timeouts.set(peer, timeout);
    }
    return timeout;
  }

  private scheduleSweep(): void {
    this.sweepTimer ??= this.env.after(SWEEP_INTERVAL_MS, () => {
      this.sweepTimer = undefined;
      this.sweep();
      if (this.requests.size > 0) this.scheduleSweep();
    });
  }

  private sweep(): void {
    const nowMs = this.env.monotonicMs();
    for (const peer of this.responsivePeers) this.timeoutForPeer(peer).recordProgress();
    this.responsivePeers.clear();
    const expired = [...this.requests].filter(
      ([, { peer, deadlineMs }]) =>
        deadlineMs <= nowMs && this.timeoutForPeer(peer).effectiveDeadlineMs(deadlineMs) <= nowMs,
    );
    for (const [requestId, attempt] of expired) {
      const timedOut: ForwardOutcome = { kind: 'rejected', reason: 'timeout', leader: undefined };
      this.end(requestId, attempt, attempt.request.kind === 'read' ? timedOut : { kind: 'unknown' });
    }
  }
}

function throwTruncatedReply(): never {
  throw new FormatError('truncated reply from a peer');
}
