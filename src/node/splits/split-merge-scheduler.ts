/**
 * Starts the splits and merges that the placement manager requests in the topology (`cluster/topology.ts`),
 * in the slots (shards) that this node leads. A `Cut` is a planned split. A `Merge` is a planned merge of the
 * source group `guestId` into the target group `groupId`. The protocols are in `node/splits/splits.ts` and
 * `node/splits/merges.ts`.
 *
 * An aborted attempt leaves no state in memory. This node or a later leader retries it.
 */
import { desiredNodeIds } from '../../cluster/group-members.js';
import type { Cut, Merge } from '../../cluster/topology.js';
import { type Env, every, type Timer } from '../../runtime/env.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import type { NodeSlot } from '../node-slot.js';
import type { TopologyView } from '../topology/topology-view.js';
import { LeadershipGuard } from './leadership-guard.js';
import { canMerge, isMerged, runMerge } from './merges.js';
import { nextVoterNodes } from './split-merge-applier.js';
import { canSplit, type HostedGroups, isSplit, runSplit } from './splits.js';

export interface SplitMergeSchedulerDeps {
  readonly env: Env;
  readonly replicas: HostedGroups & {
    get(groupId: number): NodeSlot | undefined;
    /** Unlike `get`, includes a quarantined replica. */
    hasReplica(groupId: number): boolean;
  };
  topology(): Pick<TopologyView, 'changingGroupIds' | 'locate' | 'plannedSplit' | 'plannedMerge'>;
  /** A member counts as live if it has replied within this time. */
  readonly aliveMs: number;
  readonly haveFollowersApplied: (slot: NodeSlot) => boolean;
}

const CHECK_INTERVAL_MS = 200;
/**
 * An aborted attempt may have blocked clients, so the next attempt waits this many times as long as the
 * aborted one took.
 */
const BACKOFF_FACTOR = 10;
const BACKOFF_MS_MAX = 3000;
/** Once the source of a merge has logged `leave`, its clients are blocked until the merge completes. */
const BLOCKED_BACKOFF_MS_MAX = 300;

export class SplitMergeScheduler {
  private readonly running = new Set<NodeSlot>();
  private readonly backoffUntilMs = new WeakMap<NodeSlot, number>();
  private timer: Timer | undefined;
  private isClosed = false;

  constructor(private readonly deps: SplitMergeSchedulerDeps) {}

  start(): void {
    this.timer = every(this.deps.env, CHECK_INTERVAL_MS, () => {
      for (const groupId of this.deps.topology().changingGroupIds()) {
        const slot = this.deps.replicas.get(groupId);
        if (slot?.isLeader) this.advance(slot);
      }
    });
  }

  close(): void {
    this.isClosed = true;
    this.timer?.cancel();
  }

  private advance(slot: NodeSlot): void {
    const topology = this.deps.topology();
    const { groupId } = slot.descriptor;
    const plannedSplit = topology.plannedSplit(groupId);
    const plannedMerge = topology.plannedMerge(groupId);
    if (plannedSplit !== undefined) this.advanceSplit(slot, plannedSplit);
    if (plannedMerge !== undefined) this.advanceMerge(slot, plannedMerge);
  }

  private advanceSplit(slot: NodeSlot, plannedSplit: Cut): void {
    const { env, replicas } = this.deps;
    if (!canSplit(slot, plannedSplit, replicas)) return;
    const isDone = (): boolean => isSplit(slot, plannedSplit);
    this.run('split', [slot], isDone, (leading) => runSplit(env, slot, plannedSplit, leading, replicas));
  }

  private advanceMerge(slot: NodeSlot, plannedMerge: Merge): void {
    const { replicas } = this.deps;
    const [target, source] = [replicas.get(plannedMerge.groupId), replicas.get(plannedMerge.guestId)];
    if (slot === target && this.hasSourceMovedAway(target, plannedMerge))
      return this.cancelExpectation(target);
    if (source === undefined || target === undefined) return this.transferToNextVoter(slot, plannedMerge);
    if (isMerged(target, source)) return;
    if (target.isLeader && source.isLeader) {
      const clock = { monotonicMs: () => this.deps.env.monotonicMs(), aliveMs: this.deps.aliveMs };
      if (slot === target && canMerge(target, source, clock))
        this.run(
          'merge',
          [target, source],
          () => isMerged(target, source),
          (leading) => runMerge(target, source, leading, clock, this.deps.haveFollowersApplied),
        );
    } else if (slot === source && target.leaderNodeId !== 0 && this.canStart(source)) {
      this.backOff([source], BACKOFF_MS_MAX);
      source.transferLeadershipTo(target.leaderNodeId);
    }
  }

