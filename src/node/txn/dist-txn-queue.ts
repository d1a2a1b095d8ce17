/**
 * Queues the units of one home, in one term. Units that want the same keys run as a batch: in order, under the same locks, with one commit.
 *
 * A unit without conflicts starts at once. Units that conflict with running ones wait, and form the next batch. So under contention batches grow
 * instead of queues, as a slot's entries do.
 *
 * Left out: conflicts with units of other homes, and on undeclared keys. Those wait in the slots (slot/requests/lock-queue.ts).
 */
import { type Lock, type LockMode, LockTable } from '../../slot/model/lock-table.js';
import { joinedLocks, type LocksByGroup } from '../routing/dist-txn.js';

export interface QueuedUnit {
  /** The keys that it has declared. */
  readonly locks: LocksByGroup;
  /** The unit depends on watched keys and may fail because of them, so it is never batched. */
  readonly isAlone: boolean;
}

/** Units in one batch; the rest wait for a later one. */
const BATCH_MAX = 64;

export class UnitQueue<One extends QueuedUnit> {
  private readonly running = new LockTable<readonly One[]>();
  private readonly waiting = new LockTable<One>();
  private line: One[] = [];

  constructor(
    /** Runs a batch, and resolves when its keys are free again. */
    private readonly run: (units: readonly One[]) => Promise<void>,
  ) {}

  add(one: One): void {
    if (this.mayStart(one) && !isInTheWay(this.waiting, one)) return this.start([one]);
    this.line.push(one);
    this.waiting.set(one, flat(one.locks));
  }

  private mayStart(one: One): boolean {
    return one.isAlone || !isInTheWay(this.running, one);
  }

  /** Removes and returns the matching units that have not started. */
  takeWaiting(which: (one: One) => boolean): readonly One[] {
    const taken = this.line.filter(which);
    this.line = this.line.filter((one) => !which(one));
    for (const one of taken) this.waiting.set(one, undefined);
    return taken;
  }

  private start(units: readonly One[]): void {
    this.running.set(units, flat(joinedLocks(units.map(({ locks }) => locks))));
    void this.run(units).then(() => {
      this.running.set(units, undefined);
      this.startNext();
    });
  }

  private startNext(): void {
    const free = this.line.filter((one) => this.mayStart(one));
    const batch = free.filter(({ isAlone }) => !isAlone).slice(0, BATCH_MAX);
    const alone = free.filter(({ isAlone }) => isAlone);
    const started = new Set([...batch, ...alone]);
    this.takeWaiting((one) => started.has(one));
    for (const one of alone) this.start([one]);
    if (batch.length > 0) this.start(batch);
  }
}

function isInTheWay<Owner>(table: LockTable<Owner>, { locks }: QueuedUnit): boolean {
  for (const [name, mode] of flat(locks)) if (table.isInTheWay(name, mode)) return true;
  return false;
}

/** Merges the locks of all groups into one, prefixing each key with its group id. */
function flat(locks: LocksByGroup): Lock {
  const all = [...locks].flatMap(([groupId, lock]) =>
    [...lock].map(([name, mode]): [string, LockMode] => [`${groupId}/${name}`, mode]),
  );
  return new Map(all);
}
