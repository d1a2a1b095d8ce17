/**
 * Sends Raft snapshots: at most one per group member, in the order requested, at most `outgoingMax` at a
 * time, and under one shared rate limit.
 *
 * A node that has reached its limit of incoming snapshots replies `busy`. Snapshots for that node then wait
 * for `retryMs`, or until another transfer to it has ended, and snapshots for other nodes go first.
 *
 * The result of each snapshot is reported to its slot exactly once. Until then, Raft sends no entries to that
 * member. A failure is reported after `retryMs`, to delay the retry.
 *
 * During a transfer, and for as long as the member is catching up afterward, the log that follows the snapshot is
 * retained. Otherwise a busy slot would compact those entries before the member could fetch them, and would send
 * one snapshot after another. The limit on that log grows with the snapshot, because a larger transfer takes longer.
 */

import { DataLoss } from '../../cluster/degraded.js';
import { membersOf } from '../../raft/membership.js';
import type { MemberId } from '../../raft/message.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { Timer } from '../../runtime/env.js';
import { debtForShare, type Job } from '../../runtime/jobs/job.js';
import type { RetentionNeed } from '../../slot/log-compaction.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import type { Slot } from '../../slot/slot.js';
import { encodeSnapshotMessage, type SnapshotAck } from '../../slot/snapshot/codec.js';
import { openSnapshotView, SnapshotSender } from '../../slot/snapshot/sender.js';
import { isCorruption } from '../../storage/corruption.js';
import { invariant } from '../../util/assert.js';
import type { SnapshotStats, SnapshotsDeps } from './snapshot-deps.js';

const URGENT_AFTER_MS = 120_000;
/** A group that lacks a voter is one failure closer to an outage, so its repair takes time from clients. */
const REPAIR_DEBT = debtForShare(0.3);
/** Replicas are moved to relieve a busy cluster, which would never end on the time that its clients leave. */
const MOVE_DEBT = debtForShare(0.1);

interface SnapshotRequest<R> {
  readonly slot: Slot<R>;
  readonly member: MemberId;
}

interface Outgoing<R> extends SnapshotRequest<R> {
  readonly sender: SnapshotSender;
  readonly finished: Promise<void>;
}

/** The log that a member needs after it has installed a snapshot of `snapshotBytes`. */
interface RetainedLog<R> extends SnapshotRequest<R> {
  after: number;
  readonly snapshotBytes: number;
}

export class OutgoingSnapshots<R> {
  /**
   * All snapshots whose result has not been reported to their slot yet: queued, in progress or failed. There
   * is at most one per member.
   */
  private readonly unreported = new Map<string, SnapshotRequest<R>>();
  private waiting: SnapshotRequest<R>[] = [];
  /**
   * The nodes that replied `busy`. A node is removed after `retryMs`, or when a transfer from this node to it
   * ends.
   */
  private readonly busyNodes = new Set<NodeId>();
  private readonly inProgress = new Map<string, Outgoing<R>>();
  private readonly retained = new Set<RetainedLog<R>>();
  private readonly timers = new Set<Timer>();
  /** A random id of this process, which keeps transfer ids unique across restarts. */
  private readonly processId: string;
  private transferCount = 0;
  private closed = false;

  constructor(
    private readonly deps: SnapshotsDeps<R>,
    private readonly stats: SnapshotStats,
  ) {
    const { env } = deps;
    this.processId = `${env.random.u32().toString(36)}${env.random.u32().toString(36)}`;
  }

  get active(): number {
    return this.unreported.size;
  }

  request(slot: Slot<R>, member: MemberId): void {
    // The slot has been merged into another. A receiver would mistake its empty state for the data of the
    // merge source.
    if (slot.state.ownership.mergeTarget?.isComplete) return;
    const key = requestKey(slot, member);
    // A duplicate request, from a later term of this leader, is covered by the result that has yet to be
    // reported.
    if (this.closed || this.unreported.has(key)) return;
    const request = { slot, member };
    this.unreported.set(key, request);
    this.waiting.push(request);
    this.startNext();
  }

