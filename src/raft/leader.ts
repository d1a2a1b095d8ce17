/**
 * The Raft leader role: appends proposals, replicates and commits entries, confirms reads, maintains the
 * leader lease, and transfers leadership.
 *
 * Invariants:
 * - A leader only appends to its log.
 * - A leader commits by counting replicas only for entries of its own term (Raft paper, section 5.4.2). It
 *   counts itself only if it is a voter, and only for entries that are durable on its own disk.
 * - At most one configuration change is unapplied at a time, and none is accepted before an entry of the
 *   current term is committed.
 * - CheckQuorum: a leader steps down if a quorum has not replied for an election timeout, measured by the
 *   clock rather than in ticks.
 * - A leader that is not a voter rejects proposals and only works toward transferring leadership.
 * - A leader quiesces only after a quorum, including every reachable follower, has quiesced. While quiesced
 *   it has no lease and does not run CheckQuorum, so it must confirm its leadership before it serves a read.
 *
 * See also `raft/replication.ts` (sending entries), `read-index.ts` (ReadIndex), `leadership-transfer.ts` and
 * `raft/quiescence.ts`.
 */

import { bytesOfTerm } from './entry-cache.js';
import { Heartbeats } from './heartbeats.js';
import { LeadershipTransfer } from './leadership-transfer.js';
import { encodeMembershipChange, isVoter, membersOf, planMembershipChange } from './membership.js';
import { type Entry, type Index, type MemberId, type Message, NO_MEMBER } from './message.js';
import { Quiescence } from './quiescence.js';
import { quorumValue } from './quorum.js';
import { ReadRounds } from './read-index.js';
import type { ConfigurationChange, ProposeResult } from './ready.js';
import { Replication } from './replication.js';
import type { MessageBody, RaftState, RoleTransition } from './state.js';

export type ConfigurationResult = ProposeResult | { kind: 'rejected'; reason: string };

const EMPTY_DATA = Buffer.alloc(0);

export class Leader {
  readonly kind = 'leader';
  readonly replication: Replication;
  readonly transfer = new LeadershipTransfer();
  private readonly state: RaftState;
  private readonly reads: ReadRounds;
  /**
   * Index of the no-op entry that starts this term. Committing it commits all earlier entries, after which
   * reads may be served.
   */
  private readonly termStartIndex: Index;
  /**
   * A configuration change may be proposed only after the log is applied up to this index (etcd's
   * `pendingConfIndex`).
   */
  private pendingConfigurationIndex: Index;
  private uncommittedBytes = 0;
  private readonly heartbeats: Heartbeats;
  /**
   * If true, the next flush broadcasts a heartbeat without waiting for the timer, for example so that
   * followers learn of a commit promptly.
   */
  private needsHeartbeat = false;
  /**
   * False while this term may not be durable yet, which is possible only for a leader that was elected by its
   * own vote alone. Such a leader must not send messages until the term is on disk. Otherwise it could crash,
   * restart and lead the same term again with different entries.
   */
  private isTermDurable: boolean;
  private readonly quiescence: Quiescence;
  /**
   * True if this leader was elected to replace a failed leader, as opposed to being the group's first leader
   * or the target of a transfer.
   */
  readonly isFailover: boolean;

  constructor(state: RaftState, isTransfer: boolean) {
    this.state = state;
    state.leader = state.id;
    this.isFailover = !isTransfer && state.log.lastIndex > state.initialIndex;
    this.isTermDurable = !this.isSoleVoter();
    this.replication = new Replication(state, (to, body) => this.send(to, body));
    this.replication.setMembers(membersOf(state.configuration));
    this.reads = new ReadRounds(state);
    this.quiescence = new Quiescence(state, this.replication);
    const deps = { replication: this.replication, reads: this.reads, quiescence: this.quiescence };
    this.heartbeats = new Heartbeats(state, deps, (to, body) => this.send(to, body));
    this.pendingConfigurationIndex = state.log.lastIndex;
    this.termStartIndex = state.log.lastIndex + 1;
    this.append('empty', EMPTY_DATA);
  }

