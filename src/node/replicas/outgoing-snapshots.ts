/**
 * Sends snapshots: one for each member of a group, in the order requested, `outgoingMax` at a time, under one rate limit.
 *
 * A node that is at its limit of incoming snapshots answers `busy`. Its snapshots then wait `retryMs`, or until another transfer to it has ended, and
 * others go first.
 *
 * Each snapshot's result is reported to its slot exactly once; until then Raft sends that member no entries. A failure is reported `retryMs`
 * late, to delay the retry. During a transfer, and for `silenceMs` after it, the log that follows the snapshot is kept, within a bound: otherwise
 * a busy slot would compact the next entries before the member can fetch them.
 */

import { membersOf } from '../../raft/membership.js';
import type { MemberId } from '../../raft/message.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import type { Timer } from '../../runtime/env.js';
import type { LogNeed } from '../../slot/log-compaction.js';
import { nodeOf } from '../../slot/model/replica-descriptor.js';
import type { Slot } from '../../slot/slot.js';
import { encodeSnapshotMessage, type SnapshotAck } from '../../slot/snapshot/codec.js';
import { openSnapshotView, SnapshotSender } from '../../slot/snapshot/sender.js';
import { Throttle } from '../../slot/snapshot/throttle.js';
import { isDamage } from '../../storage/corruption.js';
import { invariant } from '../../util/assert.js';
import type { SnapshotFigures, SnapshotsParts } from './snapshot-deps.js';

interface Wanted<R> {
  readonly slot: Slot<R>;
  readonly member: MemberId;
}

interface Outgoing<R> extends Wanted<R> {
  readonly sender: SnapshotSender;
  readonly over: Promise<void>;
}

interface Kept<R> {
  readonly slot: Slot<R>;
  readonly after: number;
}

export class OutgoingSnapshots<R> {
  /** All snapshots not yet reported to their slots: waiting, under way, or failed. At most one for each member. */
  private readonly unreported = new Map<string, Wanted<R>>();
  private waiting: Wanted<R>[] = [];
  /** Nodes that answered `busy`; forgotten after `retryMs`, or when a transfer from here to that node ends. */
  private readonly busy = new Set<NodeId>();
  private readonly underWay = new Map<string, Outgoing<R>>();
  /** Snapshots delivered within the last `silenceMs`, whose following log is still kept. */
  private readonly kept = new Set<Kept<R>>();
  private readonly timers = new Set<Timer>();
  private readonly throttle: Throttle;
  /** A random id of this process, which keeps transfer ids unique across restarts. */
  private readonly boot: string;
  private transfers = 0;
  private closed = false;

  constructor(
    private readonly parts: SnapshotsParts<R>,
    private readonly figures: SnapshotFigures,
  ) {
    const { env, settings } = parts;
    this.throttle = new Throttle(env, settings);
    this.boot = `${env.random.u32().toString(36)}${env.random.u32().toString(36)}`;
  }

  get active(): number {
    return this.unreported.size;
  }

  wanted(slot: Slot<R>, member: MemberId): void {
    // The slot was merged away: a receiver would mistake its empty state for the source's data.
    if (slot.state.own.mergeTarget?.hasAll) return;
    const key = keyOf(slot, member);
    // A repeated request, from a later term of this leader, is answered by the report that is still to come.
    if (this.closed || this.unreported.has(key)) return;
    const wanted = { slot, member };
    this.unreported.set(key, wanted);
    this.waiting.push(wanted);
    this.startNext();
  }

  needed(slot: Slot<R>): LogNeed {
    // Keep the log before a split: a member that replays it gets both halves. A later snapshot brings only one, and the other may have few copies.
    let after = this.parts.isToBeSplit(slot.descriptor.groupId) ? 0 : Number.POSITIVE_INFINITY;
    for (const { slot: own, sender } of this.underWay.values()) {
      if (own === slot && sender.index !== undefined) after = Math.min(after, sender.index);
    }
    for (const kept of this.kept) if (kept.slot === slot) after = Math.min(after, kept.after);
    return { after, bytesMax: this.parts.settings.logBytesMax };
  }

  answered(ack: SnapshotAck): void {
    this.underWay.get(ack.transferId)?.sender.answered(ack);
  }

  peerDown(nodeId: NodeId): void {
    for (const { member, sender } of this.underWay.values()) {
      if (nodeOf(member) === nodeId) sender.cancel('connection lost');
    }
  }

  slotChanged(slot: Slot<R>): void {
    for (const { slot: own, sender } of this.underWay.values()) if (own === slot) sender.poke();
  }

