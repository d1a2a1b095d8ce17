/**
 * Queues the cross-slot transactions of one coordinator slot during one leader term. Transactions that need
 * the same keys run as a batch: in order, under the same locks, and with a single commit.
 *
 * A transaction without conflicts starts immediately. Transactions that conflict with running ones wait, and
 * form the next batch. Contention therefore makes batches larger instead of queues longer, as with group
 * commit.
 *
 * This queue does not handle conflicts with transactions of other coordinators, or conflicts on undeclared
 * keys. Those transactions wait in the slots (`slot/requests/lock-queue.ts`).
 */
import { type KeyLockSet, type LockMode, LockTable } from '../../slot/model/lock-table.js';
import { type LocksByGroup, mergeLocks } from '../routing/dist-txn.js';

export interface QueuedDistTxn {
  /** The locks for the keys that the transaction has declared. */
  readonly locks: LocksByGroup;
  /** Whether the transaction has watched keys. It may fail because of them, so it is never batched. */
  readonly isUnbatchable: boolean;
}

/** Maximum number of transactions in one batch. The rest wait for a later batch. */
const BATCH_MAX = 64;

export class DistTxnQueue<Item extends QueuedDistTxn> {
  private readonly running = new LockTable<readonly Item[]>();
  private readonly waiting = new LockTable<Item>();
  private queue: Item[] = [];

  constructor(
    /** Runs a batch, and resolves when its keys are free again. */
    private readonly run: (txns: readonly Item[]) => Promise<void>,
  ) {}

  add(txn: Item): 'started' | 'waiting' {
    if (this.mayStart(txn) && !hasConflict(this.waiting, txn)) {
      this.start([txn]);
      return 'started';
    }
    this.queue.push(txn);
    this.waiting.set(txn, flattenLocks(txn.locks));
    return 'waiting';
  }

  private mayStart(txn: Item): boolean {
    return txn.isUnbatchable || !hasConflict(this.running, txn);
  }

  /** Removes and returns the waiting transactions that match `predicate`. */
  takeWaiting(predicate: (txn: Item) => boolean): readonly Item[] {
    const removed = this.queue.filter(predicate);
    this.queue = this.queue.filter((txn) => !predicate(txn));
    for (const txn of removed) this.waiting.set(txn, undefined);
    return removed;
  }

  private start(txns: readonly Item[]): void {
    this.running.set(txns, flattenLocks(mergeLocks(txns.map(({ locks }) => locks))));
    void this.run(txns).then(() => {
      this.running.set(txns, undefined);
      this.startNext();
    });
  }

  private startNext(): void {
    const runnable = this.queue.filter((txn) => this.mayStart(txn));
    const batch = runnable.filter(({ isUnbatchable }) => !isUnbatchable).slice(0, BATCH_MAX);
    const unbatchable = runnable.filter(({ isUnbatchable }) => isUnbatchable);
    const started = new Set([...batch, ...unbatchable]);
    this.takeWaiting((txn) => started.has(txn));
    for (const txn of unbatchable) this.start([txn]);
    if (batch.length > 0) this.start(batch);
  }
}

function hasConflict<Owner>(table: LockTable<Owner>, { locks }: QueuedDistTxn): boolean {
  for (const [name, mode] of flattenLocks(locks)) if (table.hasConflict(name, mode)) return true;
  return false;
}

/** Combines the locks of all groups into one map, prefixing each key with its group id. */
function flattenLocks(locks: LocksByGroup): KeyLockSet {
  const all = [...locks].flatMap(([groupId, lock]) =>
    [...lock].map(([name, mode]): [string, LockMode] => [`${groupId}/${name}`, mode]),
  );
  return new Map(all);
}
