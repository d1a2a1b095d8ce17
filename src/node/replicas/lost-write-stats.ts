/**
 * Counts the acknowledged writes to async tables that were lost in a failover, in slots that this node led,
 * since the node started. The leader of an async table acknowledges a write without waiting for a quorum, so
 * the next leader may not have it. The counts appear in INFO, the metrics and the log.
 */
import type { Log } from '../../runtime/env.js';
import type { LostWriteCount } from '../../slot/async/lost-writes.js';
import type { NodeSlot } from '../node-slot.js';

export class LostWriteStats {
  /**
   * Number of times that an async replica rolled its state back to its last checkpoint, to undo applied writes that
   * were never committed.
   */
  rollbacks = 0;
  writes = 0;
  /** Number of keys that the lost writes affected. */
  keys = 0;
  /** Number of writes for which it cannot be determined whether they were lost. */
  doubtfulWrites = 0;

  constructor(private readonly log: Log) {}

  readonly onWritesLost = ({ descriptor }: NodeSlot, count: LostWriteCount): void => {
    const { groupId, tableId, slot } = descriptor;
    const { writes, keys, uncertainWrites } = count;
    this.writes += writes;
    this.keys += keys;
    this.doubtfulWrites += uncertainWrites;
    const message =
      'acknowledged writes to an async table were lost because the new leader had not received them';
    this.log.warn(message, { groupId, tableId, slot, writes, keys, doubtfulWrites: uncertainWrites });
  };

  readonly onRolledBack = ({ descriptor, appliedPosition }: NodeSlot): void => {
    const { groupId, tableId, slot } = descriptor;
    if (descriptor.isAsync) this.rollbacks++;
    this.log.info('replica rolled back to its last checkpoint', {
      groupId,
      tableId,
      slot,
      ...appliedPosition,
    });
  };
}