  async close(): Promise<void> {
    this.closed = true;
    this.waiting = [];
    for (const timer of this.timers) timer.cancel();
    const ending = [...this.underWay.values()];
    for (const { sender } of ending) sender.cancel('the node stops');
    await Promise.all(ending.map(({ over }) => over));
  }

  private startNext(): void {
    while (this.underWay.size < this.parts.settings.outgoingMax) {
      const at = this.waiting.findIndex(({ member }) => !this.busy.has(nodeOf(member)));
      if (at < 0) return;
      const next = this.waiting.splice(at, 1)[0]!;
      if (this.parts.isReachable(nodeOf(next.member)) && next.slot.isLeader) this.start(next);
      else this.failed(next, 'not reachable, or not the leader any more');
    }
  }

  private start({ slot, member }: Wanted<R>): void {
    const { env, engine, checkpointer, settings, send, slotOf } = this.parts;
    const { groupId, memberId } = slot.descriptor;
    const { term } = slot.status;
    const transferId = `${this.boot}.${++this.transfers}`;
    const sender = new SnapshotSender({
      env,
      settings,
      throttle: this.throttle,
      transferId,
      groupId,
      from: memberId,
      to: member,
      term,
      openView: () => openSnapshotView(engine, checkpointer, slot),
      send: (message) => send(nodeOf(member), 'snapshot', encodeSnapshotMessage(message)),
      makesSense: () =>
        slotOf(groupId) === slot &&
        slot.isLeader &&
        slot.status.term === term &&
        membersOf(slot.status.configuration).includes(member),
    });
    env.log.info('snapshot begins', { groupId, slot: slot.descriptor.slot, to: nodeOf(member), transferId });
    const over = this.follow(transferId, { slot, member }, sender);
    this.underWay.set(transferId, { slot, member, sender, over });
  }

  private async follow(transferId: string, wanted: Wanted<R>, sender: SnapshotSender): Promise<void> {
    try {
      const installed = await sender.run();
      this.underWay.delete(transferId);
      // The receiver has room again. Without this, senders that each had one transfer accepted and one refused would all wait.
      if (!sender.busy) this.busy.delete(nodeOf(wanted.member));
      this.figures.sentBytes += sender.bytes;
      if (installed) this.delivered(wanted, sender.index!);
      else if (sender.busy) this.waitFor(wanted);
      else this.failed(wanted, sender.why);
    } catch (why) {
      this.underWay.delete(transferId);
      // The engine could not be read: damage shuts this replica, any other error stops the process.
      if (!isDamage(why)) return this.parts.fatal(why);
      this.parts.damaged(wanted.slot, why.message);
      this.failed(wanted, why.message);
    }
    if (!this.closed) this.startNext();
  }

  private waitFor(wanted: Wanted<R>): void {
    const nodeId = nodeOf(wanted.member);
    this.waiting.push(wanted);
    this.busy.add(nodeId);
    this.later(this.parts.settings.retryMs, () => {
      this.busy.delete(nodeId);
      this.startNext();
    });
  }

  private delivered(wanted: Wanted<R>, index: number): void {
    const { env, settings } = this.parts;
    const { groupId, slot } = wanted.slot.descriptor;
    env.log.info('snapshot installed', { groupId, slot, to: nodeOf(wanted.member), index });
    this.figures.sent++;
    const kept = { slot: wanted.slot, after: index };
    this.kept.add(kept);
    this.later(settings.silenceMs, () => this.kept.delete(kept));
    this.report(wanted, true);
  }

  private failed(wanted: Wanted<R>, why: string): void {
    const { env, settings } = this.parts;
    const { groupId, slot } = wanted.slot.descriptor;
    env.log.warn('snapshot failed', { groupId, slot, to: nodeOf(wanted.member), why });
    this.figures.failed++;
    this.later(settings.retryMs, () => this.report(wanted, false));
  }

  private later(delayMs: number, run: () => void): void {
    if (this.closed) return;
    const timer = this.parts.env.after(delayMs, () => {
      this.timers.delete(timer);
      run();
    });
    this.timers.add(timer);
  }

  private report(wanted: Wanted<R>, ok: boolean): void {
    const key = keyOf(wanted.slot, wanted.member);
    invariant(this.unreported.has(key), "a snapshot's result is reported twice", { key });
    this.unreported.delete(key);
    if (!this.closed) wanted.slot.snapshotReported(wanted.member, ok);
  }
}

function keyOf(slot: { readonly replicaId: number }, member: MemberId): string {
  return `${slot.replicaId}/${member}`;
}
