/**
 * Leading: append, replicate, count, commit; confirm reads; keep the lease; hand over.
 *
 * Invariants: the log only grows here; an entry is committed by counting only if its term is the own one, and the leader
 * counts itself only for what its own disk holds, and only if it is a voter; one configuration change is unapplied at a
 * time, none before an entry of this term is committed; a leader that a quorum has not answered for an election time-out
 * steps down, by the clock and not by the number of ticks; one that is no voter only hands over.
 * It sleeps only when a quorum sleeps with it and all that can be reached does; asleep it has no lease, doesn't ask whether it
 * still leads, and answers no read before it has asked.
 * Left out: what goes to whom (replication.ts), reads (read-index.ts), transfer's own life (leadership-transfer.ts), sleep's (quiescence.ts).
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

export type ConfigurationResult = ProposeResult | { kind: 'refused'; reason: string };

const EMPTY_DATA = Buffer.alloc(0);

export class Leader {
  readonly kind = 'leader';
  readonly replication: Replication;
  readonly transfer = new LeadershipTransfer();
  private readonly state: RaftState;
  private readonly reads: ReadRounds;
  /** Index of this term's first entry, a no-op. Once it is committed, all before it is, and reads may be served. */
  private readonly termStartIndex: Index;
  /** No configuration may be proposed before everything up to this index is applied. */
  private pendingConfigurationIndex: Index;
  private uncommittedBytes = 0;
  private readonly heartbeats: Heartbeats;
  /** Sends a heartbeat without waiting for the timer: a follower should know of a commit soon. */
  private needsHeartbeat = false;
  /**
   * False while no other member can know of this leadership. One that was elected by its own vote alone must send nothing of its
   * term before the disk holds it: after a crash it could lead the same term again with other entries.
   */
  private isTermDurable: boolean;
  private readonly quiescence: Quiescence;
  /** See RaftStatus. */
  readonly isFailover: boolean;

  constructor(state: RaftState, isTransfer: boolean) {
    this.state = state;
    state.leader = state.id;
    this.isFailover = !isTransfer && state.log.lastIndex > 0;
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

  /** Called when the peer's node seems to be gone. A leader that sleeps without a quorum would be taken for one that can serve: it wakes, and steps down. */
  unreachable(peer: MemberId): void {
    this.replication.unreachable(peer);
    const { id: self } = this.state;
    const isReachable = (id: MemberId): boolean =>
      id === self || this.replication.peers.get(id)?.down === false;
    if (this.quiescence.quiesced && this.quorumOf((id) => (isReachable(id) ? 1 : 0)) === 0) this.wake();
  }

  /** Called for every message and request: the group is in use. */
  wake(): void {
    if (this.quiescence.recordActivity()) this.needsHeartbeat = true;
  }

  tick(): RoleTransition | undefined {
    const { nowMs, settings } = this.state;
    if (this.quiescence.quiesced) return undefined;
    const { graceUntilMs } = this.state;
    if (Math.max(this.quorumActiveAtMs(), graceUntilMs) + settings.electionTimeoutMs <= nowMs)
      return { kind: 'follow', leader: NO_MEMBER };
    this.replication.tick();
    this.transfer.tick(nowMs);
    this.maybeLeaveJoint();
    this.maybeTransferAfterRemoval();
    if (nowMs >= this.heartbeats.dueMs) {
      // The round's heartbeats may have been lost. A new round confirms its reads, too, so these don't hold up later ones.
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
    if (!this.state.isVoter) return { kind: 'refused', reason: 'notLeader' };
    if (this.transfer.inProgress) return { kind: 'refused', reason: 'transferring' };
    if (data.length > settings.proposalBytesMax) return { kind: 'refused', reason: 'tooLarge' };
    const full = this.uncommittedBytes + data.length > settings.uncommittedBytesMax;
    if (full && this.uncommittedBytes > 0) return { kind: 'refused', reason: 'uncommittedFull' };
    return this.append('command', data);
  }

  proposeConfiguration(change: ConfigurationChange): ConfigurationResult {
    this.wake();
    if (this.transfer.inProgress) return { kind: 'refused', reason: 'transferring' };
    if (!this.hasCommittedInTerm)
      return { kind: 'refused', reason: 'the leader has not committed an entry in its term yet' };
    if (this.pendingConfigurationIndex > this.state.log.appliedIndex) {
      return { kind: 'refused', reason: 'an earlier configuration change may still be unapplied' };
    }
    const plan = planMembershipChange(this.state.configuration, change);
    if (plan.kind === 'refused') return plan;
    return this.appendConfiguration(encodeMembershipChange(plan.step));
  }

  readIndex(context: number): void {
    this.wake();
    this.reads.add(context, this.state.id);
  }

  /** Sends what has gathered. Called last before a Ready is made. */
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

  /** Called when more entries are durable here. */
  onSaved(): void {
    if (this.state.log.savedIndex >= this.termStartIndex) this.isTermDurable = true;
    this.maybeCommit();
  }

  /** Called when a configuration was applied. */
  onConfigurationApplied(): void {
    const { state } = this;
    this.replication.setMembers(membersOf(state.configuration));
    if (!isVoter(state.configuration, this.transfer.to)) this.transfer.abort();
    this.maybeCommit();
    // Members that a round waited for may have been removed.
    this.confirmReads();
    this.needsHeartbeat ||= !state.isVoter;
    this.maybeTransferAfterRemoval();
  }

  /**
   * A leader that is no voter (any more) takes no proposals. It leads on until all of its log is committed, which no other member would report
   * afterwards, and until a successor can take over that knows the configuration and holds all of the log. If it left at once, its voters might
   * wait for the votes of members that know the newer configuration and may not campaign themselves.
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

  /** Leaves a joint configuration. Called after applying, and on ticks if a transfer had delayed it. Always admitted, as it frees the group. */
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

  /** Refuses when the successor could not win, or doesn't answer: proposals would wait for nothing. */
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

  /** Whether a quorum follows this leader, which therefore answers no candidate: it keeps the promise that it made to itself. */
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

  /** The caller has checked that no earlier change is still unapplied. */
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

  /** When a quorum last followed this leader, by the sending times of the heartbeats that it answered. */
  private get quorumAckedAtMs(): number {
    return this.quorumOf(this.replication.ackedAtMs);
  }

  private quorumActiveAtMs(): number {
    return this.quorumOf(this.replication.activeAtMs);
  }
}
