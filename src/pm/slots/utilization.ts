/**
 * Which slots keep their leaders busy, and which nodes have spare capacity, by what nodes report of their event loops (cluster/activity.ts). Pure.
 *
 * A node reports how long its loop worked and how many commands each of its slots ran; a slot's share of the time is its share of the commands.
 * A slot is split only if it had a large share for half a minute, and merged only if it had a small one for minutes (pm/nodes/slot-loads.ts).
 * This file decides no split: auto-split.ts decides whether a busy slot is split, and load-split-key.ts where.
 */
import type { Activity, PossibleCut } from '../../cluster/activity.js';
import { LastingLoads, SlotLoads } from '../nodes/slot-loads.js';

const SPAN_MS = 10_000;
const SPANS = 3;
/** A node has room for half of a busy slot if its loop works for less than this share of the time ... */
const ROOM_LOOP = 0.6;
/** ... and its machine has this much of a core idle. */
const ROOM_CORES = 0.5;
/** Split points that were reported longer ago are forgotten. */
const CUTS_KEPT_MS = 60_000;

type Reported = Pick<Activity, 'spanMs' | 'slots' | 'process'>;

interface Cuts {
  readonly atMs: number;
  readonly cuts: readonly PossibleCut[];
}

export class BusySlots {
  /** Work of each slot, in milliseconds a second. */
  private readonly lasting = new LastingLoads(SPAN_MS, SPANS);
  private readonly overMinutes = new SlotLoads();
  /** These three are keyed by node id, in the field `groupId`: milliseconds a second that its loop works, its loop rests, and its cores idle. */
  private readonly nodes = new LastingLoads(SPAN_MS, SPANS);
  private readonly rest = new LastingLoads(SPAN_MS, SPANS);
  private readonly idleCores = new LastingLoads(SPAN_MS, SPANS);
  private readonly cuts = new Map<number, Cuts>();

  heard(nowMs: number, nodeId: number, { spanMs, slots, process }: Reported): void {
    if (!process) return;
    const all = slots.reduce((sum, { commands }) => sum + commands, 0);
    const work = slots.map(({ groupId, commands }) => ({
      groupId,
      commands: (process.loopBusyMs * commands) / all,
    }));
    this.lasting.heard(nowMs, { slots: work });
    this.overMinutes.heard(nowMs, { slots: work });
    const ofNode = (commands: number) => ({ slots: [{ groupId: nodeId, commands }] });
    this.nodes.heard(nowMs, ofNode(process.loopBusyMs));
    this.rest.heard(nowMs, ofNode(Math.max(0, spanMs - process.loopBusyMs)));
    this.idleCores.heard(nowMs, ofNode(process.machineIdleMs ?? 0));
    for (const [groupId, { atMs }] of this.cuts) if (atMs + CUTS_KEPT_MS < nowMs) this.cuts.delete(groupId);
    for (const { groupId, cuts = [] } of slots)
      if (cuts.length > 0) this.cuts.set(groupId, { atMs: nowMs, cuts });
  }

  /** The slot's lowest share of its leader's time in the last half minute. */
  lastingShareOf(groupId: number, nowMs: number): number {
    return this.lasting.of(groupId, nowMs) / 1000;
  }

  /** The slot's average share of its leader's time, over some minutes. */
  shareOf(groupId: number, nowMs: number): number {
    return this.overMinutes.of(groupId, nowMs) / 1000;
  }

  /** The lowest utilization of the node's event loop in the last half minute. */
  loopOf(nodeId: number, nowMs: number): number {
    return this.nodes.of(nodeId, nowMs) / 1000;
  }

  /** Whether the node could lead half of a slot that keeps another one busy. */
  hasRoom(nodeId: number, nowMs: number): boolean {
    const [restShare, cores] = [this.rest, this.idleCores].map((loads) => loads.of(nodeId, nowMs) / 1000);
    return restShare! >= 1 - ROOM_LOOP && cores! >= ROOM_CORES;
  }

  cutsOf(groupId: number): readonly PossibleCut[] {
    return this.cuts.get(groupId)?.cuts ?? [];
  }
}
