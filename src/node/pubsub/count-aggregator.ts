/**
 * Asks several peers for counts and adds them up: how many clients got a message, or listen to a channel.
 *
 * A peer that can't be reached has no clients to count; a peer that doesn't answer in time is left out.
 */

import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env, Timer } from '../../runtime/env.js';

/** Longest time that an answer is waited for; longer than the silence after which a peer counts as lost. */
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
    /** Starts at another number in each process: a late answer to the process before this one must match no question. */
    private lastId: number,
  ) {}

  /**
   * Adds the peers' counts to `own`, this node's. `sender(id)` returns a function that sends the question to a peer, and returns false if it
   * can't. The result is synchronous if no peer is asked.
   */
  count(
    localCounts: readonly number[],
    peers: readonly NodeId[],
    sender: (id: number) => (peer: NodeId) => boolean,
  ): readonly number[] | Promise<readonly number[]> {
    if (peers.length === 0) return localCounts;
    const id = ++this.lastId;
    const sendQuery = sender(id);
    const queriedPeers = peers.filter((peer) => sendQuery(peer));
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

  /** Ends questions that have waited too long, the oldest first. */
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
