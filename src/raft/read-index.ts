/**
 * ReadIndex (Raft thesis, section 6.4): linearizable reads that do not go through the log.
 *
 * The leader releases a read at its commit index once a quorum has confirmed its leadership, by replying to
 * heartbeats that were sent after the read arrived. One round of heartbeats confirms all reads that arrived
 * before it. A follower requests a read index from the leader.
 *
 * Invariants:
 * - Round numbers only increase within a leader's term, and are never reused.
 * - A read joins a round only before the heartbeats of that round are sent.
 * - No read is released until the leader has committed an entry of its own term.
 * - Each read completes exactly once, as either ready or rejected.
 * - A follower's request IDs differ from those that it used before a restart.
 */
import { type Index, type MemberId, type Message, NO_MEMBER } from './message.js';
import type { RaftState } from './state.js';

interface LeaderRead {
  readonly context: number;
  /** The member that requested the read: the leader itself or a follower. */
  readonly from: MemberId;
}

interface Round {
  readonly number: number;
  readonly index: Index;
  readonly reads: readonly LeaderRead[];
}

/** The leader's pending reads, grouped into heartbeat rounds. */
export class ReadRounds {
  private readonly state: RaftState;
  /** Reads that have not been assigned to a round yet. */
  private queued: LeaderRead[] = [];
  /** Rounds that have been sent but not yet confirmed, oldest first. */
  private rounds: Round[] = [];
  /** The number of the latest round. */
  latestRound = 0;

  constructor(state: RaftState) {
    this.state = state;
  }

  add(context: number, from: MemberId): void {
    this.queued.push({ context, from });
  }

  get hasQueuedReads(): boolean {
    return this.queued.length > 0;
  }

  /** True if a round is waiting for confirmation. */
  get hasPendingRound(): boolean {
    return this.rounds.length > 0;
  }

  get busy(): boolean {
    return this.queued.length > 0 || this.rounds.length > 0;
  }

  /**
   * True if reads are queued and no round is pending. Reads that arrive during a round are batched into the
   * next one.
   */
  get canStartRound(): boolean {
    return this.queued.length > 0 && this.rounds.length === 0;
  }

  /**
   * Starts a round with the queued reads. The caller must then send heartbeats that carry the new round
   * number.
   */
  startRound(): void {
    this.latestRound++;
    this.rounds.push({ number: this.latestRound, index: this.state.log.commitIndex, reads: this.queued });
    this.queued = [];
  }

  /** Releases the reads of all rounds up to and including `round`, which a quorum has confirmed. */
  confirm(round: number): void {
    while (this.rounds.length > 0 && this.rounds[0]!.number <= round) {
      const { index, reads } = this.rounds.shift()!;
      for (const read of reads) this.release(read, index, false);
    }
  }

  /**
   * Releases the queued reads immediately. This is safe only in a single-voter group, where no other member
   * can be the leader.
   */
  releaseQueued(): void {
    for (const read of this.queued) this.release(read, this.state.log.commitIndex, false);
    this.queued = [];
  }

  /**
   * Releases the queued local reads on the strength of the lease, which must be valid now. The local driver
   * checks the lease again after it has executed a read. Followers' reads stay queued, because this process
   * could be paused long enough for another leader to be elected before a reply reaches the follower.
   */
  releaseByLease(): void {
    const { queued } = this;
    this.queued = [];
    for (const read of queued) {
      if (read.from === this.state.id) this.release(read, this.state.log.commitIndex, true);
      else this.queued.push(read);
    }
  }

  rejectAll(): void {
    for (const { reads } of this.rounds) for (const read of reads) this.reject(read);
    for (const read of this.queued) this.reject(read);
    this.rounds = [];
    this.queued = [];
  }

  private release({ context, from }: LeaderRead, index: Index, leased: boolean): void {
    if (from === this.state.id) this.state.outbox.reads.push({ kind: 'ready', context, index, leased });
    else this.state.send(from, { kind: 'readIndexReply', context, index, rejected: false });
  }

  private reject({ context, from }: LeaderRead): void {
    if (from === this.state.id) this.state.outbox.reads.push({ kind: 'rejected', context });
    else this.state.send(from, { kind: 'readIndexReply', context, index: 0, rejected: true });
  }
}

interface ReadIndexRequest {
  readonly sentAtMs: number;
  readonly contexts: readonly number[];
}

/**
 * A follower's pending reads, which wait for a read index from the leader. Reads that arrive together share
 * one request.
 */
export class ForwardedReads {
  private readonly state: RaftState;
  private queued: number[] = [];
  private readonly requests = new Map<number, ReadIndexRequest>();
  private nextRequestId: number;

  constructor(state: RaftState) {
    this.state = state;
    // Request IDs have 52 bits, of which the upper 32 are random. A delayed reply to a request from before a
    // restart, or from an earlier term, therefore matches no current request.
    this.nextRequestId = state.random.u32() * 1048576 + 1;
  }

  add(context: number): void {
    if (this.state.leader === NO_MEMBER) this.reject([context]);
    else this.queued.push(context);
  }

  flush(): void {
    if (this.queued.length === 0) return;
    const requestId = this.nextRequestId++;
    this.requests.set(requestId, { sentAtMs: this.state.nowMs, contexts: this.queued });
    this.queued = [];
    this.state.send(this.state.leader, { kind: 'readIndex', context: requestId });
  }

  handleReply(message: Extract<Message, { kind: 'readIndexReply' }>): void {
    const request = this.requests.get(message.context);
    if (request === undefined || message.from !== this.state.leader) return;
    this.requests.delete(message.context);
    if (message.rejected) {
      this.reject(request.contexts);
      return;
    }
    for (const context of request.contexts) {
      this.state.outbox.reads.push({ kind: 'ready', context, index: message.index, leased: false });
    }
  }

  get nextTickMs(): number {
    for (const { sentAtMs } of this.requests.values())
      return sentAtMs + this.state.settings.electionTimeoutMs;
    return Number.POSITIVE_INFINITY;
  }

  /**
   * Rejects the reads whose request has had no reply for an election timeout. Requests are never resent; the
   * caller may retry the read.
   */
  tick(): void {
    for (const [requestId, { sentAtMs, contexts }] of this.requests) {
      if (sentAtMs + this.state.settings.electionTimeoutMs > this.state.nowMs) return;
      this.requests.delete(requestId);
      this.reject(contexts);
    }
  }

  rejectAll(): void {
    for (const { contexts } of this.requests.values()) this.reject(contexts);
    this.requests.clear();
    this.reject(this.queued);
    this.queued = [];
  }

  private reject(contexts: readonly number[]): void {
    for (const context of contexts) this.state.outbox.reads.push({ kind: 'rejected', context });
  }
}
