/**
 * One replica of one slot: a Raft member, the log it writes, the state it applies, the requests it answers.
 *
 * The pump (pump.ts) drives it: `proposeWaiting` forms an entry of the waiting writes, `collect` handles Raft's Ready in
 * its one safe order, `afterSave` sends what depends on saved records. Applying (applier.ts) may stop for loads from the
 * engine; nothing else does. Checkpoints freeze the state between entries only.
 *
 * The leader of an async group applies and answers once an entry is in its file. Raft counts it as saved only when it is synced,
 * so votes, commit and the followers' state are the same as in a quorum group, and so is a checkpoint: it is written once all that
 * it holds is committed. What this leader applied early and another leader's log cut is rolled back (rollback.ts) and counted (lost-writes.ts).
 *
 * Left out: what commands mean (the machine), which requests are allowed (the router), where bytes go (the node).
 */

import { invariant } from '../assert.js';
import { isTurnSpent } from '../env.js';
import { pushAll } from '../lists.js';
import type { ConfigurationResult } from '../raft/leader.js';
import { membersOf } from '../raft/membership.js';
import type { MemberId, Message } from '../raft/message.js';
import { Raft } from '../raft/raft.js';
import type { ConfigurationChange, EntryLoad, RaftStatus, Ready } from '../raft/ready.js';
import type { BinlogEntry, RecoveredReplica } from '../storage/binlog/binlog.js';
import { Applier } from './apply/applier.js';
import type { EntryRun } from './apply/apply.js';
import { EarlyApply } from './async/early-apply.js';
import type { LostWriteCount } from './async/lost-writes.js';
import { recordsOf, type SaveBatch } from './async/save-batch.js';
import { campaignTurn } from './campaign-turn.js';
import { Freezer } from './checkpoint/freezer.js';
import type { StoredState } from './checkpoint/states.js';
import { entriesFor } from './log-loads.js';
import { forgotten, initialConfiguration, nodeOf, type ReplicaDescriptor } from './model/descriptor.js';
import { type Group, keysOf } from './model/group.js';
import { SlotClock } from './model/stamp.js';
import { Quiescence } from './quiescence.js';
import type { AckQuestion } from './requests/acks.js';
import type { SlotRequest } from './requests/request.js';
import type { Requests } from './requests/requests.js';
import { Reshaping } from './reshaping.js';
import { Serving } from './serving.js';
import { raftSettings, type SlotParts, type SlotSettings } from './slot-parts.js';
import { Installs, type ReceivedSnapshot } from './snapshot/install.js';
import { LogTail } from './snapshot/log-tail.js';
import { Loader } from './state/loader.js';
import type { StateMeta } from './state/record.js';
import type { SlotState } from './state/state.js';

export type { SlotParts, SlotSettings };

export class Slot<R> {
  readonly raft: Raft;
  readonly clock: SlotClock;
  private readonly applier: Applier<R>;
  private readonly freezer: Freezer;
  /** Applies entries of async groups before they are committed. */
  private readonly ahead: EarlyApply | undefined;
  private durableIndex: number;
  /** The engine's state of this slot: that of the newest complete checkpoint. */
  stored: StoredState | undefined;
  /** Snapshots that replace state and log. */
  readonly installs: Installs;
  private readonly tail: LogTail;
  private readonly loader: Loader;
  readonly serving: Serving<R, Slot<R>>;
  readonly quiescence: Quiescence<R>;
  readonly reshaping: Reshaping<R>;
  private closed = false;

