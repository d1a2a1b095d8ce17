/**
 * Costs by table and hash slot of what this node ran as leader, for CLUSTER SLOT-STATS. They are counted while `cluster-slot-stats-enabled` is on.
 * A command with keys in several hash slots is counted in none, as in Redis.
 */
import type { HashSlotCost, HashSlotCosts } from '../../commands/server/node-admin.js';
import { HASH_SLOTS, hash14 } from '../../slot/model/hash-slot.js';
import type { CommandCost, CostWatcher } from './command-costs.js';

/** Figures for each hash slot: microseconds, bytes in, bytes out. */
const FIGURES = 3;

export class SlotCosts implements CostWatcher, HashSlotCosts {
  /** Figures by table: 384 KiB each. */
  private readonly tables = new Map<number, Float64Array>();

  constructor(private readonly settings: { readonly clusterSlotStatsEnabled: boolean }) {}

  get isOn(): boolean {
    return this.settings.clusterSlotStatsEnabled;
  }

  ran({ tableId, keys, micros, bytesIn, bytesOut }: CommandCost): void {
    if (tableId === undefined) return;
    const hashSlot = hash14(keys[0]!);
    for (let at = 1; at < keys.length; at++) if (hash14(keys[at]!) !== hashSlot) return;
    let figures = this.tables.get(tableId);
    if (figures === undefined) {
      figures = new Float64Array(HASH_SLOTS * FIGURES);
      this.tables.set(tableId, figures);
    }
    const at = hashSlot * FIGURES;
    figures[at]! += micros;
    figures[at + 1]! += bytesIn;
    figures[at + 2]! += bytesOut;
  }

  of(tableId: number, hashSlot: number): HashSlotCost {
    const figures = this.tables.get(tableId);
    const figure = (offset: number): number => figures?.[hashSlot * FIGURES + offset] ?? 0;
    return { micros: Math.floor(figure(0)), bytesIn: figure(1), bytesOut: figure(2) };
  }

  reset(): void {
    this.tables.clear();
  }
}
