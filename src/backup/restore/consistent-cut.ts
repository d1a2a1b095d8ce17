/**
 * Extends a cut until it is *consistent*. Each slot has its own clock, so a point in time can divide the entries of a
 * transaction in a way that no crash could (docs/internals/transactions.md).
 *
 * A consistent cut includes a part, or the resolution that commits it, only together with all parts of the transaction.
 * This ends even if every entry is a part: a transaction holds the grants of all its slots at once, so all logs have
 * their parts in the same order, and one transaction can only pull in earlier ones.
 *
 * The records of a two-phase commit have four phases, and each is included only with all records of earlier phases.
 */
import { type InternalCommand, isOnlyPart } from '../../slot/model/internal-commands.js';
import { decodeEntry } from '../../slot/model/log-entry.js';
import type { BinlogEntry } from '../../storage/binlog/binlog.js';
import { maxOf } from '../../util/lists.js';
import type { Cut } from '../catalog/cut.js';

const PHASES = { part: 0, resolve: 1, lock: 0, commit: 1, finish: 2, forget: 3 } as const;

type TxnStep = Extract<InternalCommand, { readonly kind: keyof typeof PHASES }>;

export interface TxnLogRecord {
  readonly groupId: number;
  readonly index: number;
  readonly kind: keyof typeof PHASES;
  readonly txnId: string;
}

export function isTxnStep(command: InternalCommand): command is TxnStep {
  return command.kind in PHASES && !isOnlyPart(command);
}

export function internalCommandsOf({ kind, data }: BinlogEntry): InternalCommand[] {
  if (kind !== 'command') return [];
  return decodeEntry(data).bodies.flatMap((body) => (body.kind === 'step' ? [body.command] : []));
}

/** A step that only releases locks can happen at any time, so it is left out. */
export function txnRecordsOf(groupId: number, entry: BinlogEntry): TxnLogRecord[] {
  return internalCommandsOf(entry)
    .filter(isTxnStep)
    .filter((step) =>
      step.kind === 'resolve' ? step.commits : step.kind !== 'finish' || step.writeSet.length > 0,
    )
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
      const phase = maxOf(
        txn.filter(isIncluded).map(({ kind }) => PHASES[kind === 'part' ? 'resolve' : kind]),
      );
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
