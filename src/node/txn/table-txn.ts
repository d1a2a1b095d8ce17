/**
 * The transaction that a unit runs on: keys of several slots as if they were in one slot.
 *
 * It is never applied to a local state; its changes go to the slots that own the keys. A value's pages must lie in the slot of its key,
 * so a value that is moved to a key of another slot or table is copied to new pages there.
 */
import { CommandError } from '../../commands/core/command-spec.js';
import type { Position } from '../../slot/model/position.js';
import {
  type CopyInto,
  type KeyRecord,
  PageFault,
  type PageNeed,
  type ScanPage,
  type ScanPosition,
  type Walk,
} from '../../slot/model/txn.js';
import { generationOf } from '../../slot/state/pool/cached-record.js';
import { RangeCache } from '../../slot/state/scan/scan-index-loader.js';
import type { SlotState } from '../../slot/state/slot-state.js';
import { ownRecord } from '../../slot/state/values/copy-key.js';
import type { PageHandle } from '../../slot/state/values/paged-collections.js';
import { WriteTxn } from '../../slot/state/write-txn.js';

/** The log index of generations that a unit creates: they belong to no entry yet (slot/state/write-set.ts). */
const NO_ENTRY = 0;
/** The error of a command that can't run on parts of several slots, because it needs all of the table. */
export const WHOLE_TABLE =
  'ERR the command looks at the whole database, and keys of several slots are in use';

/** A walk that returns no keys, only the number of all keys. */
export const COUNT: Walk = { from: 0, count: 0 };
const CLEARED_AT_ONCE = 1000;

export interface UnitTxnHost {
  readonly tableId: number;
  readonly state: SlotState;
  readonly nowMs: number;
  /** Whether the table's number of keys has been loaded into the state. */
  isCounted(): boolean;
  groupOf(position: Position): number;
  groupOfKey(key: Buffer): number;
  /** Whether keyspace events must be recorded. */
  readonly isFollowed: boolean;
  /** Reads an internal record of the home slot, such as a script. */
  internal(name: string): Buffer | undefined;
  /** The transaction of the same run in another table. */
  txnOf(tableId: number): UnitTxn;
}

/** A page fault that names the table in which data is missing. */
export class TableFault extends PageFault {
  constructor(
    readonly tableId: number,
    needs: readonly PageNeed[],
  ) {
    super(needs, true);
  }
}

export class UnitTxn extends WriteTxn {
  constructor(private readonly host: UnitTxnHost) {
    super(
      host.state,
      host.nowMs,
      new RangeCache(Number.POSITIVE_INFINITY),
      { index: NO_ENTRY, made: 0 },
      host.isFollowed,
    );
    this.begin();
  }

  override put(key: Buffer, record: KeyRecord): void {
    const generation = generationOf(record);
    const isElsewhere =
      generation !== undefined && this.host.groupOf(generation.home) !== this.host.groupOfKey(key);
    super.put(key, isElsewhere ? ownRecord(this, record, key) : record);
  }

  /** Calls `run`, which uses this transaction. A page fault in it becomes a TableFault, which names this table. */
  within<Result>(run: () => Result): Result {
    try {
      return run();
    } catch (thrown) {
      if (!(thrown instanceof PageFault) || thrown instanceof TableFault) throw thrown;
      throw new TableFault(this.host.tableId, thrown.needs);
    }
  }

  copyInto(tableId: number, from: Buffer, to: Buffer, how: CopyInto): boolean {
    const there = this.host.txnOf(tableId);
    const record = this.get(from);
    if (record === undefined) return false;
    const isTaken = there.within(() => there.get(to)) !== undefined;
    if (isTaken && !how.mayReplace) return false;
    there.put(to, ownRecord(pagesInto(this, there), record, to));
    there.publish({ key: to, eventClass: 'n', event: 'new' });
    there.publish({ key: to, eventClass: 'g', event: how.event });
    return true;
  }

  override internal(name: string): Buffer | undefined {
    return this.host.internal(name);
  }

  /** Does nothing: a script may name any key, as the unit locks each one that its run turns out to need. */
  override claim(): void {}

  override putInternal(): never {
    throw new CommandError(WHOLE_TABLE);
  }

  /** The table's number of keys. Faults until the slots' counts are loaded. */
  override size(): number {
    if (!this.host.isCounted()) throw new PageFault([{ kind: 'range', walk: COUNT }]);
    return super.size();
  }

  /** Deletes each key by itself, not the table's keys as a whole: keys that others add while the unit is committed must stay. */
  override clear(): void {
    const start = this.isByRange ? '' : 0;
    for (let from: ScanPosition | undefined = start; from !== undefined; ) {
      const page: ScanPage = this.scan({ from, count: CLEARED_AT_ONCE });
      const keys = page.keys.map(({ key }) => key);
      this.prefetch(keys);
      for (const key of keys) this.delete(key);
      from = page.next;
    }
  }
}

/** Reads one table's pages and writes the other's. */
function pagesInto(from: PageHandle, to: PageHandle): PageHandle {
  return {
    limits: to.limits,
    readPage: (at) => from.readPage(at),
    holdsAll: (generation) => from.holdsAll(generation),
    prefetchPages: (generation, pages) => from.prefetchPages(generation, pages),
    willRead: (entries) => from.willRead(entries),
    writePage: (at, content, newFrom) => to.writePage(at, content, newFrom),
    newGeneration: (key) => to.newGeneration(key),
  };
}
