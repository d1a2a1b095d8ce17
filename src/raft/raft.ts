/**
 * The frame of the protocol: the rule of terms, the changes of role, and what each Ready contains. The roles do the rest.
 *
 * The core does no I/O: time, dice and disk come in through its methods, and what should happen goes out in Readys.
 * It never waits and never throws, except for a broken invariant.
 *
 * Invariants: the term never falls; a role is left before the next is entered, and leaves no read unanswered; one leader a
 * term. Save, then say: see hard-state-tracker.ts.
 * Left out: the moving of snapshots' bytes.
 */
import { invariant } from '../util/assert.js';
import { Candidate } from './candidate.js';
import { Follower } from './follower.js';
import { HardStateTracker } from './hard-state-tracker.js';
import { type ConfigurationResult, Leader } from './leader.js';
import { applyConfigurationEntry, membersOf } from './membership.js';
import {
  type Entry,
  type Index,
  type MemberId,
  type Message,
  NO_MEMBER,
  type SnapshotMetadata,
  type Term,
} from './message.js';
import type { PeerProgress } from './progress.js';
import { isQuiesceMessage } from './quiescence.js';
import type {
  ConfigurationChange,
  ProposeResult,
  RaftCore,
  RaftOptions,
  RaftStatus,
  Ready,
} from './ready.js';
import { SoftState } from './soft-state.js';
import { rejectStaleMessage } from './stale-term.js';
import { RaftState, type RoleTransition } from './state.js';
import { encodeSingleVoterChange, tryBecomeSoleVoter } from './unsafe-recovery.js';
import { handleVoteRequest, rejectVote } from './vote.js';
import { VoteGuard } from './vote-guard.js';

type VoteRequest = Extract<Message, { kind: 'vote' | 'preVote' }>;

export class Raft implements RaftCore {
  private readonly state: RaftState;
  private role: Follower | Candidate | Leader;
  private readonly hardStateTracker: HardStateTracker;
  private sequence = 0;
  private readonly softState: SoftState;

  constructor(options: RaftOptions) {
    this.state = new RaftState(options);
    this.role = new Follower(this.state);
    this.hardStateTracker = new HardStateTracker(this.state, options.hardState);
    this.softState = new SoftState(this.state.term);
  }

  get status(): RaftStatus {
    const { term, leader, votedFor, log, configuration, configurationIndex } = this.state;
    return {
      role: this.role.kind,
      term,
      leader,
      votedFor,
      lastIndex: log.lastIndex,
      commitIndex: log.commitIndex,
      appliedIndex: log.appliedIndex,
      transferringTo: this.role.kind === 'leader' ? this.role.transfer.to : NO_MEMBER,
      isFailover: this.role.kind === 'leader' && this.role.isFailover,
      configuration,
      quiesced: this.role.quiesced,
      configurationIndex,
    };
  }

  /** The role in `status`, without the rest of it. */
  get kind(): RaftStatus['role'] {
    return this.role.kind;
  }

  get term(): Term {
    return this.state.term;
  }

  get lastTerm(): Term {
    return this.state.log.lastTerm;
  }

  get commitIndex(): Index {
    return this.state.log.commitIndex;
  }

  /** The other members' progress; empty unless this member leads. */
  get peers(): readonly PeerProgress[] {
    if (this.role.kind !== 'leader') return [];
    return this.role.replication.progressSummaries(membersOf(this.state.configuration));
  }

  get nextTickMs(): number {
    return this.role.nextTickMs;
  }

  tick(nowMs: number): void {
    this.state.advanceClock(nowMs);
    this.applyTransition(this.role.tick());
  }

  /** The rule of terms, before any role sees the message. */
  step(message: Message, nowMs: number): void {
    const { state } = this;
    state.advanceClock(nowMs);
    if (message.to !== state.id) return;
    if (message.kind === 'vote' || message.kind === 'preVote') this.stepVoteRequest(message);
    else if (message.term < state.term) rejectStaleMessage(state, message);
    else this.stepCurrentOrNewerTerm(message);
  }

  propose(data: Buffer, nowMs: number): ProposeResult {
    this.state.advanceClock(nowMs);
    if (this.role.kind !== 'leader') return { kind: 'refused', reason: 'notLeader' };
    return this.role.propose(data);
  }

