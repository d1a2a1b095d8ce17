/**
 * The Raft consensus core for one member of one group (compare etcd's `raft` and `RawNode`). This file
 * compares message terms, switches between roles and builds each `Ready`. The roles themselves are in
 * `raft/follower.ts`, `raft/candidate.ts` and `raft/leader.ts`.
 *
 * The core does no I/O. Its caller, the driver, supplies the time, the random source and the results of disk
 * operations, and carries out the work that each `Ready` describes. The driver also transfers snapshot data.
 * The core never blocks, and throws only if an invariant is violated. `raft/ready.ts` documents the
 * interface.
 *
 * Invariants:
 * - The term never decreases, and each term has at most one leader.
 * - A role is exited before the next one is entered, and rejects all of its pending reads when it exits.
 * - State is persisted before any message that depends on it is sent; see `hard-state-tracker.ts`.
 */
import { invariant } from '../util/assert.js';
import { Candidate } from './candidate.js';
import { Follower } from './follower.js';
import { HardStateTracker } from './hard-state-tracker.js';
import { type ConfigurationResult, Leader } from './leader.js';
import { applyConfigurationEntry, hasOneMember, membersOf } from './membership.js';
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
  /** The commit index at the time when the configuration took effect. */
  private commitIndexAtLastChange = 0;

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

  get lastIndex(): Index {
    return this.state.log.lastIndex;
  }

  get leader(): MemberId {
    return this.state.leader;
  }

  /** The current role. Same as `status.role`, but without building the entire status. */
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

  /** True if the next `Ready` has entries to apply. */
  get hasCommitted(): boolean {
    return this.state.log.hasCommitted;
  }

  get isSoleMember(): boolean {
    return hasOneMember(this.state.configuration);
  }

  /** The highest index whose commit another member may know of. In a group of one, it falls behind `commitIndex`. */
  get sharedCommitIndex(): Index {
    return this.isSoleMember ? this.commitIndexAtLastChange : this.commitIndex;
  }

  /** The size of the log entries that are held in memory. */
  get cachedBytes(): number {
    return this.state.log.cachedBytes;
  }

  /** The progress of the other members. Empty unless this member is the leader. */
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

  /**
   * Processes a message from another member. Compares its term with the current term before passing it to the
   * current role.
   */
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
    if (this.role.kind !== 'leader') return { kind: 'rejected', reason: 'notLeader' };
    return this.role.propose(data);
  }

  proposeConfiguration(change: ConfigurationChange, nowMs: number): ConfigurationResult {
    this.state.advanceClock(nowMs);
    if (this.role.kind !== 'leader') return { kind: 'rejected', reason: 'notLeader' };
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

  /**
   * Starts a pre-vote. If this member's promise not to vote during the leader's lease forbids that, the
   * campaign starts when the promise expires instead of when the election timer fires. An election in progress
   * continues, because a new pre-vote would discard its votes.
   */
  campaign(nowMs: number): void {
    const { state } = this;
    state.advanceClock(nowMs);
    if (this.role.kind === 'leader' || this.role.kind === 'candidate' || !state.isVoter) return;
    if (state.leasePromise.forbids(state.id, nowMs)) {
      state.electionDueMs = Math.min(state.electionDueMs, state.leasePromise.untilMs);
      return;
    }
    this.applyTransition({ kind: 'campaign', stage: 'preVote', transfer: false });
  }

  /**
   * True while this member's vote is restricted because its disk may have been rolled back
   * (`raft/vote-guard.ts`).
   */
  get isVoteGuarded(): boolean {
    return this.state.voteGuard !== undefined;
  }

  /**
   * Restricts this member's vote because its disk may have been rolled back. Has no effect on a leader or a
   * quiesced follower, since both are known to be caught up.
   */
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

  /** Reports that the entries up to `index` have been applied. Configuration changes take effect here. */
  applied(index: Index): void {
    const { state } = this;
    const { pendingConfigurations } = state.log;
    let changed = false;
    while (pendingConfigurations.length > 0 && pendingConfigurations[0]! <= index) {
      state.configurationIndex = pendingConfigurations.shift()!;
      const entry = state.log.entry(state.configurationIndex)!;
      state.configuration = applyConfigurationEntry(state.configuration, entry.data);
      this.commitIndexAtLastChange = state.log.commitIndex;
      changed = true;
    }
    state.log.appliedTo(index);
    if (this.isSoleMember) state.log.trimCache(0);
    state.log.evictUpTo(this.role.kind === 'leader' ? this.role.replication.lowestMatch : index);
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

  /**
   * Ignores missing heartbeats until `untilMs`, because this process was stalled or another member has
   * announced a stall.
   */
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

  /** Sends the commit index to the followers now, instead of with the next append or heartbeat. */
  announceCommit(): void {
    if (this.role.kind === 'leader') this.role.replication.notifyCommitNow();
  }

  suspectLeader(leader: MemberId, delayMs: number, nowMs: number): void {
    const { state } = this;
    state.advanceClock(nowMs);
    if (this.role.kind !== 'follower' || state.leader !== leader) return;
    this.role.wake();
    // A follower may receive only every second heartbeat. If this follower missed the latest one, the other
    // followers received it, and their lease promises expire later.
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
    // The snapshot can have a higher term than any that this member has seen if the group was created by a
    // split.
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

  /**
   * Handles a vote or pre-vote request. A follower that replied to a heartbeat has promised not to vote for
   * another member until the leader's lease expires. This *lease promise* is checked first, even before the
   * term. Otherwise a single disruptive member could depose the leader repeatedly (Raft thesis, section
   * 4.2.3).
   *
   * A request that passes this check is rejected if its term is stale, or if this member's disk may have been
   * rolled back and the candidate is not known to be up to date (`voteGuard`). Otherwise the usual Raft rules
   * decide.
   */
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
   * Wakes this quiesced member for a vote request, and returns true if the request needs no further handling.
   * A quiesced member assumes that its leader is alive, because its node would otherwise have woken it. It
   * therefore rejects the first pre-vote and asks the leader for a heartbeat. The candidate can retry.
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
   * Returns true if this member was removed from the group and a remaining voter with an older log requests
   * its vote. The remaining voters may be unable to elect a leader, because they lack the entries that
   * removed this member and cannot win its vote. This member then campaigns, and leads until they have those
   * entries.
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
      case 'becomeFollower':
        this.becomeFollower(this.state.term, transition.leader);
        return undefined;
      case 'campaign':
        return this.becomeCandidate(transition.stage, transition.transfer);
      case 'becomeLeader':
        this.state.voteGuard = undefined;
        this.role = new Leader(this.state, transition.transfer);
        this.applyTransition(this.role.tick());
        return undefined;
    }
  }

  /**
   * Becomes a follower. A higher term alone does not restart a follower's election timer; only a message from
   * a leader or a granted vote does.
   */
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
