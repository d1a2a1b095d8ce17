/**
 * One group commit: the records that a pass of the Raft scheduler over the node's replicas must append to the
 * binlog (the write-ahead log that they share), in order, and the callbacks that wait for those records.
 *
 * The batch is synced immediately unless all of its records allow a deferred sync. Only the leader's entries
 * in Raft groups with asynchronous replication do, because they are acknowledged before they are synced.
 */

import type { Ready } from '../../raft/ready.js';
import type { BinlogRecord } from '../../storage/binlog/binlog.js';
import { pushAll } from '../../util/lists.js';

type Callback = () => void;

export class SaveBatch {
  readonly records: BinlogRecord[] = [];
  /** Run once the records are written to the file. A host crash may still lose them at that point. */
  readonly afterWrite: Callback[] = [];
  /** Run once the records are durable. */
  readonly afterSave: Callback[] = [];
  /**
   * Callbacks of slots that have no record in this batch. They run once the syncs of earlier batches have
   * completed, not counting deferred syncs.
   */
  readonly afterEarlier: Callback[] = [];
  private deferredCount = 0;

  /** Adds records whose sync may be deferred. */
  addWithDeferredSync(records: readonly BinlogRecord[]): void {
    pushAll(this.records, records);
    this.deferredCount += records.length;
  }

  get isEmpty(): boolean {
    return this.records.length === 0;
  }

  get needsSync(): boolean {
    return this.records.length > this.deferredCount;
  }
}

/**
 * Returns the binlog records for a Ready. A hard state change that needs no sync is saved later, together
 * with the next entries.
 */
export function recordsToPersist({ entries, hardState, mustSync }: Ready, replicaId: number): BinlogRecord[] {
  const records: BinlogRecord[] = [];
  if (entries.length > 0) records.push({ kind: 'entries', replicaId, entries });
  if (hardState !== undefined && (mustSync || entries.length > 0)) {
    records.push({ kind: 'hardState', replicaId, ...hardState });
  }
  return records;
}