  get nextTickMs(): number {
    if (this.quiescence.quiesced) return Number.POSITIVE_INFINITY;
    return Math.min(this.heartbeats.dueMs, this.replication.nextTickMs, this.transfer.nextTickMs);
  }

  get quiesced(): boolean {
    return this.quiescence.quiesced;
  }

  /**
   * Handles a report that the peer's node appears to be down. A quiesced leader without a reachable quorum
   * would still look able to serve requests, so it wakes up in order to step down.
   */
  unreachable(peer: MemberId): void {
    this.replication.unreachable(peer);
    const { id: self } = this.state;
    const isReachable = (id: MemberId): boolean =>
      id === self || this.replication.peers.get(id)?.down === false;
    if (this.quiescence.quiesced && this.quorumOf((id) => (isReachable(id) ? 1 : 0)) === 0) this.wake();
  }

  /**
   * Records activity and wakes the group if it is quiesced or about to quiesce. Called for every message and
   * request.
   */
  wake(): void {
    if (this.quiescence.recordActivity()) this.needsHeartbeat = true;
  }

  tick(): RoleTransition | undefined {
    const { nowMs, settings } = this.state;
    if (this.quiescence.quiesced) return undefined;
    const { graceUntilMs } = this.state;
    if (Math.max(this.quorumActiveAtMs(), graceUntilMs) + settings.electionTimeoutMs <= nowMs)
      return { kind: 'becomeFollower', leader: NO_MEMBER };
    this.replication.tick();
    this.transfer.tick(nowMs);
    this.maybeLeaveJoint();
    this.maybeTransferAfterRemoval();
    if (nowMs >= this.heartbeats.dueMs) {
      // The heartbeats of the outstanding read round may have been lost. A new round also confirms the reads
      // of earlier rounds, so they cannot block later reads.
      if (this.reads.hasQueuedReads && this.hasCommittedInTerm) this.reads.startRound();
      this.quiescence.beforeHeartbeat(this.busy);
      if (this.needsHeartbeat) this.broadcastHeartbeat();
      else this.heartbeats.sendScheduled();
      this.quiescence.maybeQuiesce(this.busy);
    }
    return undefined;
  }

  step(message: Message): RoleTransition | undefined {
    switch (message.kind) {
      case 'appendReply':
        this.handleAppendReply(message);
        return undefined;
      case 'heartbeatReply':
        this.handleHeartbeatReply(message);
        return undefined;
      case 'readIndex':
        this.wake();
        this.reads.add(message.context, message.from);
        this.replication.notifyCommitNow();
        return undefined;
      default:
        return undefined;
    }
  }

  propose(data: Buffer): ProposeResult {
    const { settings } = this.state;
    this.wake();
    if (!this.state.isVoter) return { kind: 'rejected', reason: 'notLeader' };
    if (this.transfer.inProgress) return { kind: 'rejected', reason: 'transferring' };
    if (data.length > settings.proposalBytesMax) return { kind: 'rejected', reason: 'tooLarge' };
    const full = this.uncommittedBytes + data.length > settings.uncommittedBytesMax;
    if (full && this.uncommittedBytes > 0) return { kind: 'rejected', reason: 'uncommittedFull' };
    return this.append('command', data);
  }

  proposeConfiguration(change: ConfigurationChange): ConfigurationResult {
    this.wake();
    if (this.transfer.inProgress) return { kind: 'rejected', reason: 'transferring' };
    if (!this.hasCommittedInTerm)
      return { kind: 'rejected', reason: 'the leader has not committed an entry in its term yet' };
    if (this.pendingConfigurationIndex > this.state.log.appliedIndex) {
      return { kind: 'rejected', reason: 'an earlier configuration change may still be unapplied' };
    }
    const plan = planMembershipChange(this.state.configuration, change);
    if (plan.kind === 'rejected') return plan;
    return this.appendConfiguration(encodeMembershipChange(plan.step));
  }

