/**
 * Asks several peers for counts and adds them up: how many clients got a message, or listen to a channel.
 *
 * A peer that can't be reached has no clients to count; a peer that doesn't answer in time is left out.
 */

import type { NodeId } from '../../rpc/transport/transport.js';
import type { Env, Timer } from '../../runtime/env.js';

/** Longest time that an answer is waited for; longer than the silence after which a peer counts as lost. */
const ANSWER_MS_MAX = 3000;

interface Question {
  readonly peers: Set<NodeId>;
  readonly sums: number[];
  readonly untilMs: number;
  readonly done: (sums: readonly number[]) => void;
}

export class Tally {
  private readonly open = new Map<number, Question>();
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
    own: readonly number[],
    peers: readonly NodeId[],
    sender: (id: number) => (peer: NodeId) => boolean,
  ): readonly number[] | Promise<readonly number[]> {
    if (peers.length === 0) return own;
    const id = ++this.lastId;
    const ask = sender(id);
    const asked = peers.filter((peer) => ask(peer));
    if (asked.length === 0) return own;
    return new Promise((done) => {
      const untilMs = this.env.monotonicMs() + ANSWER_MS_MAX;
      this.open.set(id, { peers: new Set(asked), sums: [...own], untilMs, done });
      this.timer ??= this.env.after(ANSWER_MS_MAX, () => this.giveUp());
    });
  }

  answered(from: NodeId, id: number, counts: readonly number[]): void {
    const question = this.open.get(id);
    if (question?.peers.has(from) !== true) return;
    question.sums.forEach((sum, at) => {
      question.sums[at] = sum + (counts[at] ?? 0);
    });
    this.settle(id, question, from);
  }

  peerDown(peer: NodeId): void {
    for (const [id, question] of this.open) this.settle(id, question, peer);
  }

  private settle(id: number, question: Question, peer: NodeId): void {
    if (!question.peers.delete(peer) || question.peers.size > 0) return;
    this.open.delete(id);
    question.done(question.sums);
  }

  /** Ends questions that have waited too long, the oldest first. */
  private giveUp(): void {
    this.timer = undefined;
    const nowMs = this.env.monotonicMs();
    for (const [id, question] of this.open) {
      if (question.untilMs > nowMs) {
        this.timer = this.env.after(question.untilMs - nowMs, () => this.giveUp());
        return;
      }
      this.open.delete(id);
      question.done(question.sums);
    }
  }
}
