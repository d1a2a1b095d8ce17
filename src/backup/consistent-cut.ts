/**
 * Finds the last entry of each slot to restore, so that no unit over several slots is restored by half. Pure.
 *
 * A time, or the ends of logs that were read one after the other, cut through units over several slots (docs/units.md). What a unit did in
 * one slot (`finish`) is there only with its decision in another (`commit`), and that only with all of its `lock`s: so where one of them is
 * within the cut, slots are restored a little further, as long as it takes. What is decided by then is finished by the restored cluster
 * itself, and what isn't is given up, as after a crash.
 */
import { decodeEntry } from '../slot/model/log-entry.js';

export interface TxnLogRecord {
  readonly groupId: number;
  readonly index: number;
  readonly kind: 'lock' | 'commit' | 'finish';
  readonly txnId: string;
}

/** The steps of units that an entry of the log holds. */
export function* extractTxnRecords(groupId: number, index: number, data: Buffer): Iterable<TxnLogRecord> {
  for (const body of decodeEntry(data).bodies) {
    if (body.kind !== 'step') continue;
    const { command } = body;
    if (command.kind === 'lock' || command.kind === 'commit' || command.kind === 'finish')
      yield { groupId, index, kind: command.kind, txnId: command.txnId };
  }
}

/** `cut` has the last entry of each group, `steps` all steps that may lie on the other side of it than the rest of their unit. */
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
