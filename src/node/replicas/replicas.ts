/**
 * The replica store of a node: creates, reopens and destroys the node's replicas of slots (shards, each
 * replicated by one Raft group), and dispatches Raft messages and requests to them.
 *
 * A replica has a group id, a member id within that group, and a node-local replica id that identifies its
 * data in the binlog (the node's shared write-ahead log) and in the engine. Its *descriptor* is the binlog
 * record that holds these ids, and a *tombstone* is the record of its destruction.
 *
 * Apart from splits (`node/splits/split-merge-applier.ts`), a replica is created in only two ways. In both,
 * its descriptor is durable before it sends any message.
 *
 * - As a voter, when the topology lists this node among the group's initial voters (`birthNodeIds`) and the
 *   node has never had a replica of the group.
 * - As a non-voter, when a leader sends a message to a member that the topology desires on this node and that
 *   has never existed here. The replica starts empty and gets all its data from the leader. Messages that
 *   arrive before the descriptor is durable are dropped, and the leader retransmits them.
 *
 * A node has at most one replica of each group. While one exists, even a corrupt one, no other member of the
 * group is created. A removed member is never recreated, because group ids and member ids are never reused.
 */

import type { CorruptMember } from '../../cluster/topology.js';
import type { MemberId, Message } from '../../raft/message.js';
import type { Reply } from '../../resp/reply.js';
import type { ApplyProgress } from '../../slot/apply/applier.js';
import { lacksSplitRecord, type StoredState } from '../../slot/checkpoint/stored-states.js';
import type { Interval } from '../../slot/model/position.js';
import {
  decodeDescriptor,
  encodeDescriptor,
  nodeIdOf,
  type ReplicaDescriptor,
} from '../../slot/model/replica-descriptor.js';
import type { SlotRequest } from '../../slot/requests/request.js';
import type { AckQuery } from '../../slot/requests/wait-acks.js';
import type { SlotEvent } from '../../slot/slot-deps.js';
import { emptyPoolStats } from '../../slot/state/pool/pool-stats.js';
import type { SharedPool } from '../../slot/state/pool/shared-pool.js';
import type { RecoveredReplica } from '../../storage/binlog/binlog.js';
import { isCorruption } from '../../storage/corruption.js';
import { DISK_CRITICAL, DISK_OK } from '../../storage/disk-space.js';
import { invariant, unreachable } from '../../util/assert.js';
import type { NodeSlot } from '../node-slot.js';
import type { Leadership, LocalSlots, RemovalProof } from '../routing/forwarder.js';
import type { Payload } from '../routing/payload.js';
import { initializeSplitLog, SplitMergeApplier } from '../splits/split-merge-applier.js';
import { TopologyView } from '../topology/topology-view.js';
import { RecentlyActiveReplicas } from './active-replicas.js';
import { type CorruptReplica, CorruptReplicas } from './corrupt-replicas.js';
import { DegradedReplicas } from './degraded-replicas.js';
import type { ReplicasDeps } from './deps.js';
import { DiskPressure } from './disk-pressure.js';
import { LostWriteStats } from './lost-write-stats.js';
import { createDescriptor, isDesiredNewMember, isFromCandidate, isFromLeader } from './new-members.js';
import { createSlotServices, openReplica, type ReplicaOwner, type SlotServices } from './open-replica.js';
import { RemovalProofs } from './removal-proof.js';
import { RetainedReplies } from './retained-replies.js';
import type { RetiredLogs } from './retired-logs.js';
import { RetiredMembers } from './retired-members.js';
import { TopologyReconciler } from './topology-reconciler.js';
import { UnidentifiedReplicas } from './unidentified-replicas.js';
import { WakeQueue } from './wake-queue.js';
import { WriteOutcomes } from './write-outcomes.js';

