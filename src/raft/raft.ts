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
import { Saves } from './hard-state-tracker.js';
import { type ConfigurationResult, Leader } from './leader.js';
import { configurationAfter, membersOf } from './membership.js';
import {
  type Entry,
  type Index,
  type MemberId,
  type Message,
  NOBODY,
  type SnapshotMark,
  type Term,
} from './message.js';
import type { PeerProgress } from './progress.js';
import { speaksOfSleep } from './quiescence.js';
import type {
  ConfigurationChange,
  ProposeResult,
  RaftCore,
  RaftOptions,
  RaftStatus,
  Ready,
} from './ready.js';
import { Shown } from './soft-state.js';
import { answerStale } from './stale-term.js';
import { type Departure, State } from './state.js';
import { aloneStep, countsAlone } from './unsafe-recovery.js';
import { answerVote, refuseVote } from './vote.js';
import { VoteGuard } from './vote-guard.js';

type VoteRequest = Extract<Message, { kind: 'vote' | 'preVote' }>;

export class Raft implements RaftCore {
  private readonly state: State;
  private role: Follower | Candidate | Leader;
  private readonly saves: Saves;
  private sequence = 0;
  private readonly shown: Shown;

  constructor(options: RaftOptions) {
    this.state = new State(options);
    this.role = new Follower(this.state);
    this.saves = new Saves(this.state, options.hardState);
    this.shown = new Shown(this.state.term);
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
      transferringTo: this.role.kind === 'leader' ? this.role.transfer.to : NOBODY,
      replacesLost: this.role.kind === 'leader' && this.role.replacesLost,
      configuration,
      asleep: this.role.asleep,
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
    return this.role.replication.known(membersOf(this.state.configuration));
  }

  get nextTickMs(): number {
    return this.role.nextTickMs;
  }

  tick(nowMs: number): void {
    this.state.observe(nowMs);
    this.depart(this.role.tick());
  }

  /** The rule of terms, before any role sees the message. */
  step(message: Message, nowMs: number): void {
    const { state } = this;
    state.observe(nowMs);
    if (message.to !== state.id) return;
    if (message.kind === 'vote' || message.kind === 'preVote') this.stepVoteRequest(message);
    else if (message.term < state.term) answerStale(state, message);
    else this.stepCurrent(message);
  }

  propose(data: Buffer, nowMs: number): ProposeResult {
    this.state.observe(nowMs);
    if (this.role.kind !== 'leader') return { kind: 'refused', why: 'notLeader' };
    return this.role.propose(data);
  }

  proposeConfiguration(change: ConfigurationChange, nowMs: number): ConfigurationResult {
    this.state.observe(nowMs);
    if (this.role.kind !== 'leader') return { kind: 'refused', why: 'notLeader' };
    return this.role.proposeConfiguration(change);
  }

  readIndex(context: number, nowMs: number): void {
    this.state.observe(nowMs);
    this.role.readIndex(context);
  }

  transferLeadership(to: MemberId, nowMs: number): boolean {
    this.state.observe(nowMs);
    return this.role.kind === 'leader' && this.role.transferTo(to);
  }

  /** Campaigns. Under a promise it waits for the promise's end, and not for the election timer's. */
  campaign(nowMs: number): void {
    const { state } = this;
    state.observe(nowMs);
    if (this.role.kind === 'leader' || !state.isVoter) return;
    if (state.leasePromise.forbids(state.id, nowMs)) {
      state.electionDueMs = Math.min(state.electionDueMs, state.leasePromise.untilMs);
      return;
    }
    this.depart({ kind: 'campaign', stage: 'preVote', transfer: false });
  }

  /** True while this member's vote is restricted (vote-guard.ts). */
  get isVoteGuarded(): boolean {
    return this.state.voteGuard !== undefined;
  }

  /** Called when the disk may have been rolled back. A leader, or a follower that sleeps, has nothing to catch up with. */
  guardVote(): void {
    if (this.role.kind !== 'leader' && !this.role.asleep)
      this.state.voteGuard ??= new VoteGuard(this.state.id);
  }

  goOnAlone(nowMs: number): void {
    this.state.observe(nowMs);
    if (this.kind === 'leader' || !countsAlone(this.state)) return;
    this.state.voteGuard = undefined;
    this.depart({ kind: 'campaign', stage: 'vote', transfer: false });
    if (this.role.kind === 'leader') this.role.appendConfiguration(aloneStep(this.state.id));
  }