  readIndex(context: number): void {
    this.wake();
    this.reads.add(context, this.state.id);
  }

  /** Sends the messages that have accumulated. Called just before a `Ready` is built. */
  flush(): void {
    if (this.quiescence.quiesced) return;
    if (this.reads.hasQueuedReads) this.serveReads();
    if (this.needsHeartbeat) this.broadcastHeartbeat();
    this.replication.flush();
    this.maybeSendTimeoutNow();
  }

  leave(): void {
    this.reads.rejectAll();
  }

  /** Called when more entries have become durable on this member. */
  onSaved(): void {
    if (this.state.log.savedIndex >= this.termStartIndex) this.isTermDurable = true;
    this.maybeCommit();
  }

  /** Called after a configuration change has been applied. */
  onConfigurationApplied(): void {
    const { state } = this;
    this.replication.setMembers(membersOf(state.configuration));
    if (!isVoter(state.configuration, this.transfer.to)) this.transfer.abort();
    this.maybeCommit();
    // A read round may have been waiting for members that are now removed.
    this.confirmReads();
    this.needsHeartbeat ||= !state.isVoter;
    this.maybeTransferAfterRemoval();
  }

  /**
   * Starts a leadership transfer if this leader is not a voter. Such a leader rejects proposals, but keeps
   * leading until its entire log is committed, because no other member would announce that commit afterward.
   * It also waits for a successor that knows the new configuration and has the entire log. If it stepped down
   * immediately, the remaining voters might need the votes of members that know the newer configuration and
   * are not allowed to campaign themselves.
   */
  private maybeTransferAfterRemoval(): void {
    const { isVoter, log } = this.state;
    if (isVoter || this.transfer.inProgress || log.commitIndex < log.lastIndex) return;
    let successor = NO_MEMBER;
    let match = 0;
    for (const id of this.state.configuration.voters) {
      const { match: peerMatch = 0, knownCommit = 0 } = this.replication.peers.get(id) ?? {};
      if (knownCommit < this.pendingConfigurationIndex || peerMatch <= match) continue;
      successor = id;
      match = peerMatch;
    }
    if (successor !== NO_MEMBER) this.transferTo(successor);
  }

  /**
   * Appends the entry that leaves a joint configuration, once the joint configuration has been applied.
   * Called after applying, and on ticks in case a transfer delayed it. The entry bypasses the limits on
   * proposals, because the group needs it to make progress.
   */
  maybeLeaveJoint(): void {
    const { configuration, log } = this.state;
    if (
      !configuration.autoLeave ||
      this.transfer.inProgress ||
      log.appliedIndex < this.pendingConfigurationIndex
    )
      return;
    this.appendConfiguration(encodeMembershipChange({ kind: 'leaveJoint' }));
  }

  /**
   * Starts a leadership transfer. Returns false if the target could not win an election or is unresponsive,
   * because the transfer would block proposals for no benefit.
   */
  transferTo(to: MemberId): boolean {
    const { configuration, id, nowMs, settings } = this.state;
    const progress = this.replication.peers.get(to);
    if (to === id || progress === undefined || this.transfer.inProgress) return false;
    if (!configuration.voters.includes(to)) return false;
    this.wake();
    if (progress.activeAtMs + settings.electionTimeoutMs <= nowMs) return false;
    this.transfer.start(to, nowMs + settings.electionTimeoutMs);
    return true;
  }

  hasValidLease(nowMs: number): boolean {
    if (this.transfer.inProgress || this.transfer.leaseRevoked || !this.hasCommittedInTerm) return false;
    const { leaseMs, leaseMarginMs } = this.state.settings;
    return this.quorumAckedAtMs + leaseMs - leaseMarginMs > nowMs;
  }

  /**
   * Returns true if a quorum acknowledged this leader within the last `leaseMs`. The leader then grants no
   * votes, just as a follower bound by its lease promise grants none.
   */
  hasRecentQuorum(nowMs: number): boolean {
    return this.quorumAckedAtMs + this.state.settings.leaseMs > nowMs;
  }

