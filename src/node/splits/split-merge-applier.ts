/**
 * Applies committed splits and merges of slots (shards, each replicated by one Raft group) to this node's
 * replicas. Both involve two replicas, so a slot cannot apply them on its own: it stops at the log entry, and
 * this file finds or creates the other replica and has the stored data reassigned.
 *
 * A split creates a replica of the new (right-hand) slot on the same node as the old one. A merge moves the
 * keys of the source slot to the target slot, and the emptied source replica is removed when the topology
 * drops its slot.
 */
import type { Cut } from '../../cluster/topology.js';
import type { MemberId } from '../../raft/message.js';
import { type Env, pause } from '../../runtime/env.js';
import { encodeSnapshotRecord } from '../../slot/checkpoint/state-switch.js';
import type { StoredState } from '../../slot/checkpoint/stored-states.js';
import type { NewSlot } from '../../slot/model/range-records.js';
import { nodeIdOf, type ReplicaDescriptor, ringDistance } from '../../slot/model/replica-descriptor.js';
import type { Binlog, RecoveredReplica } from '../../storage/binlog/binlog.js';
import type { NodeSlot } from '../node-slot.js';
import type { TopologyView } from '../topology/topology-view.js';
import { applyMerge, applySplit, type ReassignRowsDeps } from './reassign-rows.js';
import { isSplit } from './splits.js';

/** The part of `Replicas` (`node/replicas/replicas.ts`) that splits and merges use. */
export interface ReplicaStore {
  readonly all: Iterable<NodeSlot>;
  readonly degraded: { onRowsMoved(): void };
  get(groupId: number): NodeSlot | undefined;
  /**
   * Returns whether the member may be created: it has never existed on this node, and the node has no other
   * member of its group.
   */
  mayCreate(groupId: number, memberId: MemberId): boolean;
  create(descriptor: ReplicaDescriptor): Promise<void>;
  quarantine(slot: NodeSlot, reason: string): void;
  /** Runs `work` in the serial queue for all work that creates or destroys replicas. */
  enqueueWork(work: () => Promise<void>): Promise<void>;
}

/** Interval between attempts to apply a split or merge, or to win the new slot's first election. */
const RETRY_INTERVAL_MS = 20;
const CAMPAIGN_ATTEMPTS_MAX = 50;
/**
 * How long a merge waits for the local source replica to apply `leave`, the log entry with which the source
 * gives up its keys, once the node has no splits left to apply. After that, the source is assumed to have
 * permanently missed the end of its log, and the target replica is quarantined as corrupt.
 */
const SOURCE_WAIT_MS_MAX = 10_000;

export class SplitMergeApplier {
  /**
   * The slots that reached a split or merge during startup. They are deferred because the other replica that
   * they need may not be open yet.
   */
  private deferred: NodeSlot[] | undefined = [];
  private isClosed = false;
  /** Number of splits that are queued or in progress. */
  pendingSplits = 0;
  /** The slots whose split is queued and has not started. */
  private readonly queued = new Set<NodeSlot>();

  constructor(
    private readonly deps: ReassignRowsDeps & { readonly env: Env },
    private readonly replicas: ReplicaStore,
  ) {}

  /** Applies the deferred splits and merges. Must be called after all stored replicas have been reopened. */
  start(): void {
    const deferred = this.deferred ?? [];
    this.deferred = undefined;
    for (const slot of deferred) this.apply(slot);
  }

  /** Stops starting new work. Work in progress either finishes or is resumed at the next startup. */
  close(): void {
    this.isClosed = true;
    for (const { installer } of this.replicas.all) installer.close();
  }

  /**
   * Applies the split or merge whose log entry the slot has reached. The slot is blocked until this
   * completes.
   */
  readonly apply = (slot: NodeSlot): void => {
    if (this.deferred !== undefined) return void this.deferred.push(slot);
    const { mergeSource } = slot.state.ownership;
    if (mergeSource !== undefined) return void this.applyMergeWithRetry(slot, mergeSource);
    this.pendingSplits++;
    this.queued.add(slot);
    void this.replicas.enqueueWork(() => this.applyLeadersFirst(slot)).then(() => this.pendingSplits--);
  };

  /**
   * Applies the slot's split, after those of the slots that this node leads. Clients wait only for leaders,
   * and a node that was down may have a long queue.
   */
  private async applyLeadersFirst(slot: NodeSlot): Promise<void> {
    while (this.queued.has(slot)) {
      const next = [...this.queued].find(({ isLeader }) => isLeader) ?? slot;
      this.queued.delete(next);
      await this.applySplitWithRetry(next);
    }
  }

  private async applySplitWithRetry(slot: NodeSlot): Promise<void> {
    if (!this.isOpen(slot)) return;
    const { newSlot } = slot.state.ownership;
    const newReplica = newSlot && (await this.getOrCreateRightReplica(slot, newSlot));
    while (this.isOpen(slot) && !(await applySplit(this.deps, slot, newReplica)))
      await pause(this.deps.env, RETRY_INTERVAL_MS);
    this.replicas.degraded.onRowsMoved();
    if (slot.isLeader && newReplica !== undefined) this.campaignForNewSlot(newReplica);
  }

