/**
 * One replica of one slot: a Raft member, the log it writes, the state it applies, the requests it answers.
 *
 * The pump (raft-scheduler.ts) drives it: `proposeWaiting` forms an entry of the waiting writes, `collect` handles Raft's Ready in
 * its one safe order, `afterSave` sends what depends on saved records. Applying (applier.ts) may stop for loads from the
 * engine; nothing else does. Checkpoints freeze the state between entries only.
 *
 * The leader of an async group applies and answers once an entry is in its file. Raft counts it as saved only when it is synced,
 * so votes, commit and the followers' state are the same as in a quorum group, and so is a checkpoint: it is written once all that
 * it holds is committed. If a newer leader replaces entries that were applied early, they are rolled back and counted as lost (async/).
 *
 * Left out: what commands mean (the machine), which requests are allowed (the router), where bytes go (the node).
 */

import type { ConfigurationResult } from '../raft/leader.js';
import { membersOf } from '../raft/membership.js';
import type { MemberId, Message } from '../raft/message.js';
import { Raft } from '../raft/raft.js';
import type { ConfigurationChange, EntryLoad, RaftSettings, RaftStatus, Ready } from '../raft/ready.js';
import { type Env, isTurnSpent } from '../runtime/env.js';
import type { BinlogEntry, RecoveredReplica } from '../storage/binlog/binlog.js';
import { invariant } from '../util/assert.js';
import { pushAll } from '../util/lists.js';
import type { Admission } from './admission.js';
import { Applier, type ApplierHost } from './apply/applier.js';
import type { EntryRun } from './apply/entry-execution.js';
import { EarlyApply, type EarlyApplyHost } from './async/early-apply.js';
import { recordsOf, type SaveBatch } from './async/save-batch.js';
import { campaignTurn } from './campaign-order.js';
import { Freezer } from './checkpoint/freezer.js';
import type { StoredState } from './checkpoint/stored-states.js';
import { LogTail } from './log-compaction.js';
import {
  forgotten,
  initialConfiguration,
  lostCommits,
  nodeOf,
  type ReplicaDescriptor,
  ringDistance,
} from './model/replica-descriptor.js';
import type { Group } from './model/request-body.js';
import { SlotClock } from './model/slot-clock.js';
import type { StateMachine } from './model/state-machine.js';
import type { SlotRequest } from './requests/request.js';
import type { Requests } from './requests/request-tracker.js';
import type { ServedSlot } from './requests/served-slot.js';
import type { AckQuestion } from './requests/wait-acks.js';
import { Serving } from './serving.js';
import type { SlotDisks, SlotEvent, SlotParts, SlotPeers, SlotSettings, SlotShares } from './slot-deps.js';
import { type InstallHost, Installs, type ReceivedSnapshot } from './snapshot/install.js';
import { type ReshapedSlot, Reshaping } from './split-merge.js';
import { Loader, type LoaderHost } from './state/pool/loader.js';
import type { StateMeta } from './state/record-codec.js';
import type { SlotState } from './state/slot-state.js';

export type { SlotParts, SlotSettings };

