/**
 * The effects of splits and merges on this node's replicas. A split creates the new slot's replica beside the old one. A merge moves the source's
 * keys to the target; the emptied replica is removed when the topology drops its slot.
 */
import type { Cut } from '../../cluster/topology.js';
import type { MemberId } from '../../raft/message.js';
import { type Env, pause } from '../../runtime/env.js';
import { encodeMark } from '../../slot/checkpoint/state-switch.js';
import type { StoredState } from '../../slot/checkpoint/stored-states.js';
import type { NewSlot } from '../../slot/model/range-records.js';
import { nodeOf, type ReplicaDescriptor, ringDistance } from '../../slot/model/replica-descriptor.js';
import type { Binlog, RecoveredReplica } from '../../storage/binlog/binlog.js';
import type { NodeSlot } from '../node-slot.js';
import type { TopologyView } from '../topology/topology-view.js';
import { type HandoverParts, handOver, takeIn } from './reassign-rows.js';
import { isSplit } from './splits.js';

/** The part of the node's replicas that is needed here. */
export interface ReshapedReplicas {
  readonly all: Iterable<NodeSlot>;
  get(groupId: number): NodeSlot | undefined;
  /** Whether the member may be created: it was never here, and no other member of its group is here now. */
  mayCreate(groupId: number, memberId: MemberId): boolean;
  create(descriptor: ReplicaDescriptor): Promise<void>;
  shut(slot: NodeSlot, why: string): void;
  /** Runs `work` in the queue of all work that creates or destroys replicas. */
  next(work: () => Promise<void>): Promise<void>;
}

/** Pause between two attempts at a split, a merge, or the new slot's first election. */
const AGAIN_MS = 20;
const LEAD_ATTEMPTS = 50;
/**
 * How long a merge waits for the source's local replica to apply `leave`. After that the replica is taken to have missed the end of its log for
 * good, and the target's replica is shut as damaged.
 */
const SOURCE_WAIT_MS_MAX = 10_000;

export class Reshapes {
  /** Slots that asked for a split or merge during startup. They wait, because the replica that they need may not be open yet. */
  private early: NodeSlot[] | undefined = [];
  private isClosed = false;

  constructor(
    private readonly parts: HandoverParts & { readonly env: Env },
    private readonly replicas: ReshapedReplicas,
  ) {}

  /** To be called when all stored replicas are open again. */
  start(): void {
    const early = this.early ?? [];
    this.early = undefined;
    for (const slot of early) this.reshape(slot);
  }

  /** Starts no more work. Work under way ends, or the next start resumes it. */
  close(): void {
    this.isClosed = true;
    for (const { installs } of this.replicas.all) installs.close();
  }

  /** Carries out the split or merge that the slot has applied. The slot waits until that is done. */
  readonly reshape = (slot: NodeSlot): void => {
    if (this.early !== undefined) return void this.early.push(slot);
    const { mergeSource } = slot.state.own;
    if (mergeSource === undefined) void this.replicas.next(() => this.part(slot));
    else void this.takeIn(slot, mergeSource);
  };

  private async part(slot: NodeSlot): Promise<void> {
    const { newSlot } = slot.state.own;
    const newReplica = newSlot && (await this.newReplicaOf(slot, newSlot));
    while (this.isHere(slot) && !(await handOver(this.parts, slot, newReplica)))
      await pause(this.parts.env, AGAIN_MS);
    if (slot.isLeader && newReplica !== undefined) this.leadSoon(newReplica);
  }

  /** The new slot's local replica, created if necessary and allowed; undefined if the new group has none on this node. */
  private async newReplicaOf({ descriptor }: NodeSlot, newSlot: NewSlot): Promise<NodeSlot | undefined> {
    const { groupId, members } = newSlot;
    // Take the node id from the descriptor: when a start resumes a split, the node's own may not be known yet.
    const nodeId = nodeOf(descriptor.memberId);
    const memberId = members.find((member) => nodeOf(member) === nodeId);
    if (memberId === undefined) return undefined;
    if (this.replicas.mayCreate(groupId, memberId))
      await this.replicas.create({ ...descriptor, groupId, memberId, voters: [] });
    return this.replicas.get(groupId);
  }