  needed(slot: Slot<R>): RetentionNeed {
    // Retain the log before a split. A member that replays the split gets both halves, whereas a later
    // snapshot contains only one, and the other half may have too few replicas.
    let after = this.deps.hasPendingSplit(slot.descriptor.groupId) ? 0 : Number.POSITIVE_INFINITY;
    let snapshotBytes = 0;
    const retain = (index: number, bytes: number): void => {
      after = Math.min(after, index);
      snapshotBytes = Math.max(snapshotBytes, bytes);
    };
    for (const { slot: transferSlot, sender } of this.inProgress.values())
      if (transferSlot === slot && sender.index !== undefined) retain(sender.index, sender.bytes);
    for (const log of this.retained) if (log.slot === slot) retain(log.after, log.snapshotBytes);
    const extraBytes = this.deps.diskLow() ? 0 : snapshotBytes;
    return { after, bytesMax: this.deps.settings.logBytesMax + extraBytes };
  }

  onAck(ack: SnapshotAck): void {
    this.inProgress.get(ack.transferId)?.sender.onAck(ack);
  }

  peerDown(nodeId: NodeId): void {
    for (const { member, sender } of this.inProgress.values()) {
      if (nodeIdOf(member) === nodeId) sender.cancel('connection lost');
    }
  }

  slotChanged(slot: Slot<R>): void {
    for (const { slot: transferSlot, sender } of this.inProgress.values())
      if (transferSlot === slot) sender.recheck();
  }

  async close(): Promise<void> {
    this.closed = true;
    this.waiting = [];
    for (const timer of this.timers) timer.cancel();
    const activeTransfers = [...this.inProgress.values()];
    for (const { sender } of activeTransfers) sender.cancel('the node is shutting down');
    await Promise.all(activeTransfers.map(({ finished }) => finished));
  }

  private startNext(): void {
    while (this.inProgress.size < this.deps.settings.outgoingMax) {
      const at = this.waiting.findIndex(({ member }) => !this.busyNodes.has(nodeIdOf(member)));
      if (at < 0) return;
      const next = this.waiting.splice(at, 1)[0]!;
      if (this.deps.isReachable(nodeIdOf(next.member)) && next.slot.isLeader) this.start(next);
      else this.onFailed(next, 'the receiver is unreachable, or this node is no longer the leader');
    }
  }

  private start({ slot, member }: SnapshotRequest<R>): void {
    const { env, engine, checkpointer, settings, send, getSlot } = this.deps;
    const { groupId, memberId } = slot.descriptor;
    const { term } = slot.status;
    const transferId = `${this.processId}.${++this.transferCount}`;
    const sender: SnapshotSender = new SnapshotSender({
      env,
      settings,
      job: this.openJob({ slot, member }, () => sender),
      transferId,
      groupId,
      from: memberId,
      to: member,
      term,
      openView: () => openSnapshotView(engine, checkpointer, slot),
      send: (message) => send(nodeIdOf(member), 'snapshot', encodeSnapshotMessage(message)),
      isStillNeeded: () =>
        getSlot(groupId) === slot &&
        slot.isLeader &&
        slot.status.term === term &&
        membersOf(slot.status.configuration).includes(member),
    });
    env.log.info('sending snapshot', {
      groupId,
      slot: slot.descriptor.slot,
      to: nodeIdOf(member),
      transferId,
    });
    const finished = this.runTransfer(transferId, { slot, member }, sender);
    this.inProgress.set(transferId, { slot, member, sender, finished });
  }