  proposeConfiguration(change: ConfigurationChange, nowMs: number): ConfigurationResult {
    this.state.advanceClock(nowMs);
    if (this.role.kind !== 'leader') return { kind: 'refused', reason: 'notLeader' };
    return this.role.proposeConfiguration(change);
  }

  readIndex(context: number, nowMs: number): void {
    this.state.advanceClock(nowMs);
    this.role.readIndex(context);
  }

  transferLeadership(to: MemberId, nowMs: number): boolean {
    this.state.advanceClock(nowMs);
    return this.role.kind === 'leader' && this.role.transferTo(to);
  }

  /** Campaigns. Under a promise it waits for the promise's end, and not for the election timer's. */
  campaign(nowMs: number): void {
    const { state } = this;
    state.advanceClock(nowMs);
    if (this.role.kind === 'leader' || !state.isVoter) return;
    if (state.leasePromise.forbids(state.id, nowMs)) {
      state.electionDueMs = Math.min(state.electionDueMs, state.leasePromise.untilMs);
      return;
    }
    this.applyTransition({ kind: 'campaign', stage: 'preVote', transfer: false });
  }

  /** True while this member's vote is restricted (vote-guard.ts). */
  get isVoteGuarded(): boolean {
    return this.state.voteGuard !== undefined;
  }

  /** Called when the disk may have been rolled back. A leader, or a follower that sleeps, has nothing to catch up with. */
  guardVote(): void {
    if (this.role.kind !== 'leader' && !this.role.quiesced)
      this.state.voteGuard ??= new VoteGuard(this.state.id);
  }

  forceSingleVoter(nowMs: number): void {
    this.state.advanceClock(nowMs);
    if (this.kind === 'leader' || !tryBecomeSoleVoter(this.state)) return;
    this.state.voteGuard = undefined;
    this.applyTransition({ kind: 'campaign', stage: 'vote', transfer: false });
    if (this.role.kind === 'leader') this.role.appendConfiguration(encodeSingleVoterChange(this.state.id));
  }

  ready(): Ready | undefined {
    this.role.flush();
    const { log, outbox, term, leader } = this.state;
    const status = this.softState.hasChanged(this.role.kind, term, leader) ? this.status : undefined;
    const hasRecords = this.hardStateTracker.changed || log.hasUnsaved;
    if (status === undefined && !hasRecords && !log.hasCommitted && outbox.isEmpty) return undefined;
    this.sequence++;
    const entries = log.takeUnsaved(this.sequence);
    const { messages, messagesAfterSave, reads, loads, snapshotsNeeded, lostAckedIndex, conflictIndex } =
      outbox.take();
    const committed = log.takeCommitted();
    const committedConfiguration = committed.some(({ kind }) => kind === 'configuration');
    const contents = { entries: entries.length > 0, messagesAfterSave, committedConfiguration };
    const { hardState, mustSync } = this.hardStateTracker.take(this.sequence, contents);
    return {
      hardState,
      mustSync,
      entries,
      messages,
      messagesAfterSave,
      committed,
      truncated: log.takeTruncated(),
      reads,
      loads,
      snapshotsNeeded,
      lostAckedIndex,
      conflictIndex,
      status,
    };
  }

  saved(lastIndex: Index, lastTerm: Term): void {
    const sequence = this.state.log.saved(lastIndex, lastTerm);
    if (sequence === undefined) return;
    this.hardStateTracker.markDurable(sequence);
    if (this.role.kind === 'leader') this.role.onSaved();
  }

  /** Entries up to `index` are applied; configurations take effect here. */
  applied(index: Index): void {
    const { state } = this;
    const { pendingConfigurations } = state.log;
    let changed = false;
    while (pendingConfigurations.length > 0 && pendingConfigurations[0]! <= index) {
      state.configurationIndex = pendingConfigurations.shift()!;
      const entry = state.log.entry(state.configurationIndex)!;
      state.configuration = applyConfigurationEntry(state.configuration, entry.data);
      changed = true;
    }
    state.log.appliedTo(index);
    if (this.role.kind !== 'leader') return;
    if (changed) this.role.onConfigurationApplied();
    this.role.maybeLeaveJoint();
  }

