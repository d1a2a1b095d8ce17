/**
 * Decides during recovery whether a replica needs a frame whose payload is corrupt. Most of the binlog is history
 * that later frames and checkpoints have superseded, and losing that costs nothing.
 */
import type { ReplicaId } from './binlog.js';
import type { ReplicaLog } from './binlog-index.js';
import type { TermRun } from './entry-codec.js';
import type { Corruption } from './segment.js';

interface LostEntries {
  readonly corruption: Corruption;
  /** The start of the next append. It has truncated whatever the lost frame held from there on. */
  next?: TermRun;
}

export class LostFrames {
  private readonly hardStates = new Map<ReplicaId, Corruption>();
  private readonly entries = new Map<ReplicaId, LostEntries>();

  add(replicaId: ReplicaId, kind: 'hardState' | 'entries', corruption: Corruption): void {
    if (kind === 'hardState') this.hardStates.set(replicaId, corruption);
    else this.entries.set(replicaId, { corruption });
  }

  onHardState(replicaId: ReplicaId): void {
    this.hardStates.delete(replicaId);
  }

  /** Must not be called for copied entries, which truncate nothing. */
  onAppended(replicaId: ReplicaId, first: TermRun): void {
    const lost = this.entries.get(replicaId);
    if (lost !== undefined) lost.next ??= first;
  }

  /**
   * Returns the corruption that the replica cannot do without, if any. Otherwise makes its log start after the lost
   * entries. Purge stores that start before it deletes `oldestSegment`.
   */
  resolve(log: ReplicaLog, appliedIndex: number, oldestSegment: number): Corruption | undefined {
    const lost = this.entries.get(log.replicaId);
    const start = lost?.next?.first ?? Number.POSITIVE_INFINITY;
    if (lost !== undefined && start > log.compactedIndex) {
      const term = start <= appliedIndex ? log.termOf(start) : undefined;
      if (term === undefined) return lost.corruption;
      log.startAfter(start, term);
      log.logStart = { value: undefined, segment: oldestSegment };
    }
    return this.hardStates.get(log.replicaId);
  }
}
