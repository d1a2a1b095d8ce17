/**
 * One replica of a slot. A slot is a shard: a range of keys replicated by one Raft group (a region in TiKV, a
 * range in CockroachDB). It is not a Redis hash slot. This class connects the Raft member, its log, the
 * applied state and the requests that the replica serves.
 *
 * The log is stored in the *binlog*, the write-ahead log that all replicas on the node share. Applied changes
 * stay in memory until a *checkpoint* freezes them (captures an immutable copy) and writes them to the
 * storage engine. A *quorum group* acknowledges a write once it is committed, and an *async group* does so
 * earlier, as described below. An entry is *settled* once it is both applied and committed.
 *
 * The scheduler (`slot/raft-scheduler.ts`) drives the replica. `proposeWaiting` turns the waiting writes into
 * a log entry, `handleReady` processes Raft's Ready in the required order, and `afterSave` sends the messages
 * that depend on persisted records. Applying entries (`slot/apply/applier.ts`) is the only work that may
 * pause for loads from the storage engine. Checkpoints freeze the state only between entries.
 *
 * In an async group, the leader applies and acknowledges an entry as soon as it is written to the binlog
 * file. Raft still treats the entry as saved only after the sync, so votes, commits and follower state behave
 * as in a quorum group. So do checkpoints, which are written only once everything in them is committed. If a
 * new leader overwrites entries that were applied early, they are rolled back and counted as lost
 * (`slot/async/early-apply.ts`). Any leader may be ahead by an early resolution, and use the same `slot/checkpoint/rollback.ts`.
 *
 * This class does not interpret commands (the state machine does), decide which requests are allowed (the
 * router does), or perform network and disk I/O itself (the node does).
 */

import type { ConfigurationResult } from '../raft/leader.js';
import { membersOf } from '../raft/membership.js';
import type { MemberId, Message } from '../raft/message.js';
import { Raft } from '../raft/raft.js';
import type { ConfigurationChange, EntryLoad, RaftStatus, Ready } from '../raft/ready.js';
import { type Env, isLoopBudgetSpent } from '../runtime/env.js';
import { Reservation } from '../runtime/memory/account.js';
import type { BinlogEntry, RecoveredReplica } from '../storage/binlog/binlog.js';
import { invariant } from '../util/assert.js';
import { pushAll } from '../util/lists.js';
import type { Admission } from './admission.js';
import { Applier, type ApplierDeps, type LogPosition } from './apply/applier.js';
import type { EntryExecution } from './apply/entry-execution.js';
import { EarlyApply, type EarlyApplyDeps } from './async/early-apply.js';
import { recordsToPersist, type SaveBatch } from './async/save-batch.js';
import { campaignRank } from './campaign-order.js';
import { Freezer } from './checkpoint/freezer.js';
import { Rollback, type RollbackDeps } from './checkpoint/rollback.js';
import type { StoredState } from './checkpoint/stored-states.js';
import { LogRetention } from './log-compaction.js';
import { LogCompactor } from './log-compactor.js';
import { digestStepOf } from './model/log-entry.js';
import {
  initialConfiguration,
  lostAckedEntryError,
  lostCommitsError,
  nodeIdOf,
  type ReplicaDescriptor,
} from './model/replica-descriptor.js';
import type { RequestBody } from './model/request-body.js';
import { SlotClock } from './model/slot-clock.js';
import type { StateMachine } from './model/state-machine.js';
import { raftSettings } from './raft-settings.js';
import { EarlyResolution, type ResolvingSlot } from './requests/early-resolution.js';
import type { SlotRequest } from './requests/request.js';
import type { RequestTracker } from './requests/request-tracker.js';
import type { ServedSlot } from './requests/served-slot.js';
import { UnreadableData } from './requests/unreadable-data.js';
import type { AckQuery } from './requests/wait-acks.js';
import { Serving } from './serving.js';
import type {
  SharedSlotResources,
  SlotDeps,
  SlotEvent,
  SlotOutcomes,
  SlotPeers,
  SlotSettings,
  SlotStorage,
} from './slot-deps.js';
import { type InstallerDeps, type ReceivedSnapshot, SnapshotInstaller } from './snapshot/install.js';
import { type SplitMergeSlot, SplitMergeState } from './split-merge.js';
import { Loader, type LoaderDeps } from './state/pool/loader.js';
import { countRemovals } from './state/pool/pool-stats.js';
import type { StateMeta } from './state/record-codec.js';
import type { SlotState } from './state/slot-state.js';