  loaded(to: MemberId, entries: readonly Entry[], nowMs: number): void {
    this.state.advanceClock(nowMs);
    if (this.role.kind === 'leader') this.role.replication.loaded(to, entries);
  }

  unreachable(peer: MemberId, nowMs: number): void {
    this.state.advanceClock(nowMs);
    if (this.role.kind === 'leader') this.role.unreachable(peer);
  }

  reachable(peer: MemberId, nowMs: number): void {
    this.state.advanceClock(nowMs);
    if (this.role.kind !== 'leader') return;
    this.role.replication.reachable(peer);
    this.role.wake();
  }

  /** Until `untilMs` a missing heartbeat proves nothing: this process stood still, or a member has announced that it will. */
  extendGracePeriod(untilMs: number, nowMs: number): void {
    this.state.advanceClock(nowMs);
    this.state.extendGracePeriod(untilMs, this.role.kind === 'follower');
  }

  wakeGroup(nowMs: number): void {
    this.state.advanceClock(nowMs);
    if (this.role.kind === 'leader') this.role.wake();
  }

  flushAppends(): void {
    if (this.role.kind === 'leader') this.role.replication.flushAppends();
  }

  /** Sends the commit index to the followers now, instead of with the next entries or heartbeat. */
  announceCommit(): void {
    if (this.role.kind === 'leader') this.role.replication.notifyCommitNow();
  }

  suspectLeader(leader: MemberId, delayMs: number, nowMs: number): void {
    const { state } = this;
    state.advanceClock(nowMs);
    if (this.role.kind !== 'follower' || state.leader !== leader) return;
    this.role.wake();
    // A follower may get only every second heartbeat. If this one missed the last, the others got it, and their promises end later.
    const { heartbeatMs, leaseMs } = state.settings;
    const missedHeartbeat = nowMs - (state.leasePromise.untilMs - leaseMs) > heartbeatMs;
    const promiseExpiryMs = state.leasePromise.untilMs + (missedHeartbeat ? heartbeatMs : 0);
    const earliestMs = Math.max(nowMs, promiseExpiryMs) + delayMs;
    state.electionDueMs = Math.min(state.electionDueMs, earliestMs);
  }

  compact(index: Index): void {
    this.state.log.compact(index);
  }

  restored(metadata: SnapshotMetadata): void {
    const { state } = this;
    // The mark's term is later than any that this member has seen: the group was made by a split.
    if (metadata.term > state.term) this.becomeFollower(metadata.term, NO_MEMBER);
    state.restore(metadata);
    if (this.role.kind === 'follower') this.role.restored(metadata.index);
    if (this.role.kind === 'leader') this.role.onConfigurationApplied();
  }

  snapshotReported(peer: MemberId, ok: boolean): void {
    if (this.role.kind === 'leader') this.role.replication.snapshotReported(peer, ok);
  }

  containsEntry(index: Index, term: Term): boolean {
    return this.state.log.matches(index, term);
  }

  uncommitted(): readonly Entry[] {
    return this.state.log.uncommitted();
  }

  hasValidLease(nowMs: number): boolean {
    const { role, state } = this;
    return state.settings.reads === 'lease' && role.kind === 'leader' && role.hasValidLease(nowMs);
  }

  /** Answers a request for a vote. A promise to the leader comes before everything, the term included: else one member could depose it again and again. */
  private stepVoteRequest(message: VoteRequest): void {
    const { state } = this;
    state.voteGuard?.record(message.from, message);
    if (this.role.quiesced && message.term >= state.term && this.handleVoteWhileQuiesced(message)) return;
    if (!message.transfer && this.isVoteBlockedByLease(message.from)) {
      if (message.kind === 'preVote' || message.term < state.term) rejectVote(state, message);
      return;
    }
    if (message.term < state.term) {
      rejectVote(state, message);
      return;
    }
    if (message.kind === 'vote' && message.term > state.term) this.becomeFollower(message.term, NO_MEMBER);
    if (state.voteGuard?.allows(message, state.configuration) === false) rejectVote(state, message);
    else if (handleVoteRequest(state, message)) state.restartElectionTimer();
    else if (this.shouldCampaignAfterRemoval(message))
      this.applyTransition({ kind: 'campaign', stage: 'preVote', transfer: false });
  }

