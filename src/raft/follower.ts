/**
 * The Raft follower role: appends the leader's entries, acknowledges them once they are durable, and
 * campaigns if it hears nothing from the leader for an election timeout. A non-voter does not campaign; it
 * only forgets its leader. With each heartbeat reply, the follower makes a *lease promise* not to help elect
 * another leader for `leaseMs`, on which the leader's lease rests. The *driver* is the code that performs the
 * I/O for the Raft core.
 *
 * Invariants:
 * - The commit index advances only over entries that the leader's message has shown to match.
 * - An acknowledgment is sent only after the entries that it covers are durable.
 * - At most one acknowledgment for a given range of the log is waiting for the disk.
 * - The follower quiesces (stops its election timer) only if the leader asked it to and nothing is left to
 *   save, commit or apply. Any other message wakes it.
 */
import { type Index, type MemberId, type Message, NO_MEMBER, type Term } from './message.js';
import { ForwardedReads } from './read-index.js';
import type { RaftState, RoleTransition } from './state.js';

type MessageOfKind<K extends Message['kind']> = Extract<Message, { kind: K }>;

export class Follower {
  readonly kind = 'follower';
  private readonly state: RaftState;
  private readonly reads: ForwardedReads;
  /**
   * The highest index acknowledged in this term, including acknowledgments that are still waiting for the
   * disk.
   */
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
    if (!state.isVoter && state.leader !== NO_MEMBER) return { kind: 'becomeFollower', leader: NO_MEMBER };
    if (!this.mayCampaign()) return undefined;
    return { kind: 'campaign', stage: 'preVote', transfer: false };
  }

  /**
   * Returns true if this member may campaign: it is a voter, its lease promise has expired, and it has
   * applied every committed configuration change.
   */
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

  /**
   * Returns the time at which this member considers the leader lost and campaigns. A member that must first
   * apply a configuration change checks again after a heartbeat interval.
   */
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
      // The log is known to match up to the commit index. Either the message was delayed, or the leader is
      // still probing.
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

  /**
   * Returns true if the leader's entry proves that the leader lacks committed entries, and reports the
   * conflict in the next `Ready`.
   */
  private reportConflict(index: Index, term: Term, data?: Buffer): boolean {
    const { log } = this.state;
    // A member that lost the record of its vote can elect a second leader in the same term. The conflicting
    // entries then differ only in their data.
    const localEntry = data !== undefined && index <= log.commitIndex ? log.entry(index) : undefined;
    const isConflict =
      log.contradictsCommitted(index, term) || (localEntry !== undefined && !localEntry.data.equals(data!));
    if (isConflict) this.state.outbox.conflictIndex = index;
    return isConflict;
  }

  /**
   * Returns true if applying has fallen far behind. The follower then ignores appends as a form of
   * backpressure: the leader's in-flight window fills up, and the leader probes again later.
   */
  private isOverloaded(): boolean {
    const { log, settings, cacheBytesMax } = this.state;
    return log.unappliedBytes > cacheBytesMax() + settings.inflightBytesMax;
  }

  private accept(to: MemberId, index: Index): void {
    const { state } = this;
    // An acknowledgment that covers this index is already waiting for the disk. A second one would only force
    // an extra sync.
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
   * Requests a snapshot from the leader. A member that was created empty lacks the configuration on which the
   * first log entry depends, so it cannot start from the log even if nothing has been compacted. The request
   * is a rejection of index 0 with an empty hint, which no other member ever sends.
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
    // The leader has every committed entry, so the hint never needs to be below the commit index.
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

  /**
   * Replies to a heartbeat without waiting for the disk. That is safe because the reply only promises not to
   * vote, and a restarted member abstains from voting anyway.
   */
  private handleHeartbeat(message: MessageOfKind<'heartbeat'>): void {
    const { state } = this;
    // A leader never sends a commit index beyond what this member has acknowledged in the current term, so a
    // higher one means that the disk has lost entries.
    if (message.commit > state.log.lastIndex) state.outbox.lostAckedIndex = message.commit;
    state.log.commitTo(Math.min(message.commit, state.log.lastIndex));
    state.leasePromise.grant(message.from, state.nowMs);
    if (state.voteGuard !== undefined && this.hasCaughtUp(message.commit)) state.voteGuard = undefined;
    this.isQuiesced = message.quiesce && this.isIdleAt(message.commit);
    const { readRound, sentAtMs } = message;
    state.send(message.from, { kind: 'heartbeatReply', readRound, sentAtMs, quiesced: this.isQuiesced });
  }

  /**
   * Returns true if a committed entry of the leader's term is durable here. Such an entry follows every entry
   * that earlier leaders committed. The `voteGuard`, which restricts the vote of a member whose disk may have
   * been rolled back, is then no longer needed.
   */
  private hasCaughtUp(commit: Index): boolean {
    const { log, term } = this.state;
    return commit <= log.savedIndex && log.term(commit) === term;
  }

  /** Returns true if the log ends at `index` and every entry is durable and applied. */
  private isIdleAt(index: Index): boolean {
    const { lastIndex, savedIndex, appliedIndex } = this.state.log;
    return lastIndex === index && savedIndex === index && appliedIndex === index;
  }

  /**
   * Acknowledges a snapshot that does not need to be installed because the log already covers it. Any other
   * snapshot is installed by the driver, which then calls `restored`.
   */
  private handleSnapshot(message: MessageOfKind<'snapshot'>): void {
    const { log } = this.state;
    const { index, term } = message.metadata;
    if (this.reportConflict(index, term)) return;
    if (index > log.commitIndex && log.matches(index, term)) log.commitTo(index);
    if (index <= log.commitIndex) this.accept(message.from, log.commitIndex);
  }

  /**
   * Starts an election immediately for a leadership transfer. By requesting the transfer, the leader has
   * released this member from its lease promise.
   */
  private handleTimeoutNow(): RoleTransition | undefined {
    const { state } = this;
    if (!state.isVoter || state.configurationPending) return undefined;
    return { kind: 'campaign', stage: 'vote', transfer: true };
  }

  /** Acknowledges a snapshot to the leader after the driver has installed it. */
  restored(index: Index): void {
    if (this.state.leader !== NO_MEMBER) this.accept(this.state.leader, index);
  }
}
