/**
 * Computes a consistent cut for a restore: the last log entry to restore in each slot, such that no
 * cross-slot transaction is partially restored.
 *
 * A point in time, or the ends of logs that were read one after another, can fall in the middle of a
 * two-phase commit (docs/internals/transactions.md). A participant's `finish` record requires the
 * coordinator's `commit` record, which in turn requires all of the transaction's `lock` records. If the cut
 * includes a record but not its prerequisites, it is extended until it includes them too.
 *
 * The restored cluster then behaves as after a crash: it completes the transactions that were committed and
 * aborts the rest.
 */
import { decodeEntry } from '../slot/model/log-entry.js';

export interface TxnLogRecord {
  readonly groupId: number;
  readonly index: number;
  /**
   * `lock` is a participant's prepare record, `commit` is the coordinator's decision, and `finish` ends the
   * transaction on a participant.
   */
  readonly kind: 'lock' | 'commit' | 'finish';
  readonly txnId: string;
}

/**
 * Yields the records of cross-slot transactions in a log entry. They are internal commands, which have the
 * kind `'step'`.
 */
export function* extractTxnRecords(groupId: number, index: number, data: Buffer): Iterable<TxnLogRecord> {
  for (const body of decodeEntry(data).bodies) {
    if (body.kind !== 'step') continue;
    const { command } = body;
    if (command.kind === 'lock' || command.kind === 'commit' || command.kind === 'finish')
      yield { groupId, index, kind: command.kind, txnId: command.txnId };
  }
}

/**
 * Returns the consistent cut. `lastIndexes` is the initial last index of each Raft group. `records` must
 * include the records of every transaction that may straddle the cut.
 */
export function extendToConsistentCut(
  lastIndexes: ReadonlyMap<number, number>,
  records: readonly TxnLogRecord[],
): Map<number, number> {
  const extended = new Map(lastIndexes);
  const byTxn = new Map<string, TxnLogRecord[]>();
  for (const record of records) {
    const known = byTxn.get(record.txnId);
    if (known === undefined) byTxn.set(record.txnId, [record]);
    else known.push(record);
  }
  const isIncluded = ({ groupId, index }: TxnLogRecord): boolean => index <= (extended.get(groupId) ?? 0);
  for (let hasChanged = true; hasChanged; ) {
    hasChanged = false;
    for (const txnRecords of byTxn.values()) {
      const needed = new Set<TxnLogRecord['kind']>();
      if (txnRecords.some((record) => record.kind === 'finish' && isIncluded(record))) needed.add('commit');
      if (
        txnRecords.some((record) => record.kind === 'commit' && (needed.has('commit') || isIncluded(record)))
      )
        needed.add('lock');
      for (const record of txnRecords) {
        if (!needed.has(record.kind) || isIncluded(record)) continue;
        extended.set(record.groupId, record.index);
        hasChanged = true;
      }
    }
  }
  return extended;
}
