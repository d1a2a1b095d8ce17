/**
 * Costs by table and hash slot of what this node ran as leader, for CLUSTER SLOT-STATS. They are counted while `cluster-slot-stats-enabled` is on.
 * A command with keys in several hash slots is counted in none, as in Redis.
 */
import type { HashSlotCost, HashSlotCosts } from '../../commands/server/node-admin.js';
import { HASH_SLOTS, hash14 } from '../../slot/model/hash-slot.js';
import type { CommandCost, CostWatcher } from './command-costs.js';

/** Figures for each hash slot: microseconds, bytes in, bytes out. */
const COUNTERS_PER_HASH_SLOT = 3;

export class SlotCosts implements CostWatcher, HashSlotCosts {
  /** Figures by table: 384 KiB each. */
  private readonly tables = new Map<number, Float64Array>();

  constructor(private readonly settings: { readonly clusterSlotStatsEnabled: boolean }) {}

  get isOn(): boolean {
    return this.settings.clusterSlotStatsEnabled;
  }

  record({ tableId, keys, micros, bytesIn, bytesOut }: CommandCost): void {
    if (tableId === undefined) return;
    const hashSlot = hash14(keys[0]!);
    for (let at = 1; at < keys.length; at++) if (hash14(keys[at]!) !== hashSlot) return;
    let counters = this.tables.get(tableId);
    if (counters === undefined) {
      counters = new Float64Array(HASH_SLOTS * COUNTERS_PER_HASH_SLOT);
      this.tables.set(tableId, counters);
    }
    const at = hashSlot * COUNTERS_PER_HASH_SLOT;
    counters[at]! += micros;
    counters[at + 1]! += bytesIn;
    counters[at + 2]! += bytesOut;
  }

  get(tableId: number, hashSlot: number): HashSlotCost {
    const counters = this.tables.get(tableId);
    const counter = (offset: number): number => counters?.[hashSlot * COUNTERS_PER_HASH_SLOT + offset] ?? 0;
    return { micros: Math.floor(counter(0)), bytesIn: counter(1), bytesOut: counter(2) };
  }

  reset(): void {
    this.tables.clear();
  }
}