/** The slot's components can't import this class, which imports them. They see it through the interfaces that it implements. */
export class Slot<R>
  implements ServedSlot<R>, ApplierHost<R>, LoaderHost, InstallHost, EarlyApplyHost, ReshapedSlot<R>
{
  readonly env: Env;
  readonly machine: StateMachine<R>;
  readonly settings: SlotSettings;
  readonly shared: SlotShares;
  readonly disks: SlotDisks<Slot<R>>;
  readonly peers: SlotPeers<Slot<R>>;

  readonly raft: Raft;
  readonly clock: SlotClock;
  readonly loader: Loader;
  readonly applier: Applier<R>;
  readonly freezer: Freezer;
  readonly serving: Serving<R>;
  readonly admission: Admission<R>;
  readonly reshaping: Reshaping<R>;
  /** Snapshots that replace state and log. */
  readonly installs: Installs;
  /** Applies entries before they are committed; async groups only. */
  private readonly earlyApply: EarlyApply | undefined;
  private readonly tail: LogTail;

  /** The last entry whose effects are in the engine. */
  private durableIndex: number;
  /** The engine's state of this slot: that of the newest complete checkpoint. */
  stored: StoredState | undefined;
  /** The time from which on the slot needs a tick; Infinity: it rests. Of a thousand slots most only wait for their next heartbeat. */
  tickDueMs = 0;
  isClosed = false;

  constructor(
    readonly replicaId: number,
    readonly descriptor: ReplicaDescriptor,
    readonly state: SlotState,
    meta: StateMeta | undefined,
    recovered: RecoveredReplica | undefined,
    private readonly parts: SlotParts<R, Slot<R>>,
  ) {
    const { env, machine, settings, shared, disks } = parts;
    this.env = env;
    this.machine = machine;
    this.settings = settings;
    this.shared = shared;
    this.disks = disks;
    this.peers = parts.peers;
    const applied = { index: meta?.appliedIndex ?? 0, term: meta?.appliedTerm ?? 0 };
    this.durableIndex = applied.index;
    this.stored = meta && { stateId: state.stateId, meta };
    this.tail = new LogTail(settings.logTailBytes, () => shared.slotCount, recovered);
    this.clock = new SlotClock(env, parts.peers.clusterTime);
    if (meta !== undefined) this.clock.observe(meta.timeMs);
    this.loader = new Loader(this, state);
    this.installs = new Installs(disks.engine, this);
    this.raft = new Raft({
      id: descriptor.memberId,
      configuration: meta?.configuration ?? initialConfiguration(descriptor),
      hardState: recovered?.hardState ?? { term: 0, votedFor: 0, commit: 0 },
      log: recovered ?? { compactedIndex: 0, compactedTerm: 0, terms: [], lastIndex: 0, entries: [] },
      appliedIndex: applied.index,
      restarted: recovered !== undefined,
      first: recovered === undefined && descriptor.voters[0] === descriptor.memberId,
      nowMs: env.monotonicMs(),
      random: env.random,
      settings: raftSettings(parts, descriptor),
    });
    this.applier = new Applier(applied, state, machine, this.loader, this);
    this.freezer = new Freezer(state, this.clock, this.applier, this);
    this.serving = new Serving(this, parts.channels);
    this.admission = this.serving.admission;
    this.earlyApply = descriptor.isAsync ? new EarlyApply(this, recovered?.ledTerms ?? []) : undefined;
    this.reshaping = new Reshaping(this);
  }

  get requests(): Requests<R> {
    return this.serving.requests;
  }

  get status(): RaftStatus {
    return this.raft.status;
  }

  get leaderNodeId(): number {
    return nodeOf(this.raft.status.leader);
  }

  get isLeader(): boolean {
    return this.raft.kind === 'leader';
  }

  get isLeaderUpToDate(): boolean {
    return this.isLeader && this.applier.term === this.raft.term;
  }

  get appliedTo(): { readonly index: number; readonly term: number } {
    return { index: this.applier.index, term: this.applier.term };
  }

  /** True while the state has changes that are not committed yet. */
  get hasUncommitted(): boolean {
    return this.applier.hasUncommitted;
  }

  /** Takes a client's request; `expectedTerm` 0 accepts any term. A follower takes reads that are meant for it. */
  execute(request: SlotRequest<R>, expectedTerm: number): void {
    this.admission.execute(request, expectedTerm);
  }

  /** For WAIT: answers how many other members have an entry of this group on disk. Refused when this replica doesn't lead. */
  askAcks(question: AckQuestion): void {
    this.serving.askAcks(question);
  }

  receive(message: Message): void {
    if (this.isClosed || this.installs.isInstalling) return;
    this.raft.step(message, this.now());
    this.wake();
  }

  /** Called by the pump's clock, from `tickDueMs` on; cheap when nothing is due. */
  tick(nowMs: number): void {
    const { requests, acks, dueKeys } = this.serving;
    const isRaftDue = nowMs >= this.raft.nextTickMs && !this.installs.isInstalling;
    if (isRaftDue) this.raft.tick(nowMs);
    requests.expire(nowMs);
    acks.expire(nowMs);
    dueKeys.checkDue();
    if (isRaftDue) this.wake();
  }

  /** True when nothing waits for the clock and no client for an answer: the pump need not tick the slot until something happens. */
  get isResting(): boolean {
    const { acks, requests } = this.serving;
    const isAsked = requests.outstanding > 0 || acks.waiting.length > 0;
    return this.raft.nextTickMs === Number.POSITIVE_INFINITY && !isAsked;
  }

  /** Called when a node is gone or unreachable: if it led this group, another leader may be elected, and messages to it may be lost. */
  peerDown(nodeId: number): void {
    this.admission.blocked?.nodeGone(nodeId);
    for (const member of this.membersOn(nodeId)) {
      this.raft.unreachable(member, this.now());
      const turn = campaignTurn(this.raft.status.configuration, this.descriptor, member);
      this.raft.suspectLeader(member, turn * this.settings.campaignStaggerMs, this.now());
      this.wake();
    }
  }

  /** Until `untilMs` no member counts as lost for being silent. */
  beLenient(untilMs: number): void {
    this.raft.beLenient(untilMs, this.now());
    this.planTick();
  }

  /** Whether the group has a member on that node. */
  hasMemberOn(nodeId: number): boolean {
    return this.membersOn(nodeId).length > 0;
  }

  /** Called when a node is reachable again. */
  peerUp(nodeId: number): void {
    for (const member of this.membersOn(nodeId)) {
      this.raft.reachable(member, this.now());
      this.wake();
    }
  }

  transferTo(nodeId: number): boolean {
    const target = this.raft.status.configuration.voters.find((member) => nodeOf(member) === nodeId);
    const started = target !== undefined && this.raft.transferLeadership(target, this.now());
    this.wake();
    return started;
  }

  /** Wakes a sleeping group that this replica leads, though no request has come. */
  wakeGroup(): void {
    this.raft.wakeGroup(this.now());
    this.wake();
  }

  /** Refuses while an earlier change is under way or leadership is being handed over: the caller tries again later. */
  proposeConfiguration(change: ConfigurationChange): ConfigurationResult {
    const result = this.raft.proposeConfiguration(change, this.now());
    this.wake();
    return result;
  }

  get wantsToPropose(): boolean {
    return this.serving.proposals.wanted;
  }

  /**
   * Proposes one entry with all waiting writes, stamped now. It waits until an entry of this leader's term is applied: until then the log may
   * hold stamps of former leaders that this clock has not seen, and slot time would go back.
   */
  proposeWaiting(): void {
    if (this.mayBeReshaping && this.reshaping.isHeld) return;
    if (this.wantsToPropose && this.serving.clockCorrection.check()) return;
    if (this.isLeaderUpToDate) this.serving.proposals.proposeAll();
  }

  /** Handles all that Raft has ready, applies and answers. Records to be saved, and the actions that wait for them, go into `batch`. */
  collect(batch: SaveBatch): void {
    this.serving.askReadIndex();
    let owesAck = false;
    for (let ready = this.raft.ready(); ready !== undefined; ready = this.raft.ready()) {
      this.handle(ready, batch);
      owesAck ||= this.isAcknowledging(ready);
    }
    this.earlyApply?.rollBackIfCut();
    if (!owesAck && !this.earlyApply?.isGoingBack) this.applier.turn();
    this.earlyApply?.decide();
    if (this.mayBeReshaping) this.reshaping.turn();
    if (this.installs.waiting) this.installs.turn(batch.records, batch.afterSave);
    this.serving.answer();
    this.planTick();
  }

  /** Freezes the state for a checkpoint; undefined when it must wait or there is nothing new. */
  freeze(): ReturnType<Freezer['freeze']> {
    if (this.isClosed || this.installs.isOutdated || this.earlyApply?.isGoingBack) return undefined;
    const freeze = this.freezer.freeze(this.durableIndex);
    // Even without a checkpoint, log may be freed: the slot's share of the tail may have shrunk, or a follower may no longer need it.
    if (freeze === undefined) this.releaseLog();
    return freeze;
  }

  /** Called when the checkpoint is in the engine, synced: the log up to it is no longer needed for recovery. */
  checkpointed(meta: StateMeta, stateId: number): void {
    const { durableIndex } = this;
    const { appliedIndex } = meta;
    invariant(appliedIndex >= durableIndex, 'a checkpoint is older than the last', {
      appliedIndex,
      durableIndex,
    });
    const { settledIndex } = this.applier;
    invariant(appliedIndex <= settledIndex, 'a checkpoint holds uncommitted entries', {
      appliedIndex,
      settledIndex,
    });
    this.durableIndex = appliedIndex;
    this.stored = { stateId, meta };
  }

  thaw(): void {
    this.freezer.thaw();
    this.loader.trim();
    this.releaseLog();
    this.wake();
  }

  /** Called when the transfer of a snapshot to `member` has ended. */
  snapshotReported(member: MemberId, ok: boolean): void {
    this.raft.snapshotReported(member, ok);
    this.wake();
  }

  /** Called when a leader offers a snapshot. False when this replica needs none, or the leader is of another term. */
  offered(message: Extract<Message, { kind: 'snapshot' }>): boolean {
    this.receive(message);
    return this.wantsSnapshot(message.term, message.mark.index);
  }

  /** Closes the replica. Requests that are not in the log are refused; the outcome of logged ones is unknown. */
  close(): void {
    this.isClosed = true;
    this.installs.close();
    this.serving.close();
    this.loader.close();
  }

  /** Wakes the slot for the pump's next turn. */
  wake(): void {
    this.parts.pump.wake(this);
  }

  wakeLast(): void {
    this.parts.pump.wakeLast(this);
  }

  wakeToPropose(): void {
    this.parts.pump.wakeToPropose(this);
  }

  mayApply(): boolean {
    return this.parts.pump.mayApply(this);
  }

  /** Whether no further entry may be begun: the state is about to be replaced, or too much of it is dirty. */
  mustWaitToApply(): boolean {
    if (this.installs.waiting || (this.mayBeReshaping && this.state.own.isChanging)) return true;
    return this.disks.checkpointer.mustWait(this);
  }

  isTurnSpent(): boolean {
    return isTurnSpent(this.env);
  }

  announceBusy(forMs: number): void {
    this.peers.announceBusy(forMs);
  }

  hasNoRoomFor(group: Group): boolean {
    return this.disks.pressure.refuses(this, group);
  }

  report(event: SlotEvent): void {
    this.parts.onEvent(this, event);
  }

  fatal(why: unknown): void {
    this.report({ kind: 'failed', why });
  }

  /** False while no split or merge is under way, as is usual. */
  private get mayBeReshaping(): boolean {
    const { newSlot, mergeSource, mergeTarget } = this.state.own;
    const { isWaiting, hasMisdirected, hasPendingStep } = this.reshaping;
    return (
      isWaiting || hasMisdirected || hasPendingStep || (newSlot ?? mergeSource ?? mergeTarget) !== undefined
    );
  }

  private now(): number {
    return this.env.monotonicMs();
  }

  /** Computes `tickDueMs` anew. Must be called whenever anything may have changed. */
  private planTick(): void {
    const { acks, requests, dueKeys } = this.serving;
    const needsEveryTick = acks.waiting.length > 0 || (this.state.usesExpiry && dueKeys.isWatching);
    this.tickDueMs = needsEveryTick ? 0 : Math.min(this.raft.nextTickMs, requests.nextDeadlineMs);
  }

  private membersOn(nodeId: number): MemberId[] {
    return membersOf(this.raft.status.configuration).filter((member) => nodeOf(member) === nodeId);
  }

  /** Frees the entries that a checkpoint covers, except those kept for followers that lag (log-compaction.ts). */
  private releaseLog(): void {
    const upTo = this.tail.releasable(this.durableIndex, this.peers.snapshots.needed(this));
    if (upTo === 0 || this.reshaping.keepsLog) return;
    const { durableIndex } = this;
    invariant(upTo <= durableIndex, 'the log is freed beyond the checkpoint', { upTo, durableIndex });
    this.raft.compact(upTo);
    this.disks.binlog.release(this.replicaId, upTo);
  }

  /** Handles a Ready in the order of raft/ready.ts: messages now, then records, then what depends on them once they are saved. */
  private handle(ready: Ready, batch: SaveBatch): void {
    if (ready.forgottenIndex > 0) return this.fatal(forgotten(ready.forgottenIndex, this.status));
    if (ready.conflictIndex > 0) return this.fatal(lostCommits(ready.conflictIndex, this.status));
    for (const message of ready.messages) this.peers.send(this, message);
    const records = recordsOf(ready, this.replicaId);
    const last = ready.entries.at(-1);
    for (const entry of ready.entries) this.tail.appended(entry.index, entry.data.length);
    if (this.earlyApply !== undefined) this.earlyApply.handle(ready, records, batch);
    else pushAll(batch.records, records);
    const after = records.length > 0 ? batch.afterSave : batch.afterEarlier;
    if (last !== undefined || ready.messagesAfterSave.length > 0) after.push(() => this.afterSave(ready));
    this.applier.addCommitted(ready.committed);
    for (const read of ready.reads) {
      if (read.kind === 'ready') this.requests.readIndexKnown(read.context, read.index, read.leased);
      else this.requests.readIndexRefused(read.context);
    }
    for (const load of ready.loads) void this.loadEntries(load);
    for (const member of ready.snapshotsWanted) this.peers.snapshots.wanted(this, member);
    if (ready.status !== undefined) this.roleChanged(ready.status);
  }

  private afterSave(ready: Ready): void {
    if (this.isClosed) return;
    const last = ready.entries.at(-1);
    if (last !== undefined) this.raft.saved(last.index, last.term);
    for (const message of ready.messagesAfterSave) this.peers.send(this, message);
    // The acknowledgement leaves at the end of this turn of the event loop.
    if (this.isAcknowledging(ready)) this.wakeLast();
    else this.wake();
  }

  /**
   * Whether this replica is a follower with new entries to save. It then acknowledges them first and applies afterwards: the leader's clients wait
   * for the acknowledgement, and the news that the previous entry is committed comes in the same message.
   */
  private isAcknowledging({ entries }: Ready): boolean {
    return entries.length > 0 && !this.isLeader;
  }

  private roleChanged(status: RaftStatus): void {
    if (status.role === 'leader') {
      this.serving.lead(status);
      for (const member of membersOf(status.configuration))
        if (this.peers.isDown(nodeOf(member))) this.raft.unreachable(member, this.now());
    } else {
      this.serving.follow();
    }
    this.applier.forgetWritten();
    this.report({ kind: 'statusChanged' });
  }

  /** Reads old entries for a follower that lags. If that fails, Raft gets none and asks again. */
  private async loadEntries(load: EntryLoad): Promise<void> {
    const entries = await this.disks.binlog.read(this.replicaId, load.from, load.bytesMax).catch((why) => {
      this.env.log.warn('log entries could not be read for a follower', { why: String(why), ...load });
      return [];
    });
    if (this.isClosed) return;
    this.raft.loaded(load.to, entries, this.now());
    this.wake();
  }

  entryApplied(entry: BinlogEntry, run: EntryRun<R> | undefined): void {
    if (run !== undefined) this.serving.clockCorrection.applied(run.entry);
    if (run !== undefined && this.isLeader) this.shared.figures.keysExpired += run.expired;
    const first = run?.entry.groups[0];
    if (first?.kind === 'step' && first.step.kind === 'digest')
      this.report({ kind: 'digestDue', step: first.step });
    if (run !== undefined && this.isLeader) this.shared.figures.fieldsExpired += run.expiredFields;
    this.serving.applied(entry, run);
  }

  entrySettled(entry: BinlogEntry): void {
    this.raft.applied(entry.index);
    if (entry.kind === 'command') this.clock.settled();
    // Only a state that was applied early can be frozen before its last entry is committed.
    if (this.earlyApply !== undefined) this.freezer.settled(entry.index);
    this.report({ kind: 'entryApplied', entry });
    if (this.state.usesExpiry) this.serving.dueKeys.entryApplied();
  }

  /** Whether reads may run: only between entries, so that none sees half of one, and on a follower only if all that is applied is committed. */
  mayRead(): boolean {
    const { applier, earlyApply } = this;
    if (applier.isMidEntry || earlyApply?.isGoingBack || (this.mayBeReshaping && this.reshaping.holdsReads))
      return false;
    return !applier.hasUncommitted || this.isLeader;
  }

  /** Whether a snapshot up to `index`, from the leader of `term`, is of use. */
  wantsSnapshot(term: number, index: number): boolean {
    if (this.isClosed || this.installs.isInstalling) return false;
    const { status } = this.raft;
    return status.term === term && status.commitIndex < index;
  }

  /** Switches memory to the snapshot. The binlog's mark and the engine's pointer name it already. */
  switchTo({ stateId, meta, resident }: ReceivedSnapshot): void {
    if (this.isClosed) return;
    const { appliedIndex: index, appliedTerm: term, configuration } = meta;
    const { settledIndex } = this.applier;
    invariant(index > settledIndex, 'a snapshot would undo committed entries', { index, settledIndex });
    invariant(this.installs.isInstalling, 'memory switches to a snapshot without its mark', { index });
    this.earlyApply?.replaced({ index, term });
    this.freezer.drop();
    this.state.replace(stateId, meta.keys, resident);
    if (meta.timeMs < this.clock.lastStampMs) this.clock.stepBack(meta.timeMs);
    else this.clock.observe(meta.timeMs);
    this.applier.jumpTo({ index, term });
    this.durableIndex = index;
    this.stored = { stateId, meta };
    this.tail.restart(index);
    this.raft.restored({ index, term, configuration });
    this.serving.replaced(index);
    this.peers.snapshots.installed(this);
  }
}

/** Raft's settings for one group: the node's memory limit is divided among the slots that it has at the moment. */
function raftSettings(
  { settings, shared }: Pick<SlotParts<unknown, unknown>, 'settings' | 'shared'>,
  { memberId, isAsync }: ReplicaDescriptor,
): RaftSettings {
  return {
    ...settings.raft,
    sendEveryMs: isAsync ? settings.raft.sendEveryMs : 0,
    placeOf: (member) => ringDistance(nodeOf(memberId), nodeOf(member)),
    get memoryBytesMax() {
      return settings.raft.memoryBytesMax / shared.slotCount;
    },
  };
}