  /**
   * Called when a candidate of the new group asks for a vote. If the old slot's replica here skipped the split by a snapshot, the node has no member
   * of the new group, so an empty one is created. That member never campaigns, and may vote because it has never promised anything.
   */
  voteRequested(cut: Cut, memberId: MemberId): void {
    const { groupId, sisterId } = cut;
    const isLacking = (slot: NodeSlot): boolean =>
      isSplit(slot, cut) && !slot.state.own.isChanging && this.replicas.mayCreate(sisterId, memberId);
    const slot = this.replicas.get(groupId);
    if (slot === undefined || !isLacking(slot)) return;
    void this.replicas.next(async () => {
      if (this.isHere(slot) && isLacking(slot))
        await this.replicas.create({ ...slot.descriptor, groupId: sisterId, memberId, voters: [] });
    });
  }

  /**
   * Makes this node, which led the old slot, the new slot's first leader. No other node may lead it yet: until the old replica here has given up the
   * keys, it may still answer reads of them under its lease. In a table by range the leadership then moves on, or ascending keys would always stay on
   * one node.
   */
  private leadSoon(newReplica: NodeSlot, attempts = LEAD_ATTEMPTS): void {
    const { env } = this.parts;
    if (attempts === 0 || (newReplica.leaderNodeId !== 0 && !newReplica.isLeader)) return;
    if (newReplica.isLeader) {
      const next = newReplica.state.order.isByRange ? nextNodeOf(newReplica) : undefined;
      if (next === undefined) return;
      newReplica.transferTo(next);
    } else newReplica.raft.campaign(env.monotonicMs());
    newReplica.wake();
    env.after(AGAIN_MS, () => this.leadSoon(newReplica, attempts - 1));
  }

  private async takeIn(slot: NodeSlot, groupId: number): Promise<void> {
    const { env } = this.parts;
    const untilMs = env.monotonicMs() + SOURCE_WAIT_MS_MAX;
    for (; this.isHere(slot); await pause(env, AGAIN_MS)) {
      const source = this.replicas.get(groupId);
      if (source?.state.own.isLeaving && (await takeIn(this.parts, slot, source))) return;
      if (env.monotonicMs() < untilMs) continue;
      return this.replicas.shut(slot, `it takes in group ${groupId}, of which this node does not have all`);
    }
  }

  /** Whether a merged-away replica can be removed: the topology has dropped its slot, and no local replica still needs its rows. */
  isLeftover({ descriptor, state }: NodeSlot, view: TopologyView): boolean {
    const { groupId } = descriptor;
    if (!view.isGone(groupId)) return false;
    const { mergeTarget } = state.own;
    if (mergeTarget?.hasAll) return true;
    return ![...this.replicas.all].some(({ state: { own } }) => own.mergeSource === groupId);
  }

  private isHere(slot: NodeSlot): boolean {
    return !this.isClosed && this.replicas.get(slot.descriptor.groupId) === slot;
  }
}

/** The next node after this one, in a ring by node id, that has a voter of the slot. */
export function nextNodeOf({ descriptor, status }: NodeSlot): number | undefined {
  const own = nodeOf(descriptor.memberId);
  const nodeIds = status.configuration.voters.map(nodeOf).filter((nodeId) => nodeId !== own);
  return nodeIds.sort((a, b) => ringDistance(own, a) - ringDistance(own, b))[0];
}

/** Starts the log of a replica created by a split, if a crash came before the binlog recorded its state. */
export async function begunLog(
  binlog: Pick<Binlog, 'append'>,
  recovered: RecoveredReplica,
  { stateId, meta }: StoredState,
): Promise<RecoveredReplica> {
  const { appliedIndex: index, appliedTerm: term } = meta;
  const snapshot = { index, term, mark: encodeMark(stateId) };
  await binlog.append([{ kind: 'snapshot', replicaId: recovered.replicaId, ...snapshot }]);
  return { ...recovered, snapshot, compactedIndex: index, compactedTerm: term, lastIndex: index };
}