export type { SlotDeps, SlotSettings };

/**
 * The slot's components cannot import this class, because it imports them. They access it through the
 * interfaces that it implements.
 */
export class Slot<R>
  implements
    ServedSlot<R>,
    ApplierDeps<R>,
    LoaderDeps,
    InstallerDeps,
    EarlyApplyDeps,
    RollbackDeps,
    ResolvingSlot<R>,
    SplitMergeSlot<R>
{
  readonly env: Env;
  readonly stateMachine: StateMachine<R>;
  readonly settings: SlotSettings;
  readonly shared: SharedSlotResources;
  readonly disks: SlotStorage<Slot<R>>;
  readonly peers: SlotPeers<Slot<R>>;
  readonly outcomes: SlotOutcomes<R> | undefined;

  readonly raft: Raft;
  readonly clock: SlotClock;
  readonly loader: Loader;
  readonly unreadable: UnreadableData = new UnreadableData(this);
  readonly applier: Applier<R>;
  readonly freezer: Freezer;
  readonly serving: Serving<R>;
  readonly admission: Admission<R>;
  readonly splitMerge: SplitMergeState<R>;
  /** Installs snapshots, which replace both the state and the log. */
  readonly installer: SnapshotInstaller;
  /** Applies entries before they are committed. Set only for async groups. */
  private readonly earlyApply: EarlyApply | undefined;
  readonly earlyResolution: EarlyResolution<R> = new EarlyResolution(this);
  private readonly rollback = new Rollback(this);
  readonly logRetention: LogRetention;
  private readonly logMemory: Reservation;
  private readonly compactor: LogCompactor<Slot<R>>;

  /** Index of the last entry whose changes are in the storage engine. */
  private durableIndex: number;
  /** This slot's state in the storage engine, as of the latest complete checkpoint. */
  stored: StoredState | undefined;
  /**
   * The time at which the slot next needs a tick, or Infinity if it needs none. This lets the scheduler skip
   * the many slots that are only waiting for their next heartbeat.
   */
  tickDueMs = 0;
  isClosed = false;

  constructor(
    readonly replicaId: number,
    readonly descriptor: ReplicaDescriptor,
    readonly state: SlotState,
    meta: StateMeta | undefined,
    recovered: RecoveredReplica | undefined,
    private readonly deps: SlotDeps<R, Slot<R>>,
  ) {
    const { env, stateMachine, settings, shared, disks } = deps;
    this.env = env;
    this.stateMachine = stateMachine;
    this.settings = settings;
    this.shared = shared;
    this.disks = disks;
    this.peers = deps.peers;
    this.outcomes = deps.outcomes;
    const applied = { index: meta?.appliedIndex ?? 0, term: meta?.appliedTerm ?? 0 };
    this.durableIndex = applied.index;
    this.stored = meta && { stateId: state.stateId, meta };
    this.logRetention = new LogRetention(settings.logTailBytes, () => shared.slotCount, recovered);
    this.logMemory = new Reservation(env.memory.raftLog);
    this.clock = new SlotClock(env, deps.peers.clusterTime);
    if (meta !== undefined) this.clock.observe(meta.timeMs);
    this.loader = new Loader(this, state);
    this.installer = new SnapshotInstaller(disks.engine, this);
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
      settings: raftSettings(settings, deps.peers, descriptor),
      groupCount: () => shared.slotCount,
    });
    this.applier = new Applier(applied, state, stateMachine, this.loader, this);
    this.freezer = new Freezer(state, this.clock, this.applier, this);
    this.serving = new Serving(this, deps.pubsub);
    this.admission = this.serving.admission;
    this.earlyApply = descriptor.isAsync ? new EarlyApply(this, recovered?.ledTerms ?? []) : undefined;
    this.splitMerge = new SplitMergeState(this);
    this.compactor = new LogCompactor<Slot<R>>(this);
  }

  get requests(): RequestTracker<R> {
    return this.serving.requests;
  }

  get status(): RaftStatus {
    return this.raft.status;
  }

  get leaderNodeId(): number {
    return nodeIdOf(this.raft.leader);
  }

  get isLeader(): boolean {
    return this.raft.kind === 'leader';
  }

  get isLeaderUpToDate(): boolean {
    return this.isLeader && this.applier.term === this.raft.term;
  }

  get appliedPosition(): { readonly index: number; readonly term: number } {
    return { index: this.applier.index, term: this.applier.term };
  }

  /** True while the state has changes whose commit may take long. */
  get hasUncommitted(): boolean {
    return this.applier.hasUncommitted || (this.earlyResolution.isAhead && !this.isLeader);
  }

  /**
   * Submits a client request. An `expectedTerm` of 0 matches any term. A follower accepts only reads that
   * allow follower reads.
   */
  execute(request: SlotRequest<R>, expectedTerm: number): void {
    this.admission.execute(request, expectedTerm);
  }

  /**
   * Implements WAIT: reports how many other members have an entry on disk. The query is rejected if this
   * replica is not the leader.
   */
  queryAcks(query: AckQuery): void {
    this.serving.queryAcks(query);
  }

  /** `nowMs` must have been read after the message arrived, because a lease promise starts at that time. */
  receive(message: Message, nowMs = this.now()): void {
    if (this.isClosed) return;
    if (this.installer.isInstalling) {
      // A leader repeats what was dropped, but a candidate would wait for its election timeout.
      if (message.kind === 'vote') this.installer.whenInstalled(() => this.receive(message));
      return;
    }
    this.raft.step(message, nowMs);
    this.wake();
  }

  /** Runs timers. The scheduler calls this once `tickDueMs` is reached. It is cheap when nothing is due. */
  tick(nowMs: number): void {
    const isRaftDue = nowMs >= this.raft.nextTickMs && !this.installer.isInstalling;
    if (isRaftDue) this.raft.tick(nowMs);
    this.serving.tick(nowMs);
    if (isRaftDue) this.wake();
    else if (this.isQuiesced) this.tickDueMs = nowMs + this.serving.activeExpiry.idleMs;
  }

  /**
   * True if no timer is pending and no client is waiting for a reply. The scheduler then need not tick the
   * slot until something happens.
   */
  get isQuiesced(): boolean {
    return this.raft.nextTickMs === Number.POSITIVE_INFINITY && !this.serving.hasWaitingClients;
  }

  /**
   * Called when a node is down or unreachable. Messages to it may have been lost, and if it led this group, a
   * new leader may be elected.
   */
  peerDown(nodeId: number): void {
    this.admission.blocked?.onNodeDisconnected(nodeId);
    this.admission.lockQueue.grants.onNodeDown(nodeId);
    for (const member of this.membersOn(nodeId)) {
      this.raft.unreachable(member, this.now());
      const rank = campaignRank(this.raft.status.configuration, this.descriptor, member);
      this.raft.suspectLeader(member, rank * this.settings.campaignStaggerMs, this.now());
      this.wake();
    }
  }

  /** Prevents any member from being considered failed for its silence until `untilMs`. */
  suspendPeerTimeouts(untilMs: number): void {
    this.raft.extendGracePeriod(untilMs, this.now());
    this.updateTickDue();
  }

  /** Returns true if the group has a member on the given node. */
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

  transferLeadershipTo(nodeId: number): boolean {
    const target = this.raft.status.configuration.voters.find((member) => nodeIdOf(member) === nodeId);
    this.earlyResolution.logAlone();
    const started = target !== undefined && this.raft.transferLeadership(target, this.now());
    this.wake();
    return started;
  }

  /** Unquiesces a group that this replica leads, even though Raft has seen no request. */
  unquiesce(): void {
    this.raft.wakeGroup(this.now());
    this.wake();
  }

  /**
   * Proposes a membership change. It is rejected while an earlier change or a leadership transfer is in
   * progress; the caller retries later.
   */
  proposeConfiguration(change: ConfigurationChange): ConfigurationResult {
    this.earlyResolution.logAlone();
    const result = this.raft.proposeConfiguration(change, this.now());
    this.wake();
    return result;
  }

  get wantsToPropose(): boolean {
    return this.serving.proposals.hasWork;
  }

  get isSoleReplica(): boolean {
    return this.raft.isSoleMember;
  }

  /**
   * Proposes the waiting writes as one entry with the current timestamp. Does nothing until an entry of this
   * leader's term is applied: before that, the log may contain timestamps of earlier leaders that this clock
   * has not seen, and slot time could go backward.
   */
  proposeWaiting(): void {
    if (this.maySplitOrMerge && this.splitMerge.blocksWrites) return;
    if (this.wantsToPropose && this.serving.clockCorrection.check()) return;
    if (this.isLeaderUpToDate) this.serving.proposals.proposeAll();
  }

  /**
   * Processes all pending Raft output, applies entries and serves reads. Adds the records to persist, and the
   * callbacks that wait for them, to `batch`.
   */
  handleReady(batch: SaveBatch): void {
    this.serving.requestReadIndex();
    let mustAckFirst = false;
    for (let ready = this.raft.ready(); ready !== undefined; ready = this.raft.ready()) {
      this.processReady(ready, batch);
      mustAckFirst ||= this.hasEntriesToAck(ready);
    }
    if (this.earlyApply?.isOverruled || this.earlyResolution.isOverruled) this.rollback.start();
    if (!mustAckFirst && !this.rollback.isRunning) this.applier.applyAvailable();
    this.earlyApply?.resolveLostWrites();
    if (this.maySplitOrMerge) this.splitMerge.afterApply();
    if (this.installer.isPending) this.installer.advance(batch.records, batch.afterSave);
    this.serving.serveReady();
    if (!this.isClosed) this.logMemory.resize(this.raft.cachedBytes);
    this.updateTickDue();
  }

  /**
   * Freezes the state for a checkpoint. Returns undefined if the checkpoint must wait or nothing has changed.
   */
  freeze(): ReturnType<Freezer['freeze']> {
    if (this.isClosed || this.installer.isMemoryOutdated || this.rollback.isRunning) return undefined;
    const freeze = this.freezer.freeze(this.durableIndex, this.earlyResolution.isAhead);
    // The log may be compactable even without a checkpoint: the slot's share of the retained log may have
    // shrunk, or a follower may no longer need it.
    if (freeze === undefined) this.compactor.compact(this.durableIndex);
    return freeze;
  }

  prepareToFreeze(): boolean {
    this.earlyResolution.logAlone();
    return this.earlyResolution.isAhead && this.isLeader;
  }

  /**
   * Called once a checkpoint is synced to the storage engine. The log up to its index is no longer needed for
   * recovery.
   */
  onCheckpointed(meta: StateMeta, stateId: number): void {
    const { durableIndex } = this;
    const { appliedIndex } = meta;
    invariant(appliedIndex >= durableIndex, 'checkpoint is older than the previous checkpoint', {
      appliedIndex,
      durableIndex,
    });
    const { settledIndex } = this.applier;
    invariant(appliedIndex <= settledIndex, 'checkpoint contains uncommitted entries', {
      appliedIndex,
      settledIndex,
    });
    this.durableIndex = appliedIndex;
    this.stored = { stateId, meta };
  }

  get awaitsCheckpoint(): boolean {
    return this.durableIndex < this.unreadable.skippedIndex;
  }

  thaw(): void {
    this.freezer.thaw();
    this.loader.trim();
    this.compactor.compact(this.durableIndex);
    this.wake();
  }

  /** Discards the log's tail early, except what reachable followers need, or backups after `backedUpIndex`. */
  releaseLogTail(backedUpIndex = 0): void {
    if (!this.isClosed && !this.installer.isMemoryOutdated)
      this.compactor.releaseTail(this.durableIndex, backedUpIndex);
  }

  /** Reports to Raft that the snapshot transfer to `member` has ended. */
  reportSnapshot(member: MemberId, ok: boolean): void {
    this.raft.snapshotReported(member, ok);
    this.wake();
  }

  /**
   * Handles a leader's snapshot offer. Returns false if this replica does not need the snapshot, or the
   * leader's term is not the current one.
   */
  onSnapshotOffered(message: Extract<Message, { kind: 'snapshot' }>): boolean {
    this.receive(message);
    return this.wantsSnapshot(message.term, message.metadata.index);
  }

  /**
   * Closes the replica. Requests that are not in the log are rejected, and logged requests complete with an
   * unknown outcome.
   */
  close(): void {
    this.isClosed = true;
    this.installer.close();
    this.serving.close();
    this.earlyResolution.close();
    this.loader.close();
    this.logMemory.release();
  }

  /** Schedules the slot for the scheduler's next pass. */
  wake(): void {
    this.deps.scheduler.wake(this);
  }

  wakeLast(): void {
    this.deps.scheduler.wakeLast(this);
  }

  wakeToPropose(): void {
    this.deps.scheduler.wakeToPropose(this);
  }

  mayApply(): boolean {
    return this.deps.scheduler.mayApply(this);
  }

  /**
   * Returns true if no new entry may be applied, because the state is about to be replaced or has too much
   * dirty data (a write stall).
   */
  mustWaitToApply(): boolean {
    if (this.installer.isPending || (this.maySplitOrMerge && this.state.ownership.needsHandover)) return true;
    // A stall ends with a checkpoint, which needs the next entry.
    return !this.earlyResolution.isAhead && this.disks.checkpointer.shouldStallWrites(this);
  }

  mayApplyAhead(): boolean {
    if (!this.isLeaderUpToDate || !this.splitMerge.isStable || this.splitMerge.blocksWrites) return false;
    return !this.disks.checkpointer.isAboutToFreeze(this) && !this.mustWaitToApply();
  }

  onAppliedAhead(position: LogPosition, execution: EntryExecution<R>): void {
    this.outcomes?.onApplied(position, execution, this.descriptor.groupId);
    this.serving.onAppliedAhead();
  }

  writePressure(unappliedBytes: number): number {
    return Math.max(
      this.disks.checkpointer.writePressure(this, unappliedBytes),
      this.state.usage?.writePressure ?? 0,
    );
  }

  isWriteBufferNearlyFull(): boolean {
    return this.disks.checkpointer.isNearlyFull(this);
  }

  shouldYield(): boolean {
    return isLoopBudgetSpent(this.env);
  }

  announceStall(forMs: number): void {
    this.peers.announceStall(forMs);
  }

  isDiskFullFor(body: RequestBody): boolean {
    return this.disks.pressure.rejects(this, body);
  }

  report(event: SlotEvent): void {
    this.deps.onEvent(this, event);
  }

  fatal(error: unknown): void {
    this.report({ kind: 'failed', error });
  }

  /** False in the common case where no split or merge is in progress. */
  private get maySplitOrMerge(): boolean {
    const { newSlot, mergeSource, mergeTarget } = this.state.ownership;
    const { isPaused, hasOutOfRangeRequests, hasPendingCommand } = this.splitMerge;
    return (
      isPaused ||
      hasOutOfRangeRequests ||
      hasPendingCommand ||
      (newSlot ?? mergeSource ?? mergeTarget) !== undefined
    );
  }

  private now(): number {
    return this.env.monotonicMs();
  }

  /** Recomputes `tickDueMs`. Must be called whenever any of its inputs may have changed. */
  private updateTickDue(): void {
    this.tickDueMs = Math.min(this.raft.nextTickMs, this.serving.nextTickMs);
  }

  private membersOn(nodeId: number): MemberId[] {
    return membersOf(this.raft.status.configuration).filter((member) => nodeIdOf(member) === nodeId);
  }

  /**
   * Processes one Ready in the order that `raft/ready.ts` requires: send the immediate messages, persist the
   * records, and then do the work that depends on them.
   */
  private processReady(ready: Ready, batch: SaveBatch): void {
    if (ready.lostAckedIndex > 0) return this.fatal(lostAckedEntryError(ready.lostAckedIndex, this.status));
    if (ready.conflictIndex > 0) return this.fatal(lostCommitsError(ready.conflictIndex, this.status));
    for (const message of ready.messages) this.peers.send(this, message);
    const records = recordsToPersist(ready, this.replicaId);
    const last = ready.entries.at(-1);
    for (const entry of ready.entries) this.logRetention.onAppended(entry.index, entry.data.length);
    if (this.earlyApply !== undefined) this.earlyApply.addToBatch(ready, records, batch);
    else pushAll(batch.records, records);
    const callbacks = records.length > 0 ? batch.afterSave : batch.afterEarlier;
    if (last !== undefined || ready.messagesAfterSave.length > 0) callbacks.push(() => this.afterSave(ready));
    this.applier.addCommitted(ready.committed);
    for (const read of ready.reads) {
      if (read.kind === 'ready') this.requests.onReadIndex(read.context, read.index, read.leased);
      else this.requests.onReadIndexRejected(read.context);
    }
    for (const load of ready.loads) void this.loadEntries(load);
    for (const member of ready.snapshotsNeeded) this.peers.snapshots.onSnapshotNeeded(this, member);
    if (ready.status !== undefined) this.onStatusChanged(ready.status);
  }

  private afterSave(ready: Ready): void {
    if (this.isClosed) return;
    const last = ready.entries.at(-1);
    if (last !== undefined) this.raft.saved(last.index, last.term);
    for (const message of ready.messagesAfterSave) this.peers.send(this, message);
    // The acknowledgment is sent at the end of this event loop iteration, so apply afterward.
    if (this.hasEntriesToAck(ready)) this.wakeLast();
    // A leader usually saves an entry before it is committed, and then has nothing to do until the acknowledgment.
    else if (!this.isLeader || this.raft.hasCommitted) this.wake();
  }

  /**
   * Returns true if this replica is a follower with new entries to persist. A follower acknowledges such
   * entries before it applies anything: the leader's clients are waiting for the acknowledgment, and the
   * commit of the previous entry arrives in the same message as the new entries.
   */
  private hasEntriesToAck({ entries }: Ready): boolean {
    return entries.length > 0 && !this.isLeader;
  }

  private onStatusChanged(status: RaftStatus): void {
    if (status.role === 'leader') {
      this.serving.becomeLeader(status);
      for (const member of membersOf(status.configuration))
        if (this.peers.isDown(nodeIdOf(member))) this.raft.unreachable(member, this.now());
    } else {
      this.serving.becomeFollower();
    }
    this.applier.clearWritten();
    this.report({ kind: 'statusChanged' });
  }

  /**
   * Reads old entries from the binlog for a lagging follower. If the read fails, Raft receives no entries and
   * requests them again.
   */
  private async loadEntries(load: EntryLoad): Promise<void> {
    const entries = await this.disks.binlog.read(this.replicaId, load.from, load.bytesMax).catch((error) => {
      this.env.log.warn('failed to read log entries for a follower', { why: String(error), ...load });
      return [];
    });
    if (this.isClosed) return;
    this.raft.loaded(load.to, entries, this.now());
    this.wake();
  }

  onEntryApplied(entry: BinlogEntry, execution: EntryExecution<R> | undefined): void {
    this.earlyResolution.clear();
    if (execution !== undefined) this.serving.clockCorrection.onEntryApplied(execution.entry);
    if (execution !== undefined && this.isLeader) countRemovals(this.shared.stats, execution);
    if (execution?.hasSkippedCommand) {
      this.unreadable.skippedIndex = entry.index;
      void this.disks.checkpointer.runRound();
    }
    const step = execution && digestStepOf(execution.entry);
    if (step !== undefined) this.report({ kind: 'digestDue', step });
    if (execution !== undefined && (execution.entry.receipts !== undefined || execution.hasResolvedPart))
      this.outcomes?.onApplied({ index: entry.index, term: entry.term }, execution, this.descriptor.groupId);
    this.serving.onEntryApplied(entry, execution);
  }

  onEntrySettled(entry: BinlogEntry): void {
    this.raft.applied(entry.index);
    this.requests.onCommitted(entry);
    if (entry.kind === 'command') this.clock.onCommitted();
    // Only a state that was applied early can be frozen before its last entry is committed.
    if (this.earlyApply !== undefined) this.freezer.onSettled(entry.index);
    this.report({ kind: 'entryApplied', entry });
    if (this.state.usesExpiry) this.serving.activeExpiry.onEntryApplied();
  }

  /**
   * Returns true if reads may run. They run only between entries, so that none sees a partially applied
   * entry. On a follower they also require that every applied entry is committed.
   */
  mayRead(): boolean {
    const { applier, rollback } = this;
    if (applier.isMidEntry || rollback.isRunning || (this.maySplitOrMerge && this.splitMerge.blocksReads))
      return false;
    return !applier.hasUncommitted || this.isLeader;
  }

  /** Returns true if this replica can use a snapshot up to `index` from the leader of `term`. */
  wantsSnapshot(term: number, index: number): boolean {
    if (this.isClosed || this.installer.isInstalling) return false;
    const { status } = this.raft;
    return status.term === term && status.commitIndex < index;
  }

  /**
   * Switches the in-memory state to a snapshot. The binlog's snapshot record and the engine's state pointer
   * already refer to it.
   */
  switchToSnapshot({ stateId, meta, resident }: ReceivedSnapshot): void {
    if (this.isClosed) return;
    const { appliedIndex: index, appliedTerm: term, configuration } = meta;
    const { settledIndex } = this.applier;
    invariant(index > settledIndex, 'snapshot would undo committed entries', { index, settledIndex });
    invariant(this.installer.isInstalling, 'switched to a snapshot before writing its binlog record', {
      index,
    });
    this.earlyApply?.onSnapshot({ index, term });
    this.rollback.cancel();
    this.earlyResolution.clear();
    this.freezer.drop();
    this.state.replace(stateId, meta.keys, resident);
    if (meta.timeMs < this.clock.lastStampMs) this.clock.stepBack(meta.timeMs);
    else this.clock.observe(meta.timeMs);
    this.applier.resetToSnapshot({ index, term });
    this.durableIndex = index;
    this.stored = { stateId, meta };
    this.logRetention.resetToSnapshot(index);
    this.raft.restored({ index, term, configuration });
    this.serving.onSnapshotInstalled(index);
    this.peers.snapshots.onInstalled(this);
  }
}
