/**
 * Tracks event loop utilization per slot and per node, from the nodes' activity reports
 * (`cluster/activity.ts`). It identifies hot slots, and nodes with spare capacity.
 *
 * A node reports how long its event loop was busy and how many commands each of its slots ran. The busy time
 * is attributed to the slots in proportion to their commands. A slot is split only if its utilization was
 * high for 30 seconds, and merged only if it was low for several minutes (`pm/nodes/slot-loads.ts`).
 *
 * This file makes no decisions. `pm/slots/auto-split.ts` decides whether to split a hot slot, and
 * `pm/slots/load-split-key.ts` decides where.
 */
import type { Activity, PossibleCut } from '../../cluster/activity.js';
import { SlotLoads, SustainedLoads } from '../nodes/slot-loads.js';

const WINDOW_MS = 10_000;
const WINDOW_COUNT = 3;
/** A sustained load is known after this long. The first window is incomplete, and the latest is still open. */
export const MEASURED_AFTER_MS = (WINDOW_COUNT + 2) * WINDOW_MS;
/** A node can take half of a hot slot only if its event loop utilization is at most this fraction. */
const HEADROOM_UTILIZATION_MAX = 0.6;
/** A node can take half of a hot slot only if its machine has at least this many idle CPU cores. */
const HEADROOM_IDLE_CORES_MIN = 0.5;
/** Split key candidates are discarded this long after they were reported. */
const SPLIT_CANDIDATES_TTL_MS = 60_000;

type ReportedActivity = Pick<Activity, 'spanMs' | 'slots' | 'process'>;

interface SplitCandidates {
  readonly atMs: number;
  readonly splitCandidates: readonly PossibleCut[];
}

export class UtilizationTracker {
  /**
   * The event loop time that each slot uses, in milliseconds per second: the minimum over the last three
   * windows, and (below) a moving average. Both trackers normally count commands, so the milliseconds are
   * passed in the `commands` field.
   */
  private readonly sustainedWork = new SustainedLoads(WINDOW_MS, WINDOW_COUNT);
  private readonly averageWork = new SlotLoads();
  private readonly commands = new SustainedLoads(WINDOW_MS, WINDOW_COUNT);
  private readonly crossSlotCommands = new SustainedLoads(WINDOW_MS, WINDOW_COUNT);
  /**
   * The next three trackers hold each node's event loop busy time, event loop idle time and idle CPU time, in
   * milliseconds per second. They are keyed by node id, which is passed in the `groupId` field.
   */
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
    this.commands.record(nowMs, { slots });
    this.crossSlotCommands.record(nowMs, {
      slots: slots.map(({ groupId, crossSlotCommands = 0 }) => ({ groupId, commands: crossSlotCommands })),
    });
    const nodeSample = (commands: number) => ({ slots: [{ groupId: nodeId, commands }] });
    this.loopBusy.record(nowMs, nodeSample(process.loopBusyMs));
    this.loopIdle.record(nowMs, nodeSample(Math.max(0, spanMs - process.loopBusyMs)));
    this.idleCores.record(nowMs, nodeSample(process.machineIdleMs ?? 0));
    for (const [groupId, { atMs }] of this.splitCandidates)
      if (atMs + SPLIT_CANDIDATES_TTL_MS < nowMs) this.splitCandidates.delete(groupId);
    for (const { groupId, cuts: splitCandidates = [] } of slots)
      if (splitCandidates.length > 0) this.splitCandidates.set(groupId, { atMs: nowMs, splitCandidates });
  }

  /** Returns the lowest fraction of its leader's event loop that the slot used during the last 30 seconds. */
  sustainedSlotUtilization(groupId: number, nowMs: number): number {
    return this.sustainedWork.rate(groupId, nowMs) / 1000;
  }

  /**
   * Returns the share of one event loop that the slots used together during the last 30 seconds, their
   * commands per second, and the fraction of those that were steps of cross-slot transactions.
   */
  sustainedLoadOf(
    groupIds: readonly number[],
    nowMs: number,
  ): { readonly utilization: number; readonly commands: number; readonly crossingFraction: number } {
    const sum = (loads: SustainedLoads): number =>
      groupIds.reduce((total, groupId) => total + loads.rate(groupId, nowMs), 0);
    const commands = sum(this.commands);
    if (commands === 0) return { utilization: 0, commands, crossingFraction: 0 };
    return {
      utilization: sum(this.sustainedWork) / 1000,
      commands,
      crossingFraction: sum(this.crossSlotCommands) / commands,
    };
  }

  /** Returns the fraction of its leader's event loop that the slot used, averaged over several minutes. */
  averageSlotUtilization(groupId: number, nowMs: number): number {
    return this.averageWork.rate(groupId, nowMs) / 1000;
  }

  /** Returns the lowest utilization of the node's event loop during the last 30 seconds. */
  nodeUtilization(nodeId: number, nowMs: number): number {
    return this.loopBusy.rate(nodeId, nowMs) / 1000;
  }

  /** Returns whether the node has enough spare capacity to lead half of a hot slot. */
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