  /**
   * Returns whether the expected source is leaving all of the target's nodes, so that no node could lead both slots. It
   * cannot have logged `leave`, because it has removed its member on this node.
   */
  private hasSourceMovedAway({ state, status }: NodeSlot, { guestId: sourceId }: Merge): boolean {
    if (state.ownership.expectedSource !== sourceId || this.deps.replicas.hasReplica(sourceId)) return false;
    const sourceNodeIds = desiredNodeIds(this.deps.topology().locate(sourceId)!.group);
    return !status.configuration.voters.some((voter) => sourceNodeIds.includes(nodeIdOf(voter)));
  }

  /** Lets the target's members change again, so that it can follow its source. */
  private cancelExpectation(target: NodeSlot): void {
    if (!this.canStart(target) || !target.splitMerge.isStable) return;
    this.backOff([target], BACKOFF_MS_MAX);
    target.splitMerge.propose({ kind: 'expectMerge', groupId: undefined });
  }

  /**
   * Transfers the leadership of a slot if the merge may be waiting for the other slot's replica on this node,
   * which is missing. Another node may lead both slots, and can then complete or cancel the merge.
   */
  private transferToNextVoter(slot: NodeSlot, plannedMerge: Merge): void {
    if (!this.needsOtherReplica(slot, plannedMerge) || !this.canStart(slot)) return;
    this.backOff([slot], BACKOFF_MS_MAX);
    for (const nodeId of nextVoterNodes(slot)) if (slot.transferLeadershipTo(nodeId)) return;
  }

  private needsOtherReplica({ descriptor, state }: NodeSlot, { groupId, guestId: sourceId }: Merge): boolean {
    if (descriptor.groupId === groupId) return state.ownership.expectedSource === sourceId;
    // A target that expects its source keeps its members, so its replica on this node would never be rebuilt.
    const targetNodeIds = desiredNodeIds(this.deps.topology().locate(groupId)!.group);
    return state.ownership.isMergingAway || targetNodeIds.includes(nodeIdOf(descriptor.memberId));
  }

  private run(
    kind: 'split' | 'merge',
    slots: readonly NodeSlot[],
    isDone: () => boolean,
    work: (leading: LeadershipGuard) => Promise<void>,
  ): void {
    if (!slots.every((slot) => this.canStart(slot))) return;
    const { env } = this.deps;
    const leading = new LeadershipGuard(env, slots, () => this.isClosed);
    const startMs = env.monotonicMs();
    for (const slot of slots) this.running.add(slot);
    void work(leading).finally(() => {
      const groupIds = slots.map(({ descriptor }) => descriptor.groupId);
      const tookMs = Math.round(env.monotonicMs() - startMs);
      const fields = { kind, groupIds, tookMs };
      for (const slot of slots) this.running.delete(slot);
      if (isDone()) return env.log.info('slot split or merge completed', fields);
      env.log.info('slot split or merge was aborted and will be retried', fields);
      this.backOff(slots, BACKOFF_FACTOR * tookMs);
    });
  }

  private canStart(slot: NodeSlot): boolean {
    const backoffUntilMs = this.backoffUntilMs.get(slot) ?? 0;
    return !this.running.has(slot) && backoffUntilMs <= this.deps.env.monotonicMs();
  }

  private backOff(slots: readonly NodeSlot[], forMs: number): void {
    const isBlocked = slots.some(({ state }) => state.ownership.isMergingAway);
    const untilMs =
      this.deps.env.monotonicMs() + Math.min(forMs, isBlocked ? BLOCKED_BACKOFF_MS_MAX : BACKOFF_MS_MAX);
    for (const slot of slots) this.backoffUntilMs.set(slot, untilMs);
  }
}
