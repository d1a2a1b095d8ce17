/**
 * The state that all Raft roles share: the member's ID, term, vote, log and configuration, the current time,
 * the election timer, and the outbox. Transitions between roles are in `raft/raft.ts`.
 *
 * Invariants:
 * - The term never decreases.
 * - Once cast, the vote does not change within a term.
 * - `nowMs` never decreases.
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
/** A message without its envelope (`from`, `to` and `term`). */
export type MessageBody = WithoutEnvelope<Message>;

/** A role's request to switch to another role. */
export type RoleTransition =
  | { readonly kind: 'becomeFollower'; readonly leader: MemberId }
  | { readonly kind: 'campaign'; readonly stage: 'preVote' | 'vote'; readonly transfer: boolean }
  | { readonly kind: 'becomeLeader'; readonly transfer: boolean };

/**
 * Followers and candidates wait for the election timeout multiplied by one of these factors, randomized up to
 * twice that. This is the normal factor.
 */
const NORMAL_TIMEOUT_FACTOR = 1;
/**
 * The factor for a member that has just started and knows no leader. All members may have started together,
 * so there may be no leader to wait for.
 */
const EAGER_TIMEOUT_FACTOR = 0.25;
/** The factor for the designated first member of a new group. */
const FIRST_MEMBER_TIMEOUT_FACTOR = 0.05;
/** A member uses the shorter timeouts only for this many election timeouts after it starts. */
const EAGER_PERIOD_TIMEOUTS = 2;

export class RaftState {
  readonly id: MemberId;
  readonly settings: RaftSettings;
  readonly random: Random;
  readonly log: RaftLog;
  /** Returns this group's share of `memoryBytesMax`. */
  readonly cacheBytesMax: () => number;
  readonly outbox = new Outbox();
  /** This member's promise not to help elect another leader until the current leader's lease expires. */
  readonly leasePromise: LeasePromise;
  term: Term;
  votedFor: MemberId;
  leader: MemberId = NO_MEMBER;
  configuration: Configuration;
  /**
   * Index of the entry that established `configuration`, or 0 if no configuration entry has been applied
   * since this member started.
   */
  configurationIndex: Index = 0;
  nowMs = 0;
  /** The time at which the election timer of a follower or candidate fires. */
  electionDueMs = 0;
  /**
   * End of the election grace period. Missing heartbeats are ignored until then, because a member is known to
   * be stalled.
   */
  graceUntilMs = 0;
  /**
   * Restricts this member's vote. Set while the log may lack entries that this member has acknowledged,
   * because its disk may have been rolled back.
   */
  voteGuard: VoteGuard | undefined;
  private readonly isFirstMember: boolean;
  /**
   * Until this time the member uses a shorter election timeout. If the group already has a leader, the extra
   * pre-votes cost only their messages.
   */
  private readonly eagerUntilMs: number;
  /**
   * The last index of the log before the group had a leader. It is 0 unless the group was created from a
   * snapshot, as in a split.
   */
  initialIndex: Index = 0;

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
    const { groupCount = () => 1 } = options;
    this.cacheBytesMax = () => settings.memoryBytesMax / groupCount();
    this.log = new RaftLog(options.log, options.appliedIndex, hardState.commit, this.cacheBytesMax);
    // A torn final batch may have persisted entries of a new term but lost the accompanying hard state. This
    // member cannot have sent a vote in that term.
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

  /**
   * Returns the next multiple of `intervalMs`. Aligning timers this way lets all groups of a node send
   * together, so that the receiving process wakes up only once.
   */
  nextAlignedMs(intervalMs: number): number {
    return (Math.floor(this.nowMs / intervalMs) + 1) * intervalMs;
  }

  /**
   * Postpones election timeouts until `untilMs`. If the leader fails in the meantime, the failure is detected
   * later, unless its connection breaks (`Raft.suspectLeader`).
   */
  extendGracePeriod(untilMs: number, isFollower: boolean): void {
    this.graceUntilMs = Math.max(this.graceUntilMs, untilMs);
    if (isFollower) this.electionDueMs = Math.max(this.electionDueMs, untilMs);
  }

  /**
   * Restarts the election timer with a new random timeout, so that candidates that split a vote are unlikely
   * to collide again.
   */
  restartElectionTimer(): void {
    this.electionDueMs =
      this.nowMs + this.settings.electionTimeoutMs * this.timeoutFactor * (1 + this.random.float());
  }

  /**
   * Restarts a shortened election timer after granting a pre-vote. This keeps members that started together
   * from competing with a candidate that can win.
   */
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

  /** Resets the log and the configuration to those of an installed snapshot. */
  restore(metadata: SnapshotMetadata): void {
    if (this.log.lastIndex === 0 && this.leader === NO_MEMBER) this.initialIndex = metadata.index;
    this.log.restore(metadata);
    this.configuration = metadata.configuration;
    this.configurationIndex = 0;
  }

  /**
   * True if a configuration change is committed but not yet applied. Until it is applied, this member does
   * not know which votes count.
   */
  get configurationPending(): boolean {
    const firstIndex = this.log.pendingConfigurations[0];
    return firstIndex !== undefined && firstIndex <= this.log.commitIndex;
  }

  /** Queues a message for immediate sending. It must depend only on state that is already durable. */
  send(to: MemberId, body: MessageBody, term = this.term): void {
    this.outbox.messages.push(this.addEnvelope(to, term, body));
  }

  /** Queues a message to be sent once the next `Ready` and all earlier ones are durable. */
  sendAfterSave(to: MemberId, body: MessageBody, term = this.term): void {
    this.outbox.messagesAfterSave.push(this.addEnvelope(to, term, body));
  }

  /** Adds the envelope fields to `body` in place. Copying the body was the largest cost on the hot path. */
  private addEnvelope(to: MemberId, term: Term, body: MessageBody): Message {
    const message = body as { -readonly [K in keyof Message]: Message[K] };
    message.from = this.id;
    message.to = to;
    message.term = term;
    return message as Message;
  }
}