export class Replicas implements LocalSlots, ReplicaOwner {
  /** The quarantined replicas. Each stays on disk until its group has removed it. */
  readonly corrupt: CorruptReplicas;
  readonly retiredLogs: RetiredLogs;
  readonly degraded: DegradedReplicas;
  private readonly byGroup = new Map<number, NodeSlot>();
  private readonly byReplica = new Map<number, NodeSlot>();
  /** The members that once existed on this node and must never be recreated. */
  private readonly retired = new RetiredMembers();
  /** The replicas whose group is unknown because a corrupt binlog has lost their descriptor. */
  readonly unidentified: UnidentifiedReplicas;
  private readonly removalProofs: RemovalProofs;
  /**
   * The groups for which a leader's message has triggered the creation of a replica that does not exist yet.
   */
  private readonly beingCreated = new Set<number>();
  private view = TopologyView.empty;
  private nodeId = 0;
  private lastReplicaId: number;
  private workQueue: Promise<void> = Promise.resolve();
  readonly reconciler: TopologyReconciler = new TopologyReconciler(this);
  private readonly wakeQueue: WakeQueue;
  private readonly activeTrackers: RecentlyActiveReplicas[] = [];
  readonly diskPressure = new DiskPressure();
  /** Buffer pool counters for all slots, since the node started. */
  readonly stats = emptyPoolStats();
  isActiveExpiryEnabled = true;
  /** Counters of the writes to async tables that were lost on this node. */
  readonly lostWriteStats: LostWriteStats;
  readonly splitMergeApplier: SplitMergeApplier;
  readonly pool: SharedPool;
  readonly outcomes: WriteOutcomes;
  private readonly services: SlotServices;

  constructor(private readonly deps: ReplicasDeps) {
    this.lastReplicaId = deps.binlog.lastReplicaId;
    this.removalProofs = new RemovalProofs(deps.env);
    this.lostWriteStats = new LostWriteStats(deps.env.log);
    this.unidentified = new UnidentifiedReplicas(deps.binlog, this.retired);
    this.corrupt = new CorruptReplicas(deps, this.retired);
    this.retiredLogs = deps.retiredLogs;
    this.degraded = new DegradedReplicas(deps, this);
    this.splitMergeApplier = new SplitMergeApplier(deps, this);
    this.pool = deps.pool;
    const retained = new RetainedReplies(deps.settings.retainedReplyBytes, deps.env.memory.retainedReplies);
    this.outcomes = new WriteOutcomes(this, retained);
    if (deps.rollbackGuard) deps.rollbackGuard.replicas = this;
    this.services = createSlotServices(deps, this);
    this.wakeQueue = new WakeQueue(deps.env, (slot) => this.byReplica.get(slot.replicaId) === slot);
    deps.scheduler.onQuiesce = (slot) => {
      for (const tracker of this.activeTrackers) tracker.markActive(slot);
    };
  }

  /**
   * Whether this node is low on disk space. The effect on a group also depends on the disks of its other
   * members.
   */
  get diskLow(): boolean {
    return this.diskPressure.localSpace !== DISK_OK;
  }

  get all(): Iterable<NodeSlot> {
    return this.byGroup.values();
  }

  /** Creates a tracker of recently active replicas for a periodic loop. Each loop needs its own tracker. */
  trackActiveReplicas(): RecentlyActiveReplicas {
    const tracker = new RecentlyActiveReplicas(this.deps.env, {
      all: () => this.all,
      awake: () => this.deps.scheduler.awakeSlots,
      isOpen: (slot) => this.byReplica.get(slot.replicaId) === slot,
    });
    this.activeTrackers.push(tracker);
    return tracker;
  }

  get(groupId: number): NodeSlot | undefined {
    return this.byGroup.get(groupId);
  }

  byReplicaId(replicaId: number): NodeSlot | undefined {
    return this.byReplica.get(replicaId);
  }

  /**
   * Reopens a replica after a restart. A corrupt replica stays quarantined: it may have lost acknowledged log
   * entries or its vote, so it must neither vote nor reply, and it must not be recreated on this node.
   */
  async reopen(recovered: RecoveredReplica, stored: StoredState | undefined): Promise<void> {
    const { replicaId } = recovered;
    const descriptor = recovered.descriptor.length === 0 ? undefined : decodeDescriptor(recovered.descriptor);
    if (recovered.tombstone !== undefined) {
      if (descriptor === undefined) return void this.unidentified.orphans.push(replicaId);
      this.retired.add(descriptor);
      // The node may have crashed after writing the tombstone but before discarding the replica's rows.
      await this.deps.checkpointer.abandon(replicaId);
      return;
    }
    if (descriptor === undefined)
      return this.unidentified.add(
        replicaId,
        recovered.corruptionReason ?? "the replica's descriptor is missing from the binlog",
      );
    // The recorded reason comes first, because it may forbid a rebuild (`cluster/lost-commits.ts`).
    const corrupt = this.deps.corruptionLog?.get(replicaId) ?? recovered.corruptionReason;
    if (corrupt !== undefined) return this.corrupt.add({ replicaId, descriptor, reason: corrupt });
    const isNew = stored !== undefined && lacksSplitRecord(recovered, stored);
    const log = isNew ? await initializeSplitLog(this.deps.binlog, recovered, stored) : recovered;
    await this.open(replicaId, descriptor, stored, log).catch(async (reason) => {
      if (!isCorruption(reason)) throw reason;
      await this.deps.corruptionLog?.add(replicaId, reason.message);
      this.corrupt.add({ replicaId, descriptor, reason: reason.message });
    });
  }

