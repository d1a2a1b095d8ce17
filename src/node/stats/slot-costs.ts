/**
 * Accumulates the cost of the commands that this node ran as leader, by table and hash slot, for CLUSTER
 * SLOT-STATS. Costs are counted while `cluster-slot-stats-enabled` is on. As in Redis, a command with keys in
 * several hash slots is not counted.
 */
import type { HashSlotCost, HashSlotCosts } from '../../commands/server/node-admin.js';
import { HASH_SLOTS, hash14 } from '../../slot/model/hash-slot.js';
import type { CommandCost, CostWatcher } from './command-costs.js';

/** Each hash slot has three counters: microseconds, bytes in and bytes out. */
const COUNTERS_PER_HASH_SLOT = 3;

export class SlotCosts implements CostWatcher, HashSlotCosts {
  /** The counters by table id, 384 KiB per table. */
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
