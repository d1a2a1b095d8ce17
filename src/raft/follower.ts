/**
 * Following: take the leader's entries, acknowledge them once they are durable, promise the vote, and campaign when
 * nothing is heard for an election time-out. A member without a vote forgets its leader then.
 *
 * Invariants: commit follows only what the leader's message itself verified; an accepting reply leaves after the entries
 * that it speaks of are saved; at most one such reply a stretch of log is on its way to the disk. It sleeps, waiting for no
 * time-out, only when its leader said so and nothing is left to save, commit or apply; any other message wakes it.
 */
import { type Index, type MemberId, type Message, NO_MEMBER, type Term } from './message.js';
import { ForwardedReads } from './read-index.js';
import type { RaftState, RoleTransition } from './state.js';

type MessageOfKind<K extends Message['kind']> = Extract<Message, { kind: K }>;

export class Follower {
  readonly kind = 'follower';
  private readonly state: RaftState;
  private readonly reads: ForwardedReads;
  /** The highest index that a reply of this term, sent or waiting for the disk, accepts. */
  private acceptedIndex: Index = 0;
  private isQuiesced = false;

  constructor(state: RaftState) {
    this.state = state;
    this.reads = new ForwardedReads(state);
  }

  get nextTickMs(): number {
    return this.isQuiesced
      ? this.reads.nextTickMs
      : Math.min(this.electionDeadlineMs(), this.reads.nextTickMs);
  }

  get quiesced(): boolean {
    return this.isQuiesced;
  }

  wake(): void {
    if (!this.isQuiesced) return;
    this.isQuiesced = false;
    this.state.restartElectionTimer();
  }

  tick(): RoleTransition | undefined {
    const { state } = this;
    this.reads.tick();
    if (this.isQuiesced || state.nowMs < state.electionDueMs) return undefined;
    if (!state.isVoter && state.leader !== NO_MEMBER) return { kind: 'follow', leader: NO_MEMBER };
    if (!this.mayCampaign()) return undefined;
    return { kind: 'campaign', stage: 'preVote', transfer: false };
  }

  /** Whether it may campaign: it is a voter, its promise has run out, and it knows its configuration. */
  mayCampaign(): boolean {
    const { state } = this;
    return state.isVoter && !state.configurationPending && !state.leasePromise.forbids(state.id, state.nowMs);
  }

  step(message: Message): RoleTransition | undefined {
    switch (message.kind) {
      case 'append':
        this.onLeaderContact(message);
        this.handleAppend(message);
        return undefined;
      case 'heartbeat':
        this.onLeaderContact(message);
        this.handleHeartbeat(message);
        return undefined;
      case 'snapshot':
        this.onLeaderContact(message);
        this.handleSnapshot(message);
        return undefined;
      case 'timeoutNow':
        return this.handleTimeoutNow();
      case 'readIndex':
        this.state.send(message.from, {
          kind: 'readIndexReply',
          context: message.context,
          index: 0,
          rejected: true,
        });
        return undefined;
      case 'readIndexReply':
        this.reads.handleReply(message);
        return undefined;
      default:
        return undefined;
    }
  }

  /** When to give up the leader, and to campaign. A member that must first apply its configuration tries again after a while. */
  private electionDeadlineMs(): number {
    const { state } = this;
    if (!state.isVoter) return state.leader === NO_MEMBER ? Number.POSITIVE_INFINITY : state.electionDueMs;
    const dueMs = Math.max(state.electionDueMs, state.leasePromise.untilMs);
    return state.configurationPending ? Math.max(dueMs, state.nowMs + state.settings.heartbeatMs) : dueMs;
  }

  readIndex(context: number): void {
    this.reads.add(context);
  }

  flush(): void {
    this.reads.flush();
  }

  leave(): void {
    this.reads.rejectAll();
  }

  private onLeaderContact(message: Message): void {
    this.state.leader = message.from;
    this.state.restartElectionTimer();
  }

  private handleAppend(message: MessageOfKind<'append'>): void {
    const { configuration, log } = this.state;
    if (configuration.voters.length === 0) {
      this.requestSnapshot(message.from);
      return;
    }
    if (this.reportConflict(message.previousIndex, message.previousTerm)) return;
    if (message.previousIndex < log.commitIndex) {
      if (message.entries.some(({ index, term, data }) => this.reportConflict(index, term, data))) return;
      // All up to commit is known to match: a late message, or a leader that is still finding out.
      this.accept(message.from, log.commitIndex);
      return;
    }
    if (!log.matches(message.previousIndex, message.previousTerm)) {
      this.reject(message);
      return;
    }
    if (this.isOverloaded() && message.entries.length > 0) return;
    log.merge(message.entries);
    const lastMatchedIndex = message.previousIndex + message.entries.length;
    log.commitTo(Math.min(message.commit, lastMatchedIndex));
    log.checkOneConfigurationPending();
    this.accept(message.from, lastMatchedIndex);
  }

