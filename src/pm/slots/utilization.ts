/**
 * Which slots keep their leaders busy, and which nodes have spare capacity, by what nodes report of their event loops (cluster/activity.ts). Pure.
 *
 * A node reports how long its loop worked and how many commands each of its slots ran; a slot's share of the time is its share of the commands.
 * A slot is split only if it had a large share for half a minute, and merged only if it had a small one for minutes (pm/nodes/slot-loads.ts).
 * This file decides no split: auto-split.ts decides whether a busy slot is split, and load-split-key.ts where.
 */
import type { Activity, PossibleCut } from '../../cluster/activity.js';
import { SlotLoads, SustainedLoads } from '../nodes/slot-loads.js';

const WINDOW_MS = 10_000;
const WINDOW_COUNT = 3;
/** A node has room for half of a busy slot if its loop works for less than this share of the time ... */
const HEADROOM_UTILIZATION_MAX = 0.6;
/** ... and its machine has this much of a core idle. */
const HEADROOM_IDLE_CORES_MIN = 0.5;
/** Split points that were reported longer ago are forgotten. */
const SPLIT_CANDIDATES_TTL_MS = 60_000;

type ReportedActivity = Pick<Activity, 'spanMs' | 'slots' | 'process'>;

interface SplitCandidates {
  readonly atMs: number;
  readonly splitCandidates: readonly PossibleCut[];
}

export class UtilizationTracker {
  /** Work of each slot, in milliseconds a second. */
  private readonly sustainedWork = new SustainedLoads(WINDOW_MS, WINDOW_COUNT);
  private readonly averageWork = new SlotLoads();
  /** These three are keyed by node id, in the field `groupId`: milliseconds a second that its loop works, its loop rests, and its cores idle. */
  private readonly loopBusy = new SustainedLoads(WINDOW_MS, WINDOW_COUNT);
  private readonly loopIdle = new SustainedLoads(WINDOW_MS, WINDOW_COUNT);
  private readonly idleCores = new SustainedLoads(WINDOW_MS, WINDOW_COUNT);
  private readonly splitCandidates = new Map<number, SplitCandidates>();

  record(nowMs: number, nodeId: number, { spanMs, slots, process }: ReportedActivity): void {
    if (!process) return;
    const totalCommands = slots.reduce((sum, { commands }) => sum + commands, 0);
    const work = slots.map(({ groupId, commands }) => ({
      groupId,
      commands: (process.loopBusyMs * commands) / totalCommands,
    }));
    this.sustainedWork.record(nowMs, { slots: work });
    this.averageWork.record(nowMs, { slots: work });
    const nodeSample = (commands: number) => ({ slots: [{ groupId: nodeId, commands }] });
    this.loopBusy.record(nowMs, nodeSample(process.loopBusyMs));
    this.loopIdle.record(nowMs, nodeSample(Math.max(0, spanMs - process.loopBusyMs)));
    this.idleCores.record(nowMs, nodeSample(process.machineIdleMs ?? 0));
    for (const [groupId, { atMs }] of this.splitCandidates)
      if (atMs + SPLIT_CANDIDATES_TTL_MS < nowMs) this.splitCandidates.delete(groupId);
    for (const { groupId, cuts: splitCandidates = [] } of slots)
      if (splitCandidates.length > 0) this.splitCandidates.set(groupId, { atMs: nowMs, splitCandidates });
  }

  /** The slot's lowest share of its leader's time in the last half minute. */
  sustainedSlotUtilization(groupId: number, nowMs: number): number {
    return this.sustainedWork.rate(groupId, nowMs) / 1000;
  }

  /** The slot's average share of its leader's time, over some minutes. */
  averageSlotUtilization(groupId: number, nowMs: number): number {
    return this.averageWork.rate(groupId, nowMs) / 1000;
  }

  /** The lowest utilization of the node's event loop in the last half minute. */
  nodeUtilization(nodeId: number, nowMs: number): number {
    return this.loopBusy.rate(nodeId, nowMs) / 1000;
  }

  /** Whether the node could lead half of a slot that keeps another one busy. */
  hasHeadroom(nodeId: number, nowMs: number): boolean {
    const [idleFraction, cores] = [this.loopIdle, this.idleCores].map(
      (loads) => loads.rate(nodeId, nowMs) / 1000,
    );
    return idleFraction! >= 1 - HEADROOM_UTILIZATION_MAX && cores! >= HEADROOM_IDLE_CORES_MIN;
  }

  getSplitCandidates(groupId: number): readonly PossibleCut[] {
    return this.splitCandidates.get(groupId)?.splitCandidates ?? [];
  }
}
