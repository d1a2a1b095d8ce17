/**
 * Reads by index. The leader answers a read with its commit index once a quorum, asked after the read arrived, confirmed
 * that it still leads; one round of heartbeats confirms all reads that came before it. A follower asks the leader.
 *
 * Invariants: round numbers only grow within a leader's term and are never reused; a read joins a round only before its
 * heartbeats are sent; nothing is answered before an entry of the leader's own term is committed; a read ends exactly
 * once, as ready or refused. A follower's question has a number that no earlier life of this member can have used.
 */
import { type Index, type MemberId, type Message, NO_MEMBER } from './message.js';
import type { RaftState } from './state.js';

interface LeaderRead {
  readonly context: number;
  /** The member that asked: this leader itself, or a follower. */
  readonly from: MemberId;
}

interface Round {
  readonly number: number;
  readonly index: Index;
  readonly reads: readonly LeaderRead[];
}

/** The leader's reads. */
export class ReadRounds {
  private readonly state: RaftState;
  /** Reads that have arrived and are in no round yet. */
  private queued: LeaderRead[] = [];
  /** Rounds that were sent and are not confirmed yet, oldest first. */
  private rounds: Round[] = [];
  /** Number of the newest round of heartbeats that was sent for reads. */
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

  /** Whether a round is under way. */
  get hasPendingRound(): boolean {
    return this.rounds.length > 0;
  }

  get busy(): boolean {
    return this.queued.length > 0 || this.rounds.length > 0;
  }

  /** A round may begin as soon as none is under way: the reads that arrive meanwhile make up the next. */
  get canStartRound(): boolean {
    return this.queued.length > 0 && this.rounds.length === 0;
  }

  /** The heartbeats that carry this round's number must be sent after this. */
  startRound(): void {
    this.latestRound++;
    this.rounds.push({ number: this.latestRound, index: this.state.log.commitIndex, reads: this.queued });
    this.queued = [];
  }

  /** A quorum answered heartbeats that were sent in round `number` or later. */
  confirm(round: number): void {
    while (this.rounds.length > 0 && this.rounds[0]!.number <= round) {
      const { index, reads } = this.rounds.shift()!;
      for (const read of reads) this.release(read, index, false);
    }
  }

  /** Answers reads at once. Only for a group of one, where no other member can lead. */
  releaseQueued(): void {
    for (const read of this.queued) this.release(read, this.state.log.commitIndex, false);
    this.queued = [];
  }

  /**
   * Answers reads by the lease, which holds now. Only for this node's own driver, which checks the lease again after the read has run: before an
   * answer reaches a follower, the process may be stopped for as long as it takes to elect another leader.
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
    if (from === this.state.id) this.state.outbox.reads.push({ kind: 'refused', context });
    else this.state.send(from, { kind: 'readIndexReply', context, index: 0, rejected: true });
  }
}

interface ReadIndexRequest {
  readonly sentAtMs: number;
  readonly contexts: readonly number[];
}

/** A follower's reads, asked of its leader; those that arrive together travel as one question. */
export class ForwardedReads {
  private readonly state: RaftState;
  private queued: number[] = [];
  private readonly requests = new Map<number, ReadIndexRequest>();
  private nextRequestId: number;

  constructor(state: RaftState) {
    this.state = state;
    // 52 bits with random upper ones: a late answer to an earlier start of this member, or of an earlier term, fits no question here.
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

  /** Refuses reads without an answer for an election time-out. Nothing is asked twice; the caller may begin anew. */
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
    for (const context of contexts) this.state.outbox.reads.push({ kind: 'refused', context });
  }
}
