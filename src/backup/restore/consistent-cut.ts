/**
 * Extends a cut until it is *consistent*: a state that the cluster could have been in when it crashed.
 *
 * Each slot has its own clock, so a point in time can fall in the middle of a two-phase commit in an impossible way
 * (docs/internals/transactions.md). A transaction's records have four phases, and a consistent cut includes a record
 * only together with all records of earlier phases.
 */
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { decodeEntry } from '../../slot/model/log-entry.js';
import type { BinlogEntry } from '../../storage/binlog/binlog.js';
import { maxOf } from '../../util/lists.js';
import type { Cut } from '../catalog/cut.js';

const PHASES = { lock: 0, commit: 1, finish: 2, forget: 3 } as const;

export type TxnStep = Extract<InternalCommand, { readonly kind: keyof typeof PHASES }>;

export interface TxnLogRecord {
  readonly groupId: number;
  readonly index: number;
  readonly kind: keyof typeof PHASES;
  readonly txnId: string;
}

export function txnStepsOf({ kind, data }: BinlogEntry): TxnStep[] {
  if (kind !== 'command') return [];
  const commands = decodeEntry(data).bodies.flatMap((body) => (body.kind === 'step' ? [body.command] : []));
  return commands.filter((command): command is TxnStep => command.kind in PHASES);
}

/** A `finish` that only releases locks can happen at any time, so it is left out. */
export function txnRecordsOf(groupId: number, entry: BinlogEntry): TxnLogRecord[] {
  return txnStepsOf(entry)
    .filter((step) => step.kind !== 'finish' || step.writeSet.length > 0)
    .map(({ kind, txnId }) => ({ groupId, index: entry.index, kind, txnId }));
}

/** `records` must include those of every transaction that may straddle the cut. */
export function extendToConsistentCut(
  cut: Pick<Cut, 'indexOf' | 'extend'>,
  records: readonly TxnLogRecord[],
): void {
  const txns = [...Map.groupBy(records, ({ txnId }) => txnId).values()].map(withoutRetries);
  const isIncluded = ({ groupId, index }: TxnLogRecord): boolean => index <= cut.indexOf(groupId);
  for (let hasChanged = true; hasChanged;) {
    hasChanged = false;
    for (const txn of txns) {
      const phase = maxOf(txn.filter(isIncluded).map(({ kind }) => PHASES[kind]));
      for (const record of txn) {
        if (PHASES[record.kind] >= phase || isIncluded(record)) continue;
        cut.extend(record.groupId, record.index);
        hasChanged = true;
      }
    }
  }
}

/** A `finish` may be repeated much later, but nothing depends on the repetition. */
function withoutRetries(txn: readonly TxnLogRecord[]): TxnLogRecord[] {
  const finished = new Set<number>();
  return txn
    .toSorted((one, other) => one.index - other.index)
    .filter(({ kind, groupId }) => kind !== 'finish' || (!finished.has(groupId) && finished.add(groupId)));
}