  private get busy(): boolean {
    return this.transfer.inProgress || this.reads.busy;
  }

  private get hasCommittedInTerm(): boolean {
    return this.state.log.commitIndex >= this.termStartIndex;
  }

  private send(to: MemberId, body: MessageBody): void {
    if (this.isTermDurable) this.state.send(to, body);
    else this.state.sendAfterSave(to, body);
  }

  private append(kind: Entry['kind'], data: Buffer): ProposeResult {
    const { log, term } = this.state;
    const index = log.lastIndex + 1;
    log.append({ index, term, kind, data });
    this.uncommittedBytes += data.length;
    return { kind: 'accepted', index, term };
  }

  /**
   * Appends a configuration entry. The caller must have checked that no earlier configuration change is
   * unapplied.
   */
  appendConfiguration(data: Buffer): ProposeResult {
    const result = this.append('configuration', data);
    this.pendingConfigurationIndex = this.state.log.lastIndex;
    return result;
  }

  private handleAppendReply(message: Extract<Message, { kind: 'appendReply' }>): void {
    if (this.replication.handleAppendReply(message)) this.maybeCommit();
  }

  private handleHeartbeatReply(message: Extract<Message, { kind: 'heartbeatReply' }>): void {
    const progress = this.replication.peers.get(message.from);
    if (progress === undefined || message.sentAtMs > this.state.nowMs) return;
    progress.onHeartbeatReply(message.sentAtMs, message.quiesced);
    progress.ackedRound = Math.max(progress.ackedRound, message.readRound);
    this.replication.onPeerAlive(progress);
    this.confirmReads();
    this.maybeTransferAfterRemoval();
    this.quiescence.maybeQuiesce(this.busy);
  }

  private confirmReads(): void {
    if (this.reads.hasPendingRound) this.reads.confirm(this.quorumOf(this.replication.ackedRound));
  }

  private maybeCommit(): void {
    const { log, term } = this.state;
    const index = this.quorumOf(this.replication.savedIndex);
    if (index <= log.commitIndex || !log.matches(index, term)) return;
    this.uncommittedBytes -= bytesOfTerm(term, log, log.commitIndex + 1, index);
    log.commitTo(index);
    this.replication.onCommit(
      index >= this.pendingConfigurationIndex && this.pendingConfigurationIndex > log.appliedIndex,
    );
  }

  private serveReads(): void {
    if (!this.hasCommittedInTerm) return;
    if (this.isSoleVoter()) {
      this.reads.releaseQueued();
      return;
    }
    const { nowMs, settings } = this.state;
    if (settings.reads === 'lease' && this.hasValidLease(nowMs)) this.reads.releaseByLease();
    if (!this.reads.canStartRound) return;
    this.reads.startRound();
    this.broadcastHeartbeat();
  }

  private broadcastHeartbeat(): void {
    this.needsHeartbeat = false;
    this.heartbeats.broadcast();
  }

  private maybeSendTimeoutNow(): void {
    const { transfer } = this;
    if (!transfer.inProgress || transfer.sentTimeoutNow) return;
    if (this.replication.peers.get(transfer.to)?.match !== this.state.log.lastIndex) return;
    transfer.markTimeoutNowSent();
    this.send(transfer.to, { kind: 'timeoutNow' });
  }

  private quorumOf(valueFor: (id: MemberId) => number): number {
    return quorumValue(this.state.configuration, valueFor);
  }

  private isSoleVoter(): boolean {
    return this.quorumOf((id) => (id === this.state.id ? 1 : 0)) === 1;
  }

  /**
   * The latest time at which a quorum is known to have followed this leader, based on the send times of the
   * acknowledged heartbeats.
   */
  private get quorumAckedAtMs(): number {
    return this.quorumOf(this.replication.ackedAtMs);
  }

  private quorumActiveAtMs(): number {
    return this.quorumOf(this.replication.activeAtMs);
  }
}
