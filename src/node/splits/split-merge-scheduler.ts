/**
 * Starts the splits and merges that the topology asks for (cluster/topology.ts, Cut and Merge), in slots that this node leads: splits.ts, merges.ts.
 *
 * An aborted attempt leaves nothing in memory: this node or another leader tries again later.
 */
import type { Cut, Merge } from '../../cluster/topology.js';
import { every, type Timer } from '../../runtime/env.js';
import type { NodeSlot } from '../node-slot.js';
import type { TopologyView } from '../topology/topology-view.js';
import { WhileLeading } from './leadership-guard.js';
import { canMerge, isMerged, merge } from './merges.js';
import { nextNodeOf } from './split-merge-applier.js';
import { canSplit, isSplit, type SplitParts, split } from './splits.js';

export interface SlotChangesParts extends SplitParts {
  readonly replicas: { get(groupId: number): NodeSlot | undefined };
  topology(): Pick<TopologyView, 'changingGroupIds' | 'cutOf' | 'mergeOf'>;
  /** How recently a member must have answered to count as alive. */
  readonly aliveMs: number;
}

const CHECK_MS = 200;
/** After an aborted attempt, the next one waits this many times as long as that one took: it may have blocked clients. */
const REST_SHARE = 10;
const REST_MS_MAX = 3000;

export class SlotChanges {
  private readonly running = new Set<NodeSlot>();
  private readonly restUntilMs = new WeakMap<NodeSlot, number>();
  private timer: Timer | undefined;
  private isClosed = false;

  constructor(private readonly parts: SlotChangesParts) {}

  start(): void {
    this.timer = every(this.parts.env, CHECK_MS, () => {
      for (const groupId of this.parts.topology().changingGroupIds()) {
        const slot = this.parts.replicas.get(groupId);
        if (slot?.isLeader) this.advance(slot);
      }
    });
  }

  close(): void {
    this.isClosed = true;
    this.timer?.cancel();
  }

  private advance(slot: NodeSlot): void {
    const topology = this.parts.topology();
    const { groupId } = slot.descriptor;
    const cut = topology.cutOf(groupId);
    const joint = topology.mergeOf(groupId);
    if (cut !== undefined) this.advanceSplit(slot, cut);
    if (joint !== undefined) this.advanceMerge(slot, joint);
  }

  private advanceSplit(slot: NodeSlot, cut: Cut): void {
    if (!canSplit(slot, cut)) return;
    const isDone = (): boolean => isSplit(slot, cut);
    this.run('split', [slot], isDone, (leading) => split(this.parts, slot, cut, leading));
  }

  private advanceMerge(slot: NodeSlot, joint: Merge): void {
    const { replicas } = this.parts;
    const [target, source] = [replicas.get(joint.groupId), replicas.get(joint.guestId)];
    if (source === undefined) return this.handOnLeadership(slot, joint);
    if (target === undefined || isMerged(target, source)) return;
    if (target.isLeader && source.isLeader) {
      const clock = { monotonicMs: () => this.parts.env.monotonicMs(), aliveMs: this.parts.aliveMs };
      if (slot === target && canMerge(target, source, clock))
        this.run(
          'merge',
          [target, source],
          () => isMerged(target, source),
          (leading) => merge(target, source, leading, clock),
        );
    } else if (slot === source && target.leaderNodeId !== 0 && this.mayBegin(source)) {
      this.rest(source, REST_MS_MAX);
      source.transferTo(target.leaderNodeId);
    }
  }

  /** The slot expects a source that has no replica here any more. Hands the leadership on: another node may lead both, and cancel the merge. */
  private handOnLeadership(slot: NodeSlot, { guestId }: Merge): void {
    if (slot.state.own.expectedSource !== guestId || !this.mayBegin(slot)) return;
    this.rest(slot, REST_MS_MAX);
    const next = nextNodeOf(slot);
    if (next !== undefined) slot.transferTo(next);
  }

  private run(
    kind: 'split' | 'merge',
    slots: readonly NodeSlot[],
    isDone: () => boolean,
    work: (leading: WhileLeading) => Promise<void>,
  ): void {
    if (!slots.every((slot) => this.mayBegin(slot))) return;
    const { env } = this.parts;
    const leading = new WhileLeading(env, slots, () => this.isClosed);
    const sinceMs = env.monotonicMs();
    for (const slot of slots) this.running.add(slot);
    void work(leading).finally(() => {
      const groupIds = slots.map(({ descriptor }) => descriptor.groupId);
      const tookMs = Math.round(env.monotonicMs() - sinceMs);
      const fields = { kind, groupIds, tookMs };
      for (const slot of slots) this.running.delete(slot);
      if (isDone()) return env.log.info('slots changed', fields);
      env.log.info('slots not changed, tried again soon', fields);
      for (const slot of slots) this.rest(slot, REST_SHARE * tookMs);
    });
  }

  private mayBegin(slot: NodeSlot): boolean {
    const restUntilMs = this.restUntilMs.get(slot) ?? 0;
    return !this.running.has(slot) && restUntilMs <= this.parts.env.monotonicMs();
  }

  private rest(slot: NodeSlot, forMs: number): void {
    this.restUntilMs.set(slot, this.parts.env.monotonicMs() + Math.min(forMs, REST_MS_MAX));
  }
}