  constructor(
    readonly replicaId: number,
    readonly descriptor: ReplicaDescriptor,
    readonly state: SlotState,
    meta: StateMeta | undefined,
    recovered: RecoveredReplica | undefined,
    private readonly parts: SlotParts<R, Slot<R>>,
  ) {
    const { env, settings } = parts;
    const applied = { index: meta?.appliedIndex ?? 0, term: meta?.appliedTerm ?? 0 };
    this.durableIndex = applied.index;
    this.stored = meta && { stateId: state.stateId, meta };
    this.tail = new LogTail(settings.logTailBytes, parts.slotCount, recovered);
    this.clock = new SlotClock(env);
    if (meta !== undefined) this.clock.observe(meta.timeMs);
    this.loader = new Loader(parts, state);
    this.installs = new Installs(parts.engine, {
      replicaId,
      wants: ({ term, meta }) => this.wants(term, meta.appliedIndex),
      isMidEntry: () => this.applier.isMidEntry,
      leftBehind: () => this.state.leftBehind,
      switchTo: (snapshot) => this.switchTo(snapshot),
      wake: () => this.wake(),
      fatal: parts.fatal,
    });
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
    this.applier = new Applier(applied, state, parts.machine, this.loader, {
      mustWait: () => this.installs.waiting || state.own.isChanging || parts.applyHeld(this),
      aheadIsFull: parts.aheadIsFull,
      mayApply: () => parts.mayApply(this),
      pace: { isTurnSpent: () => isTurnSpent(env), announceBusy: parts.announceBusy },
      wakeLast: () => parts.wakeLast(this),
      around: (entry, isCommitted) => this.serving.around(entry, isCommitted),
      isFollowed: (entry) => parts.keysAreFollowed() && this.serving.speaksFor(entry),
      moved: () => this.requests.moved(),
      applied: (entry, run) => this.entryApplied(entry, run),
      settled: (entry) => this.entrySettled(entry),
      read: (from, bytesMax) => parts.binlog.read(replicaId, from, bytesMax),
      fatal: parts.fatal,
      wake: () => this.wake(),
    });
    this.freezer = new Freezer(state, this.clock, this.applier, {
      configuration: () => this.raft.status.configuration,
      // Applying may have waited for this.
      frozen: () => this.wake(),
    });
    this.serving = new Serving<R, Slot<R>>(
      this,
      { raft: this.raft, loader: this.loader, isClosed: () => this.closed, mayRead: () => this.mayRead() },
      parts,
    );
    this.ahead = descriptor.isAsync ? this.newEarlyApply(recovered?.ledTerms ?? []) : undefined;
    const { raft, serving, installs } = this;
    this.quiescence = new Quiescence({ raft, serving, installs });
    this.reshaping = this.newReshaping();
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

  get appliedTo(): { readonly index: number; readonly term: number } {
    return { index: this.applier.index, term: this.applier.term };
  }

  /** True while the state has changes that are not committed yet. */
  get isAhead(): boolean {
    return this.applier.isAhead;
  }

  /** Takes a client's request; `expectedTerm` 0 accepts any term. A follower takes reads that are meant for it. */
  execute(request: SlotRequest<R>, expectedTerm: number): void {
    this.serving.execute(request, expectedTerm);
  }

  /** Answers how many other members have an entry of this group on disk. Refused when this replica doesn't lead. */
  askAcks(question: AckQuestion): void {
    this.serving.askAcks(question);
  }

  receive(message: Message): void {
    if (this.closed || this.installs.isInstalling) return;
    this.raft.step(message, this.now());
    this.wake();
  }

  /** Called by the pump's clock, from `quiescence.dueMs` on; cheap when nothing is due. */
  tick(nowMs: number): void {
    if (this.quiescence.tick(nowMs)) this.wake();
  }

  /** Called when a node is gone or unreachable: if it led this group, another leader may be elected, and messages to it may be lost. */
  peerDown(nodeId: number): void {
    this.serving.blocked?.nodeGone(nodeId);
    for (const member of this.membersOn(nodeId)) {
      this.raft.unreachable(member, this.now());
      const turn = campaignTurn(this.raft.status.configuration, this.descriptor, member);
      this.raft.suspectLeader(member, turn * this.parts.settings.campaignStaggerMs, this.now());
      this.wake();
    }
  }

  /** Until `untilMs` no member counts as lost for being silent. */
  beLenient(untilMs: number): void {
    this.raft.beLenient(untilMs, this.now());
    this.quiescence.look();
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
   * Proposes one entry with all waiting writes, stamped now. Not before an entry of the own term is applied: until then there may be stamps of
   * former leaders in the log that this clock has not seen, and slot time would go back.
   */
  proposeWaiting(): void {
    if (this.reshaping.isHeld) return;
    this.serving.proposals.proposeAll(this.isLeader && this.applier.term === this.raft.term);
  }

  /** Handles all that Raft has ready, applies and answers. Records to be saved, and the actions that wait for them, go into `batch`. */
  collect(batch: SaveBatch): void {
    this.serving.askReadIndex();
    let owesAck = false;
    for (let ready = this.raft.ready(); ready !== undefined; ready = this.raft.ready()) {
      this.handle(ready, batch);
      owesAck ||= this.isAcknowledging(ready);
    }
    this.ahead?.look();
    if (!owesAck && !this.ahead?.isGoingBack) this.applier.turn();
    this.ahead?.decide();
    this.reshaping.turn();
    this.installs.turn(batch.records, batch.afterSave);
    this.serving.answer();
    this.quiescence.look();
  }

  /** Freezes the state for a checkpoint; undefined when it must wait or there is nothing new. */
  freeze(): ReturnType<Freezer['freeze']> {
    if (this.closed || this.installs.isOutdated || this.ahead?.isGoingBack) return undefined;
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
    return this.wants(message.term, message.mark.index);
  }

  /** Closes the replica. Requests that are not in the log are refused; the others' outcome is unknown. */
  close(): void {
    this.closed = true;
    this.installs.close();
    this.serving.close();
    this.loader.close();
  }

  private newReshaping(): Reshaping<R> {
    const { applier, parts, serving } = this;
    const letIn = (): void => parts.wakeToPropose(this);
    return new Reshaping(this, {
      ...{ applier, serving, letIn },
      isClosed: () => this.closed,
      reshape: () => parts.reshape(this),
    });
  }

  private newEarlyApply(ledTerms: readonly number[]): EarlyApply {
    const { parts, replicaId, raft, state, clock, applier, freezer } = this;
    const { engine, exclusive, fatal } = parts;
    const host = { replicaId, raft, engine, state, clock, applier, freezer, exclusive, fatal };
    const more = {
      keysOf: (group: Group) => keysOf(group, parts.machine),
      stored: () => this.stored,
      isClosed: () => this.closed,
      writesCut: (count: LostWriteCount) => parts.writesCut(this, count),
      rolledBack: () => parts.rolledBack(this),
      wake: () => this.wake(),
    };
    return new EarlyApply({ ...host, ...more }, ledTerms);
  }

  private now(): number {
    return this.parts.env.monotonicMs();
  }

  /** Wakes the slot for the pump's next turn. */
  wake(): void {
    this.parts.wake(this);
  }

  private membersOn(nodeId: number): MemberId[] {
    return membersOf(this.raft.status.configuration).filter((member) => nodeOf(member) === nodeId);
  }

  /** Frees the log that is in the engine, except for this slot's share of the tail. */
  private releaseLog(): void {
    const upTo = this.tail.releasable(this.durableIndex, this.parts.snapshots.needed(this));
    if (upTo === 0 || this.reshaping.keepsLog) return;
    const { durableIndex } = this;
    invariant(upTo <= durableIndex, 'the log is freed beyond the checkpoint', { upTo, durableIndex });
    this.raft.compact(upTo);
    this.parts.binlog.release(this.replicaId, upTo);
  }

  /** Handles a Ready in the order of raft/ready.ts: messages now, then records, then what depends on them once they are saved. */
  private handle(ready: Ready, batch: SaveBatch): void {
    if (ready.forgottenIndex > 0) return this.parts.fatal(forgotten(ready.forgottenIndex, this.status));
    for (const message of ready.messages) this.parts.send(this, message);
    const records = recordsOf(ready, this.replicaId);
    const last = ready.entries.at(-1);
    for (const entry of ready.entries) this.tail.appended(entry.index, entry.data.length);
    if (this.ahead !== undefined) this.ahead.handle(ready, records, batch);
    else pushAll(batch.records, records);
    const after = records.length > 0 ? batch.afterSave : batch.afterEarlier;
    if (last !== undefined || ready.messagesAfterSave.length > 0) after.push(() => this.afterSave(ready));
    this.applier.addCommitted(ready.committed);
    for (const read of ready.reads) {
      if (read.kind === 'ready') this.requests.readIndexKnown(read.context, read.index, read.leased);
      else this.requests.readIndexRefused(read.context);
    }
    for (const load of ready.loads) void this.loadEntries(load);
    for (const member of ready.snapshotsWanted) this.parts.snapshots.wanted(this, member);
    if (ready.status !== undefined) this.roleChanged(ready.status);
  }

  private afterSave(ready: Ready): void {
    if (this.closed) return;
    const last = ready.entries.at(-1);
    if (last !== undefined) this.raft.saved(last.index, last.term);
    for (const message of ready.messagesAfterSave) this.parts.send(this, message);
    // The acknowledgement leaves at the end of this turn of the event loop.
    if (this.isAcknowledging(ready)) this.parts.wakeLast(this);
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
        if (this.parts.isDown(nodeOf(member))) this.raft.unreachable(member, this.now());
    } else {
      this.serving.follow();
    }
    this.applier.forgetWritten();
    this.parts.statusChanged(this);
  }

  private async loadEntries(load: EntryLoad): Promise<void> {
    const entries = await entriesFor(this.parts, this.replicaId, load);
    if (this.closed) return;
    this.raft.loaded(load.to, entries, this.now());
    this.wake();
  }

  private entryApplied(entry: BinlogEntry, run: EntryRun<R> | undefined): void {
    if (run !== undefined) this.clock.observe(run.entry.timeMs);
    if (run !== undefined && this.isLeader) this.parts.figures.keysExpired += run.expired;
    this.serving.applied(entry, run);
  }

  private entrySettled(entry: BinlogEntry): void {
    this.raft.applied(entry.index);
    if (entry.kind === 'command') this.clock.settled();
    this.freezer.settled(entry.index);
    this.parts.entryApplied(this, entry);
    this.serving.dueKeys.entryApplied();
  }

  /** Whether reads may run: only between entries, so that none sees half of one, and on a follower only if all that is applied is committed. */
  private mayRead(): boolean {
    const { applier, ahead } = this;
    if (applier.isMidEntry || ahead?.isGoingBack || this.reshaping.holdsReads) return false;
    return !applier.isAhead || this.isLeader;
  }

  private wants(term: number, index: number): boolean {
    const { status } = this.raft;
    return !this.closed && !this.installs.isInstalling && status.term === term && status.commitIndex < index;
  }

  /** Switches memory to the snapshot. The binlog's mark and the engine's pointer name it already. */
  private switchTo({ stateId, meta, resident }: ReceivedSnapshot): void {
    if (this.closed) return;
    const { appliedIndex: index, appliedTerm: term, configuration } = meta;
    const { settledIndex } = this.applier;
    invariant(index > settledIndex, 'a snapshot would undo committed entries', { index, settledIndex });
    this.ahead?.replaced({ index, term });
    this.freezer.drop();
    this.state.replace(stateId, meta.keys, resident);
    this.clock.observe(meta.timeMs);
    this.applier.jumpTo({ index, term });
    this.durableIndex = index;
    this.stored = { stateId, meta };
    this.tail.restart(index);
    this.raft.restored({ index, term, configuration });
    this.serving.replaced(index);
    this.parts.snapshots.installed(this);
  }
}