  /**
   * Completes startup after all replicas have been reopened: writes tombstones for unidentified replicas, and
   * resumes splits and merges. Rejects if corruption prevents the node from running, so that the operator
   * finds out immediately.
   */
  async finishRecovery(view: TopologyView, nodeId: number): Promise<void> {
    this.lastReplicaId = await this.unidentified.writeTombstones(
      view,
      nodeId,
      this.byGroup,
      this.lastReplicaId,
    );
    this.corrupt.requireRecoverable(view, nodeId, this.byGroup.size);
    await this.corrupt.afterRecovery(view, nodeId);
    this.splitMergeApplier.start();
  }

  onEvent(slot: NodeSlot, event: SlotEvent): void {
    switch (event.kind) {
      case 'statusChanged':
        return this.deps.statusChanged(slot);
      case 'entryApplied':
        return this.deps.entryApplied(slot, event.entry);
      case 'handoverDue':
        return this.splitMergeApplier.apply(slot);
      case 'digestDue':
        return this.deps.digestDue(slot, event.step);
      case 'writesLost':
        return this.lostWriteStats.onWritesLost(slot, event.count);
      case 'rolledBack':
        return this.lostWriteStats.onRolledBack(slot);
      case 'unreadable':
        return this.degraded.onReadFailed(slot, event.error);
      case 'failed':
        return isCorruption(event.error)
          ? this.quarantine(slot, event.error.message)
          : this.deps.fatal(event.error);
      default:
        unreachable(event);
    }
  }

  /**
   * Quarantines a replica whose data was found to be corrupt at runtime. The replica is closed and sends no
   * further messages.
   */
  quarantine(slot: NodeSlot, reason: string): void {
    const { replicaId, descriptor } = slot;
    if (this.byReplica.get(replicaId) !== slot || slot.isClosed) return;
    this.deps.scheduler.remove(slot);
    this.deps.checkpointer.remove(slot);
    slot.close();
    this.byGroup.delete(descriptor.groupId);
    this.byReplica.delete(replicaId);
    this.corrupt.add({ replicaId, descriptor, reason });
    void this.deps.corruptionLog?.add(replicaId, reason).catch(this.deps.fatal);
  }

  /** Returns the desired members on this node that are corrupt or no longer exist. */
  lostMembers(): readonly CorruptMember[] {
    return this.closedMembers().concat(this.degraded.members);
  }

  /** Like `lostMembers`, without those that are still running. */
  closedMembers(): readonly CorruptMember[] {
    return this.corrupt.lostMembers(this.view, this.nodeId);
  }

  /**
   * Creates the replicas that the topology assigns to this node and destroys those that it has dropped, one
   * at a time. Must be called for every topology that the node adopts, because it only creates replicas of
   * groups that differ from the previous topology.
   */
  applyTopology(view: TopologyView, nodeId: number): Promise<void> {
    const isFirst = this.view === TopologyView.empty;
    const groupIds = isFirst ? [...view.groups()].map(({ group }) => group.groupId) : view.differingGroupIds;
    this.view = view;
    this.retiredLogs.onTopology(view);
    this.nodeId = nodeId;
    this.diskPressure.nodeId = nodeId;
    for (const groupId of groupIds) {
      const slot = this.byGroup.get(groupId);
      if (slot === undefined) continue;
      // If the stored topology was corrupt or missing, the replica was opened without knowing its range.
      if (isFirst) slot.state.ownership.initialInterval ??= view.initialIntervalOf(groupId);
      for (const tracker of this.activeTrackers) tracker.markActive(slot);
    }
    return this.reconciler.reconcile(view, nodeId, groupIds);
  }

  receiveAll(messages: readonly { readonly groupId: number; readonly message: Message }[]): void {
    const nowMs = this.deps.env.monotonicMs();
    this.deps.scheduler.coalesce(() => {
      for (const { groupId, message } of messages)
        if (!this.view.isAbandoned(groupId, message.from)) this.receive(groupId, message, nowMs);
    });
  }

  receive(groupId: number, message: Message, nowMs?: number): void {
    const slot = this.byGroup.get(groupId);
    if (slot?.descriptor.memberId === message.to) {
      if (this.diskPressure.acceptsMessage(message, slot.raft.kind)) slot.receive(message, nowMs);
    } else if (isFromLeader(message) && this.leaderMayCreate(groupId, message.to))
      this.createForLeader(groupId, message);
    else if (isFromCandidate(message)) {
      const split = this.view.splitCreating(groupId);
      if (split !== undefined) this.splitMergeApplier.onVoteRequest(split, message.to);
    }
  }

