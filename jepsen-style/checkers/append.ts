/** A simpler interface to the strict serializability checker, for transactions that only append and read. */
import { findViolation } from './serializable.js';

export interface AppendTransaction {
  readonly label: string;
  readonly start: number;
  /** Infinity if the outcome is unknown. Transactions that definitely failed are not part of the history. */
  readonly end: number;
  readonly appends: readonly { readonly key: string; readonly value: string }[];
  /** Reads are treated as happening after the transaction's own appends. */
  readonly reads: readonly { readonly key: string; readonly values: readonly string[] }[];
}

/** Returns a description of the first violation, if any. The history must end with a read of every list. */
export function checkAppends(transactions: readonly AppendTransaction[]): string | undefined {
  return findViolation(
    transactions.map(({ appends, reads, ...event }, at) => ({
      ...event,
      session: `${at}`,
      accesses: [
        ...appends.map((append) => ({ kind: 'append', ...append }) as const),
        ...reads.map((read) => ({ kind: 'read', ...read }) as const),
      ],
    })),
  );
}