  /**
   * Returns the local replica of the new slot, and creates it if that is necessary and allowed. Returns
   * undefined if the new group has no member on this node.
   */
  private async getOrCreateRightReplica(
    { descriptor }: NodeSlot,
    newSlot: NewSlot,
  ): Promise<NodeSlot | undefined> {
    const { groupId, members } = newSlot;
    // Take the node id from the descriptor, because the node's own id may not be known yet when a split
    // resumes at startup.
    const nodeId = nodeIdOf(descriptor.memberId);
    const memberId = members.find((member) => nodeIdOf(member) === nodeId);
    if (memberId === undefined) return undefined;
    if (this.replicas.mayCreate(groupId, memberId))
      await this.replicas.create({ ...descriptor, groupId, memberId, voters: [] });
    return this.replicas.get(groupId);
  }

  /**
   * Handles a vote request from a candidate in the new group. `split` is the planned split, and its
   * `sisterId` is the id of that group. If the old slot's local replica skipped the split by installing a
   * snapshot, this node has no member of the new group, so an empty one is created. That member never
   * campaigns, and it may vote because it has never voted or acknowledged anything.
   */
  onVoteRequest(split: Cut, memberId: MemberId): void {
    const { groupId, sisterId: rightId } = split;
    const needsRightReplica = (slot: NodeSlot): boolean =>
      isSplit(slot, split) &&
      !slot.state.ownership.needsHandover &&
      this.replicas.mayCreate(rightId, memberId);
    const slot = this.replicas.get(groupId);
    if (slot === undefined || !needsRightReplica(slot)) return;
    void this.replicas.enqueueWork(async () => {
      if (this.isOpen(slot) && needsRightReplica(slot))
        await this.replicas.create({ ...slot.descriptor, groupId: rightId, memberId, voters: [] });
    });
  }

  /**
   * Makes this node, which led the old slot, the first leader of the new slot. No other node may lead the new
   * slot yet, because the old replica on this node may serve reads of the moved keys under its lease until it
   * has given them up. In a range-partitioned table (one whose keys are ordered by name), the leadership is
   * then transferred, because ascending keys would otherwise always be written on the same node.
   */
  private campaignForNewSlot(newReplica: NodeSlot, attempts = CAMPAIGN_ATTEMPTS_MAX): void {
    const { env } = this.deps;
    if (attempts === 0 || (newReplica.leaderNodeId !== 0 && !newReplica.isLeader)) return;
    if (newReplica.isLeader) {
      const nextNodeId = newReplica.state.order.isByRange ? nextVoterNodes(newReplica)[0] : undefined;
      if (nextNodeId === undefined) return;
      newReplica.transferLeadershipTo(nextNodeId);
    } else newReplica.raft.campaign(env.monotonicMs());
    newReplica.wake();
    env.after(RETRY_INTERVAL_MS, () => this.campaignForNewSlot(newReplica, attempts - 1));
  }

  private async applyMergeWithRetry(slot: NodeSlot, groupId: number): Promise<void> {
    const { env } = this.deps;
    let deadlineMs = env.monotonicMs() + SOURCE_WAIT_MS_MAX;
    for (; this.isOpen(slot); await pause(env, RETRY_INTERVAL_MS)) {
      // A snapshot may have skipped the merge.
      if (slot.state.ownership.mergeSource !== groupId) return;
      const source = this.replicas.get(groupId);
      if (source?.state.ownership.isMergingAway && (await applyMerge(this.deps, slot, source)))
        return this.replicas.degraded.onRowsMoved();
      // The source may be intact, but waiting for its turn to apply an earlier split.
      if (this.pendingSplits > 0) deadlineMs = env.monotonicMs() + SOURCE_WAIT_MS_MAX;
      if (env.monotonicMs() < deadlineMs) continue;
      return this.replicas.quarantine(
        slot,
        `cannot merge Raft group ${groupId} into this replica, because this node does not have all of that group's data`,
      );
    }
  }

  /**
   * Returns whether the source replica of a merge can be removed: the topology has dropped its slot, and no
   * local replica still needs its rows.
   */
  isLeftover({ descriptor, state }: NodeSlot, view: TopologyView): boolean {
    const { groupId } = descriptor;
    if (!view.isGroupGone(groupId)) return false;
    const { mergeTarget } = state.ownership;
    if (mergeTarget?.isComplete) return true;
    return ![...this.replicas.all].some(({ state: { ownership } }) => ownership.mergeSource === groupId);
  }

  private isOpen(slot: NodeSlot): boolean {
    return !this.isClosed && this.replicas.get(slot.descriptor.groupId) === slot;
  }
}

/** Returns the other nodes that have a voter of the slot, in a ring that starts here and is ordered by node id. */
export function nextVoterNodes({ descriptor, status }: NodeSlot): readonly number[] {
  const ownNodeId = nodeIdOf(descriptor.memberId);
  const nodeIds = status.configuration.voters.map(nodeIdOf).filter((nodeId) => nodeId !== ownNodeId);
  return nodeIds.sort((a, b) => ringDistance(ownNodeId, a) - ringDistance(ownNodeId, b));
}

/**
 * Initializes the log of a replica that a split created, if the node crashed before the binlog recorded the
 * replica's state.
 */
export async function initializeSplitLog(
  binlog: Pick<Binlog, 'append'>,
  recovered: RecoveredReplica,
  { stateId, meta }: StoredState,
): Promise<RecoveredReplica> {
  const { appliedIndex: index, appliedTerm: term } = meta;
  const snapshot = { index, term, metadata: encodeSnapshotRecord(stateId) };
  await binlog.append([{ kind: 'snapshot', replicaId: recovered.replicaId, ...snapshot }]);
  return { ...recovered, snapshot, compactedIndex: index, compactedTerm: term, lastIndex: index };
}
