/** Collects a node's storage and backpressure statistics for its metrics, INFO and the dashboard. */
import type { StorageActivity } from '../../cluster/activity.js';
import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import type { PoolStats } from '../../slot/state/pool/pool-stats.js';
import { EMPTY_ENGINE_STATS, type Engine, type EngineStats } from '../../storage/engine/engine.js';

/** The components of a node that have storage statistics. */
export interface StorageSource {
  readonly engine: Pick<Engine, 'stats'>;
  readonly binlog: { readonly sizeBytes: number; readonly stats: { readonly entries: number } };
  readonly checkpointer: Pick<Checkpointer, 'writeStalls' | 'highestWritePressure'>;
  readonly replicas: { readonly stats: PoolStats };
}

export function engineStats({ engine }: Pick<StorageSource, 'engine'>): EngineStats {
  return engine.stats?.() ?? EMPTY_ENGINE_STATS;
}

/** Returns the number of keys that read commands have accessed, whether or not they existed. */
export function keysRead({ keysFound, keysMissed }: PoolStats): number {
  return keysFound + keysMissed;
}

/**
 * Returns the fraction of the keys read that needed no load. A scan can fault without reading a key, so the
 * misses may exceed the reads.
 */
export function poolHitRate(stats: PoolStats): number {
  return Math.max(0, 1 - stats.keysFaulted / Math.max(1, keysRead(stats)));
}

/** Reading the write pressure visits every slot. Without pressure and writes, it is reused for this many reports. */
const IDLE_PRESSURE_REPORTS = 30;

/** Produces the storage part of the node's activity reports, in which counters are deltas. */
export class StorageActivityReader {
  private reported = { keysRead: 0, keysFaulted: 0, writeDelayMs: 0, writeStalls: 0 };
  private pressure = { value: 0, entries: -1, reports: 0 };

  take(node: StorageSource): StorageActivity {
    const { reported } = this;
    const { stats } = node.replicas;
    const { writeStalls } = node.checkpointer;
    const { entries } = node.binlog.stats;
    const { pressure } = this;
    if (pressure.value > 0 || pressure.entries !== entries || ++pressure.reports >= IDLE_PRESSURE_REPORTS)
      this.pressure = { value: node.checkpointer.highestWritePressure, entries, reports: 0 };
    const writeDelayMs = Math.round(stats.writeDelayMs);
    this.reported = { keysRead: keysRead(stats), keysFaulted: stats.keysFaulted, writeDelayMs, writeStalls };
    const { tableBytes, level0Files, compactionDebtBytes, valueLogBytes, garbageBytes, collectedBytes } =
      engineStats(node);
    return {
      ...{ tableBytes, level0Files, compactionDebtBytes, valueLogBytes, collectedBytes },
      garbageBytes: Math.round(garbageBytes),
      binlogBytes: node.binlog.sizeBytes,
      writePressurePerMille: Math.round(this.pressure.value * 1000),
      keysRead: keysRead(stats) - reported.keysRead,
      keysFaulted: stats.keysFaulted - reported.keysFaulted,
      writeDelayMs: writeDelayMs - reported.writeDelayMs,
      writeStalls: writeStalls - reported.writeStalls,
    };
  }
}
