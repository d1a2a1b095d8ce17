/**
 * Queries several peers for counts and sums them. PUBLISH uses this to count the receivers of a message, and
 * PUBSUB to count the subscribers of a channel.
 *
 * A peer that is unreachable or does not reply in time is left out of the sum.
 */

import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env, Timer } from '../../runtime/env.js';

/**
 * Maximum time to wait for a reply. It is longer than the time after which a silent peer is considered down.
 */
const REPLY_TIMEOUT_MS = 3000;

interface PendingQuery {
  readonly peers: Set<NodeId>;
  readonly sums: number[];
  readonly deadlineMs: number;
  readonly done: (sums: readonly number[]) => void;
}

export class CountAggregator {
  private readonly pending = new Map<number, PendingQuery>();
  private timer: Timer | undefined;

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    /**
     * Starts at a different number in each process, so that a late reply to the previous process matches no
     * query.
     */
    private lastId: number,
  ) {}

  /**
   * Adds the peers' counts to `localCounts`. `sendQuery(id)` sends the query and returns the peers that it was
   * sent to. The result is synchronous if there are none.
   */
  count(
    localCounts: readonly number[],
    sendQuery: (id: number) => readonly NodeId[],
  ): readonly number[] | Promise<readonly number[]> {
    const id = ++this.lastId;
    const queriedPeers = sendQuery(id);
    if (queriedPeers.length === 0) return localCounts;
    return new Promise((done) => {
      const deadlineMs = this.env.monotonicMs() + REPLY_TIMEOUT_MS;
      this.pending.set(id, { peers: new Set(queriedPeers), sums: [...localCounts], deadlineMs, done });
      this.timer ??= this.env.after(REPLY_TIMEOUT_MS, () => this.expireQueries());
    });
  }

  handleReply(from: NodeId, id: number, counts: readonly number[]): void {
    const query = this.pending.get(id);
    if (query?.peers.has(from) !== true) return;
    query.sums.forEach((sum, at) => {
      query.sums[at] = sum + (counts[at] ?? 0);
    });
    this.settle(id, query, from);
  }

  peerDown(peer: NodeId): void {
    for (const [id, query] of this.pending) this.settle(id, query, peer);
  }

  private settle(id: number, query: PendingQuery, peer: NodeId): void {
    if (!query.peers.delete(peer) || query.peers.size > 0) return;
    this.pending.delete(id);
    query.done(query.sums);
  }

  /** Completes the queries that have timed out, oldest first. */
  private expireQueries(): void {
    this.timer = undefined;
    const nowMs = this.env.monotonicMs();
    for (const [id, query] of this.pending) {
      if (query.deadlineMs > nowMs) {
        this.timer = this.env.after(query.deadlineMs - nowMs, () => this.expireQueries());
        return;
      }
      this.pending.delete(id);
      query.done(query.sums);
    }
  }
}
