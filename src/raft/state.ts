/**
 * What every role shares: identity, term, vote, log, configuration, clock reading, election timer, and the outbox.
 *
 * Invariants: the term never falls; within a term the vote, once given, never changes; nowMs never goes back.
 * Left out: how one role follows another; raft.ts decides that.
 */

import type { Random } from '../runtime/random.js';
import { invariant } from '../util/assert.js';
import { LeasePromise } from './lease-promise.js';
import { RaftLog } from './log.js';
import { isVoter } from './membership.js';
import {
  type Configuration,
  type Index,
  type MemberId,
  type Message,
  NO_MEMBER,
  type SnapshotMetadata,
  type Term,
} from './message.js';
import { Outbox } from './outbox.js';
import type { RaftOptions, RaftSettings } from './ready.js';
import type { VoteGuard } from './vote-guard.js';

type WithoutEnvelope<M> = M extends Message ? Omit<M, 'from' | 'to' | 'term'> : never;
/** A message before it has an envelope. */
export type MessageBody = WithoutEnvelope<Message>;

/** The role that follows when one ends. */
export type RoleTransition =
  | { readonly kind: 'follow'; readonly leader: MemberId }
  | { readonly kind: 'campaign'; readonly stage: 'preVote' | 'vote'; readonly transfer: boolean }
  | { readonly kind: 'lead'; readonly transfer: boolean };

/** How long followers and candidates wait, as a share of the election time-out, and up to twice as long. */
const NORMAL_TIMEOUT_FACTOR = 1;
/** Share of the election time-out for a member that has heard of no leader since it started: all may have started together. */
const EAGER_TIMEOUT_FACTOR = 0.25;
/** The first member of a group that is being created. */
const FIRST_MEMBER_TIMEOUT_FACTOR = 0.05;
/** After this many election time-outs since its start a member waits as long as others. */
const EAGER_PERIOD_TIMEOUTS = 2;

export class RaftState {
  readonly id: MemberId;
  readonly settings: RaftSettings;
  readonly random: Random;
  readonly log: RaftLog;
  readonly outbox = new Outbox();
  readonly leasePromise: LeasePromise;
  term: Term;
  votedFor: MemberId;
  leader: MemberId = NO_MEMBER;
  configuration: Configuration;
  /** Index of the entry that brought the configuration; 0: none was applied since the start. */
  configurationIndex: Index = 0;
  nowMs: number;
  /** When the follower or candidate gives up waiting. */
  electionDueMs = 0;
  /** Until this time a missing heartbeat proves nothing: some member is known to stand still. */
  graceUntilMs = 0;
  /** Set while the log may lack entries that this member has acknowledged. */
  voteGuard: VoteGuard | undefined;
  private readonly isFirstMember: boolean;
  /** Until this time the member asks for pre-votes more often. Where there is a leader, that costs only the messages. */
  private readonly eagerUntilMs: number;

  constructor(options: RaftOptions) {
    const { hardState, settings } = options;
    invariant(
      settings.leaseMs <= settings.electionTimeoutMs,
      'the lease must not be longer than the election timeout',
      {
        settings,
      },
    );
    this.id = options.id;
    this.settings = settings;
    this.random = options.random;
    this.configuration = options.configuration;
    this.nowMs = options.nowMs;
    this.log = new RaftLog(options.log, options.appliedIndex, hardState.commit, settings);
    // A torn last batch may have kept entries of a term and lost the hard state beside them. No vote was given in that term.
    const isTermBehindLog = hardState.term < this.log.lastTerm;
    this.term = isTermBehindLog ? this.log.lastTerm : hardState.term;
    this.votedFor = isTermBehindLog ? NO_MEMBER : hardState.votedFor;
    this.leasePromise = new LeasePromise(settings.leaseMs);
    if (options.restarted) this.leasePromise.abstain(options.nowMs);
    this.isFirstMember = options.first === true;
    const isEager = this.isFirstMember || options.restarted;
    this.eagerUntilMs = isEager ? options.nowMs + EAGER_PERIOD_TIMEOUTS * settings.electionTimeoutMs : 0;
    this.restartElectionTimer();
  }

  advanceClock(nowMs: number): void {
    if (nowMs > this.nowMs) this.nowMs = nowMs;
  }

  /** The next point of a grid of times that all groups of a node share: so what they send leaves together and wakes no process twice. */
  nextAlignedMs(intervalMs: number): number {
    return (Math.floor(this.nowMs / intervalMs) + 1) * intervalMs;
  }

  /** Waits longer for the leader. If it dies meanwhile, that is noticed later, unless its connection breaks (Raft.suspectLeader). */
  extendGracePeriod(untilMs: number, isFollower: boolean): void {
    this.graceUntilMs = Math.max(this.graceUntilMs, untilMs);
    if (isFollower) this.electionDueMs = Math.max(this.electionDueMs, untilMs);
  }

  /** A new random span each time, so that candidates that collided once part the next time. */
  restartElectionTimer(): void {
    this.electionDueMs =
      this.nowMs + this.settings.electionTimeoutMs * this.timeoutFactor * (1 + this.random.float());
  }

  /** Waits for another candidate that can win: of members that started together the next one waits for that. */
  yieldToCandidate(): void {
    if (this.isEager) this.restartElectionTimer();
  }

  private get isEager(): boolean {
    return this.nowMs < this.eagerUntilMs && this.leader === NO_MEMBER;
  }

  private get timeoutFactor(): number {
    if (!this.isEager) return NORMAL_TIMEOUT_FACTOR;
    return this.isFirstMember && this.term === 0 ? FIRST_MEMBER_TIMEOUT_FACTOR : EAGER_TIMEOUT_FACTOR;
  }

  get isVoter(): boolean {
    return isVoter(this.configuration, this.id);
  }

  /** Called when a snapshot has replaced the log. */
  restore(metadata: SnapshotMetadata): void {
    this.log.restore(metadata);
    this.configuration = metadata.configuration;
    this.configurationIndex = 0;
  }

  /** Whether a committed configuration is still to be applied: until then this member doesn't know which votes count. */
  get configurationPending(): boolean {
    const isFirstMember = this.log.pendingConfigurations[0];
    return isFirstMember !== undefined && isFirstMember <= this.log.commitIndex;
  }

  /** Sends a message that depends only on what is durable already. */
  send(to: MemberId, body: MessageBody, term = this.term): void {
    this.outbox.messages.push(this.addEnvelope(to, term, body));
  }

  /** Sends a message once everything that was handed out to be saved so far, and this Ready's part of it, is durable. */
  sendAfterSave(to: MemberId, body: MessageBody, term = this.term): void {
    this.outbox.messagesAfterSave.push(this.addEnvelope(to, term, body));
  }

  /** Makes the body a message in place: copying it cost more than all else on the hot path. */
  private addEnvelope(to: MemberId, term: Term, body: MessageBody): Message {
    const message = body as { -readonly [K in keyof Message]: Message[K] };
    message.from = this.id;
    message.to = to;
    message.term = term;
    return message as Message;
  }
}