  ready(): Ready | undefined {
    this.role.flush();
    const { log, outbox, term, leader } = this.state;
    const status = this.shown.isNews(this.role.kind, term, leader) ? this.status : undefined;
    const hasRecords = this.saves.changed || log.hasUnsaved;
    if (status === undefined && !hasRecords && !log.hasCommitted && outbox.isEmpty) return undefined;
    this.sequence++;
    const entries = log.takeUnsaved(this.sequence);
    const { messages, messagesAfterSave, reads, loads, snapshotsWanted, forgottenIndex, conflictIndex } =
      outbox.take();
    const committed = log.takeCommitted();
    const committedConfiguration = committed.some(({ kind }) => kind === 'configuration');
    const brings = { entries: entries.length > 0, messagesAfterSave, committedConfiguration };
    const { hardState, mustSync } = this.saves.take(this.sequence, brings);
    return {
      hardState,
      mustSync,
      entries,
      messages,
      messagesAfterSave,
      committed,
      cut: log.takeCut(),
      reads,
      loads,
      snapshotsWanted,
      forgottenIndex,
      conflictIndex,
      status,
    };
  }

  saved(lastIndex: Index, lastTerm: Term): void {
    const sequence = this.state.log.saved(lastIndex, lastTerm);
    if (sequence === undefined) return;
    this.saves.durable(sequence);
    if (this.role.kind === 'leader') this.role.saved();
  }

  /** Entries up to `index` are applied; configurations take effect here. */
  applied(index: Index): void {
    const { state } = this;
    const { configurations } = state.log;
    let changed = false;
    while (configurations.length > 0 && configurations[0]! <= index) {
      state.configurationIndex = configurations.shift()!;
      const entry = state.log.entry(state.configurationIndex)!;
      state.configuration = configurationAfter(state.configuration, entry.data);
      changed = true;
    }
    state.log.appliedTo(index);
    if (this.role.kind !== 'leader') return;
    if (changed) this.role.configured();
    this.role.leaveJointWhenDue();
  }

  loaded(to: MemberId, entries: readonly Entry[], nowMs: number): void {
    this.state.observe(nowMs);
    if (this.role.kind === 'leader') this.role.replication.loaded(to, entries);
  }

  unreachable(peer: MemberId, nowMs: number): void {
    this.state.observe(nowMs);
    if (this.role.kind === 'leader') this.role.unreachable(peer);
  }

  reachable(peer: MemberId, nowMs: number): void {
    this.state.observe(nowMs);
    if (this.role.kind !== 'leader') return;
    this.role.replication.reachable(peer);
    this.role.wake();
  }

  /** Until `untilMs` a missing heartbeat proves nothing: this process stood still, or a member has announced that it will. */
  beLenient(untilMs: number, nowMs: number): void {
    this.state.observe(nowMs);
    this.state.beLenient(untilMs, this.role.kind === 'follower');
  }

  wakeGroup(nowMs: number): void {
    this.state.observe(nowMs);
    if (this.role.kind === 'leader') this.role.wake();
  }

  hurry(): void {
    if (this.role.kind === 'leader') this.role.replication.hurry();
  }

  /** Sends the commit index to the followers now, instead of with the next entries or heartbeat. */
  announceCommit(): void {
    if (this.role.kind === 'leader') this.role.replication.noticeNow();
  }

  suspectLeader(leader: MemberId, delayMs: number, nowMs: number): void {
    const { state } = this;
    state.observe(nowMs);
    if (this.role.kind !== 'follower' || state.leader !== leader) return;
    this.role.wake();
    // A follower may get only every second heartbeat. If this one missed the last, the others got it, and their promises end later.
    const { heartbeatMs, leaseMs } = state.settings;
    const missedOne = nowMs - (state.leasePromise.untilMs - leaseMs) > heartbeatMs;
    const promisedMs = state.leasePromise.untilMs + (missedOne ? heartbeatMs : 0);
    const soonestMs = Math.max(nowMs, promisedMs) + delayMs;
    state.electionDueMs = Math.min(state.electionDueMs, soonestMs);
  }

  compact(index: Index): void {
    this.state.log.compact(index);
  }

  restored(mark: SnapshotMark): void {
    const { state } = this;
    // The mark's term is later than any that this member has seen: the group was made by a split.
    if (mark.term > state.term) this.follow(mark.term, NOBODY);
    state.restore(mark);
    if (this.role.kind === 'follower') this.role.restored(mark.index);
    if (this.role.kind === 'leader') this.role.configured();
  }

  snapshotReported(peer: MemberId, ok: boolean): void {
    if (this.role.kind === 'leader') this.role.replication.snapshotReported(peer, ok);
  }

  holds(index: Index, term: Term): boolean {
    return this.state.log.matches(index, term);
  }

  uncommitted(): readonly Entry[] {
    return this.state.log.uncommitted();
  }

  leaseHolds(nowMs: number): boolean {
    const { role, state } = this;
    return state.settings.reads === 'lease' && role.kind === 'leader' && role.leaseHolds(nowMs);
  }

