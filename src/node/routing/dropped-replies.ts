/**
 * Tells a peer that the reply to its request was dropped, once the reply stream accepts messages again. A full
 * stream drops replies without breaking the connection. The peer would not notice for up to a minute, because other
 * replies keep extending its timeout (`node/routing/outstanding-requests.ts`). It handles the notice like a timeout.
 */

import type { NodeId, PeerTransport } from '../../rpc/transport/transport.js';
import type { Env, Timer } from '../../runtime/env.js';
import { EXTENSION_MS_MAX } from '../../slot/requests/stall-timeout.js';
import { Queue } from '../../util/queue.js';
import { encodeReplyMessage } from './wire.js';

const RETRY_INTERVAL_MS = 100;

interface DroppedReply {
  readonly requestId: number;
  readonly untilMs: number;
}

export class DroppedReplies {
  private readonly byPeer = new Map<NodeId, Queue<DroppedReply>>();
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    private readonly transport: Pick<PeerTransport, 'send'>,
    /** The request timeout. A notice is kept that long, plus the time by which other replies can extend it. */
    private readonly timeoutMs: number,
  ) {}

  add(to: NodeId, requestId: number): void {
    const dropped = this.byPeer.getOrInsertComputed(to, () => new Queue());
    dropped.push({ requestId, untilMs: this.env.monotonicMs() + this.timeoutMs + EXTENSION_MS_MAX });
    this.scheduleRetry();
  }

  private scheduleRetry(): void {
    this.timer ??= this.env.after(RETRY_INTERVAL_MS, () => {
      this.timer = undefined;
      for (const [to, dropped] of this.byPeer) {
        while (dropped.first !== undefined && this.settle(to, dropped.first)) dropped.shift();
        if (dropped.first === undefined) this.byPeer.delete(to);
      }
      if (this.byPeer.size > 0) this.scheduleRetry();
    });
  }

  /** Returns false if the notice must be retried. */
  private settle(to: NodeId, { requestId, untilMs }: DroppedReply): boolean {
    const message = encodeReplyMessage({ kind: 'unknown', requestId });
    return this.transport.send(to, 'reply', message) || untilMs <= this.env.monotonicMs();
  }
}
