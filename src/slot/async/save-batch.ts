/**
 * The records that one turn of the pump has to save, in order, and the actions that wait for them.
 *
 * The batch is synced at once, unless every record of it may wait: those are entries of groups whose leader answers before the disk has
 * them. Any other record is synced.
 */

import type { Ready } from '../../raft/ready.js';
import type { BinlogRecord } from '../../storage/binlog/binlog.js';
import { pushAll } from '../../util/lists.js';

type Callback = () => void;

export class SaveBatch {
  readonly records: BinlogRecord[] = [];
  /** Run when the records are in the file; a crash of the machine may still lose them. */
  readonly afterWrite: Callback[] = [];
  /** Run when they are durable. */
  readonly afterSave: Callback[] = [];
  /** For slots without a record in this batch: run when the syncs of earlier batches have ended. Delayed syncs are not waited for. */
  readonly afterEarlier: Callback[] = [];
  private deferredCount = 0;

  /** Records that may wait for a later sync. */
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

/** The records that Raft wants saved. A hard state that may wait is saved with the next entries. */
export function recordsToPersist({ entries, hardState, mustSync }: Ready, replicaId: number): BinlogRecord[] {
  const records: BinlogRecord[] = [];
  if (entries.length > 0) records.push({ kind: 'entries', replicaId, entries });
  if (hardState !== undefined && (mustSync || entries.length > 0)) {
    records.push({ kind: 'hardState', replicaId, ...hardState });
  }
  return records;
}