  /** Answers a request for a vote. A promise to the leader comes before everything, the term included: else one member could depose it again and again. */
  private stepVoteRequest(message: VoteRequest): void {
    const { state } = this;
    state.voteGuard?.record(message.from, message);
    if (this.role.asleep && message.term >= state.term && this.wokenBy(message)) return;
    if (!message.transfer && this.hasPromised(message.from)) {
      if (message.kind === 'preVote' || message.term < state.term) refuseVote(state, message);
      return;
    }
    if (message.term < state.term) {
      refuseVote(state, message);
      return;
    }
    if (message.kind === 'vote' && message.term > state.term) this.follow(message.term, NOBODY);
    if (state.voteGuard?.allows(message, state.configuration) === false) refuseVote(state, message);
    else if (answerVote(state, message)) state.restartElectionTimer();
    else if (this.knowsBetter(message)) this.depart({ kind: 'campaign', stage: 'preVote', transfer: false });
  }

  /**
   * Answers a candidate while this member sleeps. True when nothing else is to be done. A sleeping member takes its leader for alive, or its node
   * would have woken it. So it asks the leader for a heartbeat, and the candidate may ask once more.
   */
  private wokenBy(message: VoteRequest): boolean {
    const { state } = this;
    this.role.wake();
    if (message.kind === 'vote' || message.transfer || message.from === state.leader) return false;
    if (state.leader !== state.id && state.leader !== NOBODY) state.send(state.leader, { kind: 'wake' });
    refuseVote(state, message);
    return true;
  }

  /**
   * True when this member was removed and a remaining member with an older log asks for its vote. The others may have no leader because they
   * lack the very entries that removed this member, and can't get its vote. So it asks for theirs, to lead until they have the entries.
   */
  private knowsBetter({ from, lastIndex, lastTerm }: VoteRequest): boolean {
    const { state } = this;
    if (this.role.kind !== 'follower' || state.isVoter || state.nowMs < state.electionDueMs) return false;
    return state.configuration.voters.includes(from) && !state.log.isUpToDate(lastIndex, lastTerm);
  }

  private hasPromised(candidate: MemberId): boolean {
    const { state } = this;
    if (this.role.kind === 'leader') return this.role.isFollowed(state.nowMs);
    return state.leasePromise.forbids(candidate, state.nowMs);
  }

  private stepCurrent(message: Message): void {
    const { state } = this;
    const fromLeader =
      message.kind === 'append' || message.kind === 'heartbeat' || message.kind === 'snapshot';
    if (this.role.asleep && !speaksOfSleep(message)) this.role.wake();
    const aheadOfTerm = message.kind === 'preVoteReply' && message.granted;
    if (message.term > state.term && !aheadOfTerm)
      this.follow(message.term, fromLeader ? message.from : NOBODY);
    if (fromLeader && this.role.kind !== 'follower') {
      invariant(this.role.kind !== 'leader', 'two leaders in one term', {
        term: state.term,
        other: message.from,
      });
      this.follow(state.term, message.from);
    }
    this.depart(this.role.step(message));
  }

  private depart(departure: Departure | undefined): void {
    let next = departure;
    while (next !== undefined) next = this.enter(next);
  }

  private enter(departure: Departure): Departure | undefined {
    switch (departure.kind) {
      case 'follow':
        this.follow(this.state.term, departure.leader);
        return undefined;
      case 'campaign':
        return this.runFor(departure.stage, departure.transfer);
      case 'lead':
        this.state.voteGuard = undefined;
        this.role = new Leader(this.state, departure.transfer);
        this.depart(this.role.tick());
        return undefined;
    }
  }

  /** Becomes a follower. A higher term alone doesn't restart the election timer: only a leader's message does, or a vote given. */
  private follow(term: Term, leader: MemberId): void {
    const { state } = this;
    this.role.leave();
    if (term !== state.term) {
      state.term = term;
      state.votedFor = NOBODY;
    }
    state.leader = leader;
    if (this.role.kind !== 'follower' || leader !== NOBODY) state.restartElectionTimer();
    this.role = new Follower(state);
  }

  private runFor(stage: 'preVote' | 'vote', transfer: boolean): Departure | undefined {
    const { state } = this;
    if (state.configuration.voters.length === 0 || state.configurationPending) {
      if (this.role.kind !== 'follower') this.follow(state.term, NOBODY);
      return undefined;
    }
    this.role.leave();
    state.leader = NOBODY;
    if (stage === 'vote') {
      state.term++;
      state.votedFor = state.id;
    }
    state.restartElectionTimer();
    const candidate = new Candidate(state, stage, transfer);
    this.role = candidate;
    return candidate.begin();
  }
}
