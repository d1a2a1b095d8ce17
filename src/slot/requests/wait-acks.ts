/**
 * Implements WAIT at the leader: reports how many other voters have a log entry on disk.
 *
 * The count is based on Raft's `match` index, which advances only once a member has persisted the entry. An
 * entry that is not in the leader's log was lost in a leader change, and its count is permanently 0.
 *
 * A compacted entry cannot be looked up. It counts as present if it is from the leader's own term, or if the
 * group is a quorum group, where entries commit before they are acknowledged. Otherwise the leader cannot
 * prove that it has the entry, and the client's node decides (`node/routing/wait-command.ts`).
 */
import type { MemberId } from '../../raft/message.js';
import type { PeerProgress } from '../../raft/progress.js';

/** Stands for a committed entry whose position is not known. A member has it once it has the leader's whole log. */
export const LOG_END = { index: 0, term: 0 } as const;

export interface AckQuery {
  readonly index: number;
  readonly term: number;
  /** The query completes as soon as this many members have the entry. */
  readonly needed: number;
  /** At this time the query completes with the count reached so far. */
  readonly deadlineMs: number;
  reply(reply: AckReply): void;
}

export type AckReply =
  /** `lost` means that the leader's log does not contain the entry, so the count will never grow. */
  | { readonly kind: 'acks'; readonly count: number; readonly lost: boolean }
  /** This replica is not the leader, has a stale term, or has too many waiting queries. */
  | { readonly kind: 'rejected' };

/** The parts of `Raft` that this file uses. */
export interface AckSource {
  readonly status: {
    readonly term: number;
    readonly commitIndex: number;
    readonly configuration: Readonly<Record<'voters' | 'votersOutgoing', readonly MemberId[]>>;
  };
  readonly lastIndex: number;
  readonly peers: readonly PeerProgress[];
  containsEntry(index: number, term: number): boolean;
}

export class AckWaiters {
  /** The queries that have not completed yet. */
  waiting: AckQuery[] = [];

  constructor(
    private readonly raft: AckSource,
    private readonly isAsync: boolean,
    private readonly queriesMax: number,
  ) {}

  /**
   * Adds a query. Rejects a query about a later term, because a deposed leader would wrongly report its
   * successor's writes as lost.
   */
  add(original: AckQuery): void {
    const { lastIndex: index, status } = this.raft;
    const query = original.index === LOG_END.index ? { ...original, index, term: status.term } : original;
    const isKnownTerm = query.term <= this.raft.status.term;
    if (isKnownTerm && this.waiting.length < this.queriesMax) this.waiting.push(query);
    else query.reply({ kind: 'rejected' });
  }

  /** Replies to the queries whose entry now has enough acknowledgments, or is lost. */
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
    for (const query of this.waiting.splice(0)) query.reply({ kind: 'rejected' });
  }

  /**
   * Counts the members that have reached the entry's index, provided that the leader's log has this entry
   * there and not one from another term.
   */
  private countAcks(query: AckQuery): Extract<AckReply, { kind: 'acks' }> {
    if (!this.hasEntry(query)) return { kind: 'acks', count: 0, lost: true };
    const { peers, status } = this.raft;
    const { voters, votersOutgoing } = status.configuration;
    const hasReached = (member: MemberId): boolean =>
      !peers.some(({ id, match }) => id === member && match < query.index);
    // A count of n means that n + 1 voters have the entry. That must hold in both halves of a joint configuration.
    const copies = Math.min(
      voters.filter(hasReached).length,
      votersOutgoing.length > 0 ? votersOutgoing.filter(hasReached).length : Number.POSITIVE_INFINITY,
    );
    return { kind: 'acks', count: Math.max(0, copies - 1), lost: false };
  }

  /**
   * Returns true if this leader's log contains the entry, whose write has already been acknowledged to the
   * client.
   */
  private hasEntry({ index, term }: AckQuery): boolean {
    const { status } = this.raft;
    const isCommitted = !this.isAsync && index <= status.commitIndex;
    return isCommitted || term === status.term || this.raft.containsEntry(index, term);
  }
}