  /** A transfer is in vain if the log outgrows what is retained for it, so it runs at full speed from half of that. */
  private openJob({ slot, member }: SnapshotRequest<R>, sender: () => SnapshotSender): Job {
    const { env, settings } = this.deps;
    const { descriptor, logRetention } = slot;
    const { appendedBytes } = logRetention;
    const isMissing = (voter: MemberId): boolean =>
      voter === member || (voter !== descriptor.memberId && !this.deps.isReachable(nodeIdOf(voter)));
    return env.jobs.open({
      kind: 'snapshot',
      subject: `group ${descriptor.groupId}`,
      limit: settings,
      urgentAfterMs: URGENT_AFTER_MS,
      debt: () => {
        const { bytes, view } = sender();
        const logDebt =
          (2 * (logRetention.appendedBytes - appendedBytes)) / (settings.logBytesMax + bytes + 1);
        const debtMin = slot.status.configuration.voters.some(isMissing) ? REPAIR_DEBT : MOVE_DEBT;
        return Math.max(Math.min(1, logDebt), debtMin, view?.rows.debt() ?? 0);
      },
    });
  }

  private async runTransfer(
    transferId: string,
    request: SnapshotRequest<R>,
    sender: SnapshotSender,
  ): Promise<void> {
    try {
      const installed = await sender.run();
      this.inProgress.delete(transferId);
      // The receiver has capacity again. Without this, senders that each had one transfer accepted and one
      // rejected would all keep waiting.
      if (!sender.busy) this.busyNodes.delete(nodeIdOf(request.member));
      this.stats.sentBytes += sender.bytes;
      if (installed) this.onDelivered(request, sender.index!, sender.bytes);
      else if (sender.busy) this.retryWhenNotBusy(request);
      else this.onFailed(request, sender.reason);
    } catch (error) {
      this.inProgress.delete(transferId);
      // The view has already reported any corruption.
      if (!isCorruption(error) && !(error instanceof DataLoss)) return this.deps.fatal(error);
      this.onFailed(request, error.message);
    }
    if (!this.closed) this.startNext();
  }

  private retryWhenNotBusy(request: SnapshotRequest<R>): void {
    const nodeId = nodeIdOf(request.member);
    this.waiting.push(request);
    this.busyNodes.add(nodeId);
    this.schedule(this.deps.settings.retryMs, () => {
      this.busyNodes.delete(nodeId);
      this.startNext();
    });
  }

  private onDelivered(request: SnapshotRequest<R>, index: number, snapshotBytes: number): void {
    const { env } = this.deps;
    const { groupId, slot } = request.slot.descriptor;
    env.log.info('snapshot sent and installed', { groupId, slot, to: nodeIdOf(request.member), index });
    this.stats.sent++;
    this.retainWhileCatchingUp({ ...request, after: index, snapshotBytes });
    this.report(request, true);
  }

  /** Retains the log until the member has caught up, or has made no progress for `silenceMs`. */
  private retainWhileCatchingUp(log: RetainedLog<R>): void {
    const { slot, member } = log;
    const { lastIndex } = slot.status;
    this.retained.add(log);
    this.schedule(this.deps.settings.silenceMs, () => {
      const match = slot.raft.peers.find(({ id }) => id === member)?.match ?? 0;
      if (match <= log.after || match >= lastIndex) return void this.retained.delete(log);
      log.after = match;
      this.retainWhileCatchingUp(log);
    });
  }

  private onFailed(request: SnapshotRequest<R>, reason: string): void {
    const { env, settings } = this.deps;
    const { groupId, slot } = request.slot.descriptor;
    env.log.warn('failed to send a snapshot', { groupId, slot, to: nodeIdOf(request.member), why: reason });
    this.stats.failed++;
    this.schedule(settings.retryMs, () => this.report(request, false));
  }

  private schedule(delayMs: number, run: () => void): void {
    if (this.closed) return;
    const timer = this.deps.env.after(delayMs, () => {
      this.timers.delete(timer);
      run();
    });
    this.timers.add(timer);
  }

  private report(request: SnapshotRequest<R>, ok: boolean): void {
    const key = requestKey(request.slot, request.member);
    invariant(this.unreported.has(key), 'the result of a snapshot was reported twice', { key });
    this.unreported.delete(key);
    if (!this.closed) request.slot.reportSnapshot(request.member, ok);
  }
}

function requestKey(slot: { readonly replicaId: number }, member: MemberId): string {
  return `${slot.replicaId}/${member}`;
}
