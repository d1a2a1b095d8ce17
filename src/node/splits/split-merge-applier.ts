/**
 * The effects of splits and merges on this node's replicas. A split creates the new slot's replica beside the old one. A merge moves the source's
 * keys to the target; the emptied replica is removed when the topology drops its slot.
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

/** The part of the node's replicas that is needed here. */
export interface ReplicaStore {
  readonly all: Iterable<NodeSlot>;
  get(groupId: number): NodeSlot | undefined;
  /** Whether the member may be created: it was never here, and no other member of its group is here now. */
  mayCreate(groupId: number, memberId: MemberId): boolean;
  create(descriptor: ReplicaDescriptor): Promise<void>;
  quarantine(slot: NodeSlot, reason: string): void;
  /** Runs `work` in the queue of all work that creates or destroys replicas. */
  enqueueWork(work: () => Promise<void>): Promise<void>;
}

/** Pause between two attempts at a split, a merge, or the new slot's first election. */
const RETRY_INTERVAL_MS = 20;
const CAMPAIGN_ATTEMPTS_MAX = 50;
/**
 * How long a merge waits for the source's local replica to apply `leave`. After that the replica is taken to have missed the end of its log for
 * good, and the target's replica is shut as damaged.
 */
const SOURCE_WAIT_MS_MAX = 10_000;

export class SplitMergeApplier {
  /** Slots that asked for a split or merge during startup. They wait, because the replica that they need may not be open yet. */
  private deferred: NodeSlot[] | undefined = [];
  private isClosed = false;

  constructor(
    private readonly deps: ReassignRowsDeps & { readonly env: Env },
    private readonly replicas: ReplicaStore,
  ) {}

  /** To be called when all stored replicas are open again. */
  start(): void {
    const deferred = this.deferred ?? [];
    this.deferred = undefined;
    for (const slot of deferred) this.apply(slot);
  }

  /** Starts no more work. Work under way ends, or the next start resumes it. */
  close(): void {
    this.isClosed = true;
    for (const { installer } of this.replicas.all) installer.close();
  }

  /** Carries out the split or merge that the slot has applied. The slot waits until that is done. */
  readonly apply = (slot: NodeSlot): void => {
    if (this.deferred !== undefined) return void this.deferred.push(slot);
    const { mergeSource } = slot.state.ownership;
    if (mergeSource === undefined) void this.replicas.enqueueWork(() => this.applySplitWithRetry(slot));
    else void this.applyMergeWithRetry(slot, mergeSource);
  };

  private async applySplitWithRetry(slot: NodeSlot): Promise<void> {
    const { newSlot } = slot.state.ownership;
    const newReplica = newSlot && (await this.getOrCreateRightReplica(slot, newSlot));
    while (this.isOpen(slot) && !(await applySplit(this.deps, slot, newReplica)))
      await pause(this.deps.env, RETRY_INTERVAL_MS);
    if (slot.isLeader && newReplica !== undefined) this.campaignForNewSlot(newReplica);
  }

  /** The new slot's local replica, created if necessary and allowed; undefined if the new group has none on this node. */
  private async getOrCreateRightReplica(
    { descriptor }: NodeSlot,
    newSlot: NewSlot,
  ): Promise<NodeSlot | undefined> {
    const { groupId, members } = newSlot;
    // Take the node id from the descriptor: when a start resumes a split, the node's own may not be known yet.
    const nodeId = nodeIdOf(descriptor.memberId);
    const memberId = members.find((member) => nodeIdOf(member) === nodeId);
    if (memberId === undefined) return undefined;
    if (this.replicas.mayCreate(groupId, memberId))
      await this.replicas.create({ ...descriptor, groupId, memberId, voters: [] });
    return this.replicas.get(groupId);
  }

  /**
   * Called when a candidate of the new group asks for a vote. If the old slot's replica here skipped the split by a snapshot, the node has no member
   * of the new group, so an empty one is created. That member never campaigns, and may vote because it has never promised anything.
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
   * Makes this node, which led the old slot, the new slot's first leader. No other node may lead it yet: until the old replica here has given up the
   * keys, it may still answer reads of them under its lease. In a table by range the leadership then moves on, or ascending keys would always stay on
   * one node.
   */
  private campaignForNewSlot(newReplica: NodeSlot, attempts = CAMPAIGN_ATTEMPTS_MAX): void {
    const { env } = this.deps;
    if (attempts === 0 || (newReplica.leaderNodeId !== 0 && !newReplica.isLeader)) return;
    if (newReplica.isLeader) {
      const nextNodeId = newReplica.state.order.isByRange ? nextVoterNode(newReplica) : undefined;
      if (nextNodeId === undefined) return;
      newReplica.transferLeadershipTo(nextNodeId);
    } else newReplica.raft.campaign(env.monotonicMs());
    newReplica.wake();
    env.after(RETRY_INTERVAL_MS, () => this.campaignForNewSlot(newReplica, attempts - 1));
  }

  private async applyMergeWithRetry(slot: NodeSlot, groupId: number): Promise<void> {
    const { env } = this.deps;
    const deadlineMs = env.monotonicMs() + SOURCE_WAIT_MS_MAX;
    for (; this.isOpen(slot); await pause(env, RETRY_INTERVAL_MS)) {
      const source = this.replicas.get(groupId);
      if (source?.state.ownership.isMergingAway && (await applyMerge(this.deps, slot, source))) return;
      if (env.monotonicMs() < deadlineMs) continue;
      return this.replicas.quarantine(
        slot,
        `cannot merge Raft group ${groupId} into this replica, because this node does not have all of that group's data`,
      );
    }
  }

  /** Whether a merged-away replica can be removed: the topology has dropped its slot, and no local replica still needs its rows. */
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

/** The next node after this one, in a ring by node id, that has a voter of the slot. */
export function nextVoterNode({ descriptor, status }: NodeSlot): number | undefined {
  const ownNodeId = nodeIdOf(descriptor.memberId);
  const nodeIds = status.configuration.voters.map(nodeIdOf).filter((nodeId) => nodeId !== ownNodeId);
  return nodeIds.sort((a, b) => ringDistance(ownNodeId, a) - ringDistance(ownNodeId, b))[0];
}

/** Starts the log of a replica created by a split, if a crash came before the binlog recorded its state. */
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