  /** Destroys a replica that its group has removed, according to the leader of `term`. */
  destroy(slot: NodeSlot, term: number): Promise<void> {
    return this.enqueueWork(async () => {
      const { voters: _voters, ...member } = slot.descriptor;
      // Check again, because the replica may since have learned of a later term in which it is a member.
      if (this.byGroup.get(member.groupId) !== slot || slot.status.term > term) return;
      this.deps.env.log.info('destroying a replica that was removed from its Raft group', member);
      await this.removeAndDestroy(slot);
    });
  }

  /**
   * Destroys a corrupt replica that its group has removed. The leader's term is irrelevant, because the
   * replica takes no part in the group.
   */
  destroyCorrupt(replica: CorruptReplica): Promise<void> {
    return this.enqueueWork(() => this.corrupt.destroyIfPresent(replica));
  }

  readonly readNow: LocalSlots['readNow'] = (groupId, session, body, term, expectedRange, trackingNodeId) =>
    this.byGroup.get(groupId)?.admission.tryReadNow(session, body, term, expectedRange, trackingNodeId);

  expectRead(groupId: number, key: Buffer): Promise<void> | undefined {
    return this.byGroup.get(groupId)?.admission.reads.expect(key);
  }

  execute(groupId: number, incoming: SlotRequest<Reply, Payload>, expectedTerm: number): void {
    const { body } = incoming;
    if (body.kind === 'distTxn') return this.deps.distTxns().execute(groupId, incoming, body, expectedTerm);
    const request = incoming as SlotRequest<Reply>;
    if (body.kind === 'step' && body.command.kind === 'isOpen' && request.kind === 'write')
      return this.deps.distTxns().checkTxnStatus(groupId, request, body.command.txnId, expectedTerm);
    const slot = this.byGroup.get(groupId);
    // A follower without disk space falls behind, so other replicas must serve the reads.
    const isLagging = request.allowFollowerRead && this.diskPressure.localSpace >= DISK_CRITICAL;
    if (slot === undefined || (isLagging && !slot.isLeader))
      request.done({ kind: 'rejected', reason: 'notLeader' });
    else slot.execute(request, expectedTerm);
  }

  queryAcks(groupId: number, question: AckQuery): void {
    const slot = this.byGroup.get(groupId);
    if (slot === undefined) question.reply({ kind: 'rejected' });
    else slot.queryAcks(question);
  }

  readonly removeWaiter: LocalSlots['removeWaiter'] = (groupId, session, part) =>
    this.byGroup.get(groupId)?.admission.blocked?.leave(session, part);

  /**
   * Returns the leader and term known to the local replica. A follower that is being removed reports no
   * leader, because its term may be ahead of its group's.
   */
  leadership(groupId: number): Leadership {
    const slot = this.byGroup.get(groupId);
    if (slot === undefined) return { nodeId: 0, term: 0 };
    const isBeingRemoved = this.view.desired(groupId)?.includes(slot.descriptor.memberId) === false;
    if (isBeingRemoved && !slot.isLeader) return { nodeId: 0, term: 0 };
    return { nodeId: slot.leaderNodeId, term: slot.raft.term };
  }

  appliedPosition(groupId: number): ApplyProgress | undefined {
    return this.byGroup.get(groupId)?.applier;
  }

  rangeOf(groupId: number): Interval | undefined {
    return this.byGroup.get(groupId)?.state.range;
  }

  removalProof(groupId: number, memberId: MemberId, memberTerm: number): RemovalProof {
    const slot = this.byGroup.get(groupId);
    if (slot === undefined) return { verdict: 'unknown', term: 0 };
    return this.removalProofs.check(slot, memberId, memberTerm);
  }

  /** Called when a peer becomes unreachable. */
  peerDown(nodeId: number): void {
    this.wakeQueue.notify(this.byGroup.values(), nodeId, 'down');
  }

  /** Called when a peer has announced that it will send nothing for `forMs`. */
  peerBusy(nodeId: number, forMs: number): void {
    const untilMs = this.deps.env.monotonicMs() + forMs;
    for (const slot of this.byGroup.values()) {
      if (slot.hasMemberOn(nodeId)) slot.suspendPeerTimeouts(untilMs);
      slot.admission.lockQueue.grants.onNodeBusy(nodeId, untilMs);
    }
  }

  peerUp(nodeId: number): void {
    this.wakeQueue.notify(this.byGroup.values(), nodeId, 'up');
  }

