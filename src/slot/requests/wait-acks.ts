/**
 * For WAIT: the leader answers how many other members have an entry on their disks.
 *
 * It counts by Raft's `match`, which grows only once a member's disk has the entry. An entry that is not in the leader's log was lost in a
 * change of leader: its count is 0 for good. A compacted entry can't be looked up. It counts as present if it is of the leader's own term,
 * or if the group is a quorum group, where it was committed before it was answered. Otherwise the leader can't prove that it has the entry,
 * and answers 0.
 */
import type { PeerProgress } from '../../raft/progress.js';

export interface AckQuery {
  readonly index: number;
  readonly term: number;
  /** The question is answered as soon as this many members have the entry. */
  readonly needed: number;
  /** At this time the question is answered with the count reached so far. */
  readonly deadlineMs: number;
  reply(reply: AckReply): void;
}

export type AckReply =
  /** `lost`: the leader's log lacks the entry, so the count will never grow. */
  | { readonly kind: 'acks'; readonly count: number; readonly lost: boolean }
  /** This replica doesn't lead, is outdated, or has too many questions waiting. */
  | { readonly kind: 'refused' };

/** The parts of Raft that are used here. */
export interface AckSource {
  readonly status: { readonly term: number; readonly commitIndex: number };
  readonly peers: readonly PeerProgress[];
  containsEntry(index: number, term: number): boolean;
}

export class AckWaiters {
  /** The questions that are not answered yet. */
  waiting: AckQuery[] = [];

  constructor(
    private readonly raft: AckSource,
    private readonly isAsync: boolean,
    private readonly queriesMax: number,
  ) {}

  /** Refuses a question about a later term: a deposed leader would wrongly report its successor's writes as lost. */
  add(query: AckQuery): void {
    const isKnownTerm = query.term <= this.raft.status.term;
    if (isKnownTerm && this.waiting.length < this.queriesMax) this.waiting.push(query);
    else query.reply({ kind: 'refused' });
  }

  /** Answers the questions whose entry has enough acknowledgements by now, or is lost. */
  replyToSatisfied(): void {
    this.waiting = this.waiting.filter((query) => {
      const reply = this.countAcks(query);
      if (!reply.lost && reply.count < query.needed) return true;
      query.reply(reply);
      return false;
    });
  }

  expire(nowMs: number): void {
    if (this.waiting.length === 0) return;
    const timedOut = this.waiting.filter(({ deadlineMs }) => deadlineMs <= nowMs);
    this.waiting = this.waiting.filter(({ deadlineMs }) => deadlineMs > nowMs);
    for (const query of timedOut) query.reply(this.countAcks(query));
  }

  rejectAll(): void {
    for (const query of this.waiting.splice(0)) query.reply({ kind: 'refused' });
  }

  /** Counts by index, but only if the leader's log has this very entry there, and not one of another term. */
  private countAcks(query: AckQuery): Extract<AckReply, { kind: 'acks' }> {
    const lost = !this.hasEntry(query);
    const count = lost ? 0 : this.raft.peers.filter(({ match }) => match >= query.index).length;
    return { kind: 'acks', count, lost };
  }

  /** Whether this leader's log holds the entry, whose write was answered earlier. */
  private hasEntry({ index, term }: AckQuery): boolean {
    const { status } = this.raft;
    const isCommitted = !this.isAsync && index <= status.commitIndex;
    return isCommitted || term === status.term || this.raft.containsEntry(index, term);
  }
}