  /** Returns true, and reports it in the next Ready, if the leader's entry proves that the leader lacks committed entries. */
  private reportConflict(index: Index, term: Term, data?: Buffer): boolean {
    const { log } = this.state;
    // A member that forgot its vote can elect a second leader in one term, and then only the data differs.
    const localEntry = data !== undefined && index <= log.commitIndex ? log.entry(index) : undefined;
    const isConflict =
      log.contradictsCommitted(index, term) || (localEntry !== undefined && !localEntry.data.equals(data!));
    if (isConflict) this.state.outbox.conflictIndex = index;
    return isConflict;
  }

  /** True when applying is far behind. The follower then doesn't answer, so that the leader's window fills and it asks again later. */
  private isOverloaded(): boolean {
    const { log, settings } = this.state;
    return log.unappliedBytes > settings.memoryBytesMax + settings.inflightBytesMax;
  }

  private accept(to: MemberId, index: Index): void {
    const { state } = this;
    // The reply that accepts this much already waits for the disk; a second one would only ask for a sync of its own.
    if (index > state.log.savedIndex && index <= this.acceptedIndex) return;
    this.acceptedIndex = Math.max(this.acceptedIndex, index);
    const body = { kind: 'appendReply', index, rejected: false, hintIndex: 0, hintTerm: 0 } as const;
    const pending = state.outbox.messagesAfterSave;
    const last = pending.at(-1);
    if (
      last?.kind === 'appendReply' &&
      !last.rejected &&
      last.to === to &&
      last.index <= index &&
      last.term === state.term
    ) {
      pending.pop();
    }
    state.sendAfterSave(to, body);
  }

  /**
   * Asks for a snapshot. A member that was created empty lacks the configuration that the log's first entry depends on, so not even a whole log
   * will do. No other member refuses what follows index 0 with an empty hint, so the leader recognizes the request by that.
   */
  private requestSnapshot(to: MemberId): void {
    this.state.sendAfterSave(to, {
      kind: 'appendReply',
      index: 0,
      rejected: true,
      hintIndex: 0,
      hintTerm: 0,
    });
  }

  private reject(message: MessageOfKind<'append'>): void {
    const { log } = this.state;
    const highest = Math.min(message.previousIndex, log.lastIndex);
    // The leader has all that is committed, so there is no need to look below it.
    const hintIndex = Math.max(log.findConflictByTerm(highest, message.previousTerm), log.commitIndex);
    const hintTerm = log.term(hintIndex) ?? 0;
    const index = message.previousIndex;
    this.state.sendAfterSave(message.from, {
      kind: 'appendReply',
      index,
      rejected: true,
      hintIndex,
      hintTerm,
    });
  }

  /** Answers a heartbeat without waiting for the disk: the answer promises nothing that a restarted member, which abstains, would deny. */
  private handleHeartbeat(message: MessageOfKind<'heartbeat'>): void {
    const { state } = this;
    // A leader never sends a member a commit beyond what that member has acknowledged in this very term.
    if (message.commit > state.log.lastIndex) state.outbox.lostAckedIndex = message.commit;
    state.log.commitTo(Math.min(message.commit, state.log.lastIndex));
    state.leasePromise.grant(message.from, state.nowMs);
    if (state.voteGuard !== undefined && this.hasCaughtUp(message.commit)) state.voteGuard = undefined;
    this.isQuiesced = message.quiesce && this.isIdleAt(message.commit);
    const { readRound, sentAtMs } = message;
    state.send(message.from, { kind: 'heartbeatReply', readRound, sentAtMs, quiesced: this.isQuiesced });
  }

  /** A durable, committed entry of the leader's own term follows everything that earlier leaders committed. */
  private hasCaughtUp(commit: Index): boolean {
    const { log, term } = this.state;
    return commit <= log.savedIndex && log.term(commit) === term;
  }

  /** Whether everything up to the leader's last entry is here, durable and applied. */
  private isIdleAt(index: Index): boolean {
    const { lastIndex, savedIndex, appliedIndex } = this.state.log;
    return lastIndex === index && savedIndex === index && appliedIndex === index;
  }

  /** The driver installs the snapshot and calls restored(). Here only a snapshot that needs no install is answered. */
  private handleSnapshot(message: MessageOfKind<'snapshot'>): void {
    const { log } = this.state;
    const { index, term } = message.metadata;
    if (this.reportConflict(index, term)) return;
    if (index > log.commitIndex && log.matches(index, term)) log.commitTo(index);
    if (index <= log.commitIndex) this.accept(message.from, log.commitIndex);
  }

  /** The leader wants this member to lead, and so lifts the promise that was given to it. */
  private handleTimeoutNow(): RoleTransition | undefined {
    const { state } = this;
    if (!state.isVoter || state.configurationPending) return undefined;
    return { kind: 'campaign', stage: 'vote', transfer: true };
  }

  /** Called after a snapshot was installed. */
  restored(index: Index): void {
    if (this.state.leader !== NO_MEMBER) this.accept(this.state.leader, index);
  }
}