  /** Queues work that creates or destroys replicas. Queued work runs serially. */
  enqueueWork(work: () => Promise<void>): Promise<void> {
    this.workQueue = this.workQueue.then(work).catch((reason) => this.deps.fatal(reason));
    return this.workQueue;
  }

  /** Deletes the corrupt and unidentified replicas that are no longer needed. Must run in the work queue. */
  async destroyClosedLeftovers(view: TopologyView): Promise<void> {
    for (const replica of [...this.corrupt.all])
      if (view.isObsolete(replica.descriptor) || view.isGroupGone(replica.descriptor.groupId))
        await this.corrupt.destroy(replica);
    const { orphans } = this.unidentified;
    if (orphans.length === 0 || this.closedMembers().length > 0) return;
    for (const replicaId of orphans.splice(0)) await this.deps.checkpointer.abandon(replicaId);
  }

  /**
   * Creates the member to which a leader has sent a message. If this node has an older member of the group,
   * that member must be removed first. The leader is recorded so that `node/replicas/replica-gc.ts` can
   * request a removal proof from it.
   */
  private createForLeader(groupId: number, message: Message): void {
    this.deps.onLeaderDiscovered(groupId, { nodeId: nodeIdOf(message.from), term: message.term });
    if (this.hasReplica(groupId) || this.beingCreated.has(groupId)) return;
    this.beingCreated.add(groupId);
    void this.enqueueWork(async () => {
      // Check again, because the topology may have changed or a replica may have been created in the
      // meantime.
      if (!this.hasReplica(groupId) && this.leaderMayCreate(groupId, message.to))
        await this.create(createDescriptor(this.view.locate(groupId)!, message.to, []));
      this.beingCreated.delete(groupId);
    });
  }

  mayCreate(groupId: number, memberId: MemberId): boolean {
    return !this.hasReplica(groupId) && !this.retired.has(groupId, memberId);
  }

  hasHosted(groupId: number): boolean {
    return this.hasReplica(groupId) || this.retired.hasAny(groupId);
  }

  /** Returns whether this node has a replica of the group, including a corrupt one. */
  hasReplica(groupId: number): boolean {
    return this.byGroup.has(groupId) || this.corrupt.get(groupId) !== undefined;
  }

  private leaderMayCreate(groupId: number, memberId: MemberId): boolean {
    return (
      isDesiredNewMember(this.view.locate(groupId), memberId, this.nodeId) &&
      !this.retired.has(groupId, memberId)
    );
  }

  async create(descriptor: ReplicaDescriptor): Promise<void> {
    const { groupId, memberId } = descriptor;
    invariant(
      this.mayCreate(groupId, memberId),
      'cannot create a member that existed before, or whose group already has a replica on this node',
      {
        groupId,
        memberId,
      },
    );
    const replicaId = ++this.lastReplicaId;
    await this.deps.binlog.append([{ kind: 'birth', replicaId, descriptor: encodeDescriptor(descriptor) }]);
    await this.open(replicaId, descriptor, undefined, undefined);
  }

  private async open(
    replicaId: number,
    descriptor: ReplicaDescriptor,
    stored: StoredState | undefined,
    recovered: RecoveredReplica | undefined,
  ): Promise<void> {
    const slot = await openReplica(this.deps, { replicaId, descriptor, stored, recovered }, this.services);
    this.deps.rollbackGuard?.onReplicaOpened(slot);
    this.byGroup.set(descriptor.groupId, slot);
    this.byReplica.set(replicaId, slot);
    this.deps.checkpointer.add(slot);
    this.deps.scheduler.add(slot);
  }

  /** Number of open replicas, which share the node's resource limits. */
  get slotCount(): number {
    return this.byGroup.size;
  }

  /**
   * Removes a replica and deletes its data. The tombstone is made durable before anything else is deleted.
   * Must run in the work queue.
   */
  async removeAndDestroy(slot: NodeSlot): Promise<void> {
    const { binlog, scheduler, checkpointer } = this.deps;
    this.retired.add(slot.descriptor);
    scheduler.remove(slot);
    slot.close();
    this.outcomes.onReplicaDestroyed(slot);
    const { replicaId, descriptor } = slot;
    await this.retiredLogs.retire(slot, this.view);
    await binlog.append([{ kind: 'tombstone', replicaId, tombstone: encodeDescriptor(descriptor) }]);
    this.byGroup.delete(descriptor.groupId);
    this.byReplica.delete(replicaId);
    checkpointer.remove(slot);
    await checkpointer.abandon(replicaId);
  }
}
