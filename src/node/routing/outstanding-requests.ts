/**
 * Requests that this node has forwarded to peers and that have no reply yet.
 *
 * No request times out while its peer still answers others, since the peer is working through a queue. When the peer stops answering, a read
 * counts as refused and a write's outcome as unknown.
 */

import { ReplyDecoder } from '../../resp/decoder.js';
import type { FairScheduler } from '../../resp/fair-scheduler.js';
import { PartsReader } from '../../resp/packer.js';
import type { Reply } from '../../resp/reply.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env, Timer } from '../../runtime/env.js';
import type { Interval } from '../../slot/model/position.js';
import type { Outcome, RefusalReason, SlotRequest } from '../../slot/requests/request.js';
import { StallTimeout } from '../../slot/requests/stall-timeout.js';
import { FormatError } from '../../util/bytes.js';
import { ChurnMap } from '../../util/churn-map.js';
import type { FollowedRequest } from '../stats/tracer.js';
import type { Payload } from './payload.js';
import { recognized } from './wire.js';

export interface Leadership {
  /** 0: no leader known. */
  readonly nodeId: NodeId;
  readonly term: number;
}

/** `refused` also carries the leader that the refusing node knows and, for `moved`, the range of its replica. */
export type ForwardOutcome =
  | Exclude<Outcome<Reply>, { kind: 'refused' }>
  | {
      readonly kind: 'refused';
      readonly why: RefusalReason;
      readonly leader: Leadership | undefined;
      readonly range?: Interval | undefined;
    };

/** A request of a session's queue (session-queue.ts) that goes to another node. */
export interface ForwardedRequest extends Omit<SlotRequest<Reply, Payload>, 'done'> {
  readonly followed?: FollowedRequest | undefined;
  /** Called exactly once for each attempt. */
  forwardingEnded(outcome: ForwardOutcome): void;
}

interface Attempt {
  readonly peer: NodeId;
  readonly deadlineMs: number;
  readonly request: ForwardedRequest;
}

const SWEEP_MS = 250;

export class Outstanding {
  private readonly requests = new ChurnMap<number, Attempt>();
  /** Readers of the large replies that have arrived in part, by request id. */
  private readonly parts = new Map<number, PartsReader>();
  /** Reused for replies that arrive in one piece. */
  private decoder: ReplyDecoder | undefined;
  private readonly timeouts = new Map<NodeId, StallTimeout>();
  /** Peers that have answered something since the last sweep. */
  private readonly answering = new Set<NodeId>();
  private sweeper: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    private readonly timeoutMs: number,
    private readonly turns: Pick<FairScheduler, 'runInOrder'>,
  ) {}

  get size(): number {
    return this.requests.size;
  }

  add(requestId: number, attempt: Attempt): void {
    this.requests.set(requestId, attempt);
    this.sweepLater();
  }

  /** Ends a request that the peer has answered, or that could not be sent. */
  settle(requestId: number, outcome: ForwardOutcome): void {
    const attempt = this.requests.get(requestId);
    if (attempt === undefined) return;
    this.answering.add(attempt.peer);
    this.end(requestId, attempt, outcome);
  }

  peerDown(peer: NodeId): void {
    for (const [requestId, attempt] of [...this.requests]) {
      if (attempt.peer === peer) this.end(requestId, attempt, { kind: 'unknown' });
    }
  }

  /** Decodes each part of a large reply on arrival, so that little work is left for the last. */
  takePart(requestId: number, bytes: Buffer): void {
    const attempt = this.requests.get(requestId);
    if (attempt === undefined) return;
    this.answering.add(attempt.peer);
    const reader = this.parts.get(requestId) ?? new PartsReader();
    this.parts.set(requestId, reader);
    reader.next(bytes);
  }

  /** Decodes the last, or only, part of a reply. */
  decode(requestId: number, bytes: Buffer): Reply {
    const parts = this.parts.get(requestId);
    // A reply in parts needs no `recognized`: errors are short, and come whole.
    if (parts !== undefined) return parts.next(bytes) ?? tooShort();
    const decoder = this.decoder ?? new ReplyDecoder();
    // Keep the decoder only if it ends cleanly: after malformed input it can't be reused.
    this.decoder = undefined;
    decoder.feed(bytes);
    const reply = decoder.next() ?? tooShort();
    if (!decoder.partial) this.decoder = decoder;
    return recognized(reply);
  }

  private end(requestId: number, attempt: Attempt, outcome: ForwardOutcome): void {
    this.requests.delete(requestId);
    this.parts.delete(requestId);
    // Spread the callbacks over turns of the event loop: ten thousand requests may end at once.
    this.turns.runInOrder(() => attempt.request.forwardingEnded(outcome));
  }

  private timeoutOf(peer: NodeId): StallTimeout {
    let timeout = this.timeouts.get(peer);
    if (timeout === undefined) {
      timeout = new StallTimeout(() => this.env.monotonicMs(), this.timeoutMs);
      this.timeouts.set(peer, timeout);
    }
    return timeout;
  }

  private sweepLater(): void {
    this.sweeper ??= this.env.after(SWEEP_MS, () => {
      this.sweeper = undefined;
      this.sweep();
      if (this.requests.size > 0) this.sweepLater();
    });
  }

  private sweep(): void {
    const nowMs = this.env.monotonicMs();
    for (const peer of this.answering) this.timeoutOf(peer).moved();
    this.answering.clear();
    const late = [...this.requests].filter(
      ([, { peer, deadlineMs }]) => deadlineMs <= nowMs && this.timeoutOf(peer).limitMs(deadlineMs) <= nowMs,
    );
    for (const [requestId, attempt] of late) {
      const notDone: ForwardOutcome = { kind: 'refused', why: 'timeout', leader: undefined };
      this.end(requestId, attempt, attempt.request.kind === 'read' ? notDone : { kind: 'unknown' });
    }
  }
}

function tooShort(): never {
  throw new FormatError('a reply that ends too early');
}