  /**
   * Answers a candidate while this member sleeps. True when nothing else is to be done. A sleeping member takes its leader for alive, or its node
   * would have woken it. So it asks the leader for a heartbeat, and the candidate may ask once more.
   */
  private handleVoteWhileQuiesced(message: VoteRequest): boolean {
    const { state } = this;
    this.role.wake();
    if (message.kind === 'vote' || message.transfer || message.from === state.leader) return false;
    if (state.leader !== state.id && state.leader !== NO_MEMBER) state.send(state.leader, { kind: 'wake' });
    rejectVote(state, message);
    return true;
  }

  /**
   * True when this member was removed and a remaining member with an older log asks for its vote. The others may have no leader because they
   * lack the very entries that removed this member, and can't get its vote. So it asks for theirs, to lead until they have the entries.
   */
  private shouldCampaignAfterRemoval({ from, lastIndex, lastTerm }: VoteRequest): boolean {
    const { state } = this;
    if (this.role.kind !== 'follower' || state.isVoter || state.nowMs < state.electionDueMs) return false;
    return state.configuration.voters.includes(from) && !state.log.isUpToDate(lastIndex, lastTerm);
  }

  private isVoteBlockedByLease(candidate: MemberId): boolean {
    const { state } = this;
    if (this.role.kind === 'leader') return this.role.hasRecentQuorum(state.nowMs);
    return state.leasePromise.forbids(candidate, state.nowMs);
  }

  private stepCurrentOrNewerTerm(message: Message): void {
    const { state } = this;
    const fromLeader =
      message.kind === 'append' || message.kind === 'heartbeat' || message.kind === 'snapshot';
    if (this.role.quiesced && !isQuiesceMessage(message)) this.role.wake();
    const isGrantedPreVote = message.kind === 'preVoteReply' && message.granted;
    if (message.term > state.term && !isGrantedPreVote)
      this.becomeFollower(message.term, fromLeader ? message.from : NO_MEMBER);
    if (fromLeader && this.role.kind !== 'follower') {
      invariant(this.role.kind !== 'leader', 'two leaders in the same term', {
        term: state.term,
        other: message.from,
      });
      this.becomeFollower(state.term, message.from);
    }
    this.applyTransition(this.role.step(message));
  }

  private applyTransition(transition: RoleTransition | undefined): void {
    let next = transition;
    while (next !== undefined) next = this.enterRole(next);
  }

  private enterRole(transition: RoleTransition): RoleTransition | undefined {
    switch (transition.kind) {
      case 'follow':
        this.becomeFollower(this.state.term, transition.leader);
        return undefined;
      case 'campaign':
        return this.becomeCandidate(transition.stage, transition.transfer);
      case 'lead':
        this.state.voteGuard = undefined;
        this.role = new Leader(this.state, transition.transfer);
        this.applyTransition(this.role.tick());
        return undefined;
    }
  }

  /** Becomes a follower. A higher term alone doesn't restart the election timer: only a leader's message does, or a vote given. */
  private becomeFollower(term: Term, leader: MemberId): void {
    const { state } = this;
    this.role.leave();
    if (term !== state.term) {
      state.term = term;
      state.votedFor = NO_MEMBER;
    }
    state.leader = leader;
    if (this.role.kind !== 'follower' || leader !== NO_MEMBER) state.restartElectionTimer();
    this.role = new Follower(state);
  }

  private becomeCandidate(stage: 'preVote' | 'vote', transfer: boolean): RoleTransition | undefined {
    const { state } = this;
    if (state.configuration.voters.length === 0 || state.configurationPending) {
      if (this.role.kind !== 'follower') this.becomeFollower(state.term, NO_MEMBER);
      return undefined;
    }
    this.role.leave();
    state.leader = NO_MEMBER;
    if (stage === 'vote') {
      state.term++;
      state.votedFor = state.id;
    }
    state.restartElectionTimer();
    const candidate = new Candidate(state, stage, transfer);
    this.role = candidate;
    return candidate.start();
  }
}
