/**
 * The storage transaction on which a cross-slot transaction runs its commands for one table (Redis database).
 * It presents the keys of several slots (shards) as if they were in one slot, so that ordinary command
 * implementations can run on it. A command that needs data that has not been fetched yet throws a page fault,
 * and runs again once the data is loaded.
 *
 * The transaction is never applied to a local state. Its changes are sent to the slots that own the keys.
 *
 * A large value is stored in pages. The key's record refers to them by a generation, the id of that
 * incarnation of the value. Pages must be stored in the same slot as their key, so a value that moves to a
 * key in another slot or table is copied to new pages there.
 */
import { CommandError } from '../../commands/core/command-spec.js';
import type { Position } from '../../slot/model/position.js';
import {
  type CopyIntoOptions,
  type KeyRecord,
  PageFault,
  type PageNeed,
  type ScanPage,
  type ScanPosition,
  type ScanRange,
} from '../../slot/model/txn.js';
import { generationOf } from '../../slot/state/pool/cached-record.js';
import { LoadProgress } from '../../slot/state/scan/scan-index-loader.js';
import type { SlotState } from '../../slot/state/slot-state.js';
import { copyRecord } from '../../slot/state/values/copy-key.js';
import type { PageWriter } from '../../slot/state/values/paged-collections.js';
import { WriteTxn } from '../../slot/state/write-txn.js';

/**
 * A generation is normally numbered by the index of the log entry that creates it. A cross-slot transaction
 * has no log entry while it runs, so it uses this placeholder (`slot/state/write-set.ts`).
 */
const NO_ENTRY = 0;
/** The error for a command that cannot run in a cross-slot transaction because it needs the whole table. */
export const NEEDS_WHOLE_TABLE =
  'ERR the command needs the whole database and cannot run in a cross-slot transaction';

/** A scan that returns no keys, only the total number of keys. */
export const COUNT_SCAN: ScanRange = { from: 0, count: 0 };
const CLEAR_BATCH_KEYS = 1000;

export interface TableTxnDeps {
  readonly tableId: number;
  readonly state: SlotState;
  readonly nowMs: number;
  /** Returns whether the table's key count has been loaded into the state. */
  isCounted(): boolean;
  /**
   * Returns the Raft group that owns a position: a hash slot or, in a table that is sharded by key name, a
   * name.
   */
  groupOf(position: Position): number;
  groupOfKey(key: Buffer): number;
  /** Whether keyspace events must be recorded. */
  readonly keyspaceEventsEnabled: boolean;
  readonly featureLevel: number;
  /** Reads an internal record of the coordinator slot, such as a script. */
  readInternal(name: string): Buffer | undefined;
  /** Returns the storage transaction of the same attempt for another table. */
  txnForTable(tableId: number): TableTxn;
}

/** A page fault that identifies the table whose data is not loaded. */
export class TableFault extends PageFault {
  constructor(
    readonly tableId: number,
    needs: readonly PageNeed[],
  ) {
    super(needs, true);
  }
}

export class TableTxn extends WriteTxn {
  constructor(private readonly deps: TableTxnDeps) {
    super(
      deps.state,
      deps.nowMs,
      new LoadProgress(Number.POSITIVE_INFINITY),
      { index: NO_ENTRY, allocated: 0 },
      deps.keyspaceEventsEnabled,
      deps.featureLevel,
    );
    this.reset();
  }

  override put(key: Buffer, record: KeyRecord): void {
    const generation = generationOf(record);
    const isInOtherSlot =
      generation !== undefined && this.deps.groupOf(generation.originPosition) !== this.deps.groupOfKey(key);
    super.put(key, isInOtherSlot ? copyRecord(this, record, key) : record);
  }

  /**
   * Calls `run`, which uses this transaction, and rethrows any page fault as a `TableFault` for this table.
   */
  withTableFaults<Result>(run: () => Result): Result {
    try {
      return run();
    } catch (error) {
      if (!(error instanceof PageFault) || error instanceof TableFault) throw error;
      throw new TableFault(this.deps.tableId, error.needs);
    }
  }

  copyInto(tableId: number, from: Buffer, to: Buffer, options: CopyIntoOptions): boolean {
    const destination = this.deps.txnForTable(tableId);
    const record = this.get(from);
    if (record === undefined) return false;
    const destinationExists = destination.withTableFaults(() => destination.get(to)) !== undefined;
    if (destinationExists && !options.mayReplace) return false;
    destination.put(to, copyRecord(crossTablePageHandle(this, destination), record, to));
    destination.publish({ key: to, eventClass: 'n', event: 'new' });
    destination.publish({ key: to, eventClass: 'g', event: options.event });
    return true;
  }

  override internal(name: string): Buffer | undefined {
    return this.deps.readInternal(name);
  }

  /**
   * Does nothing. A script may access any key, because the transaction locks every key that an attempt turns
   * out to need.
   */
  override claimKeys(): void {}

  /** Only the coordinator runs the commands, so they may use any cursor that it remembers. */
  override get avoidsLocalState(): boolean {
    return false;
  }

  override putInternal(): never {
    throw new CommandError(NEEDS_WHOLE_TABLE);
  }

  /** Returns the table's key count. Throws a page fault until the counts of the slots are loaded. */
  override size(): number {
    if (!this.deps.isCounted()) throw new PageFault([{ kind: 'range', scanRange: COUNT_SCAN }]);
    return super.size();
  }

  /**
   * Deletes the keys one by one instead of clearing the table, because keys that other clients add while the
   * transaction commits must survive.
   */
  override clear(): void {
    const start = this.isByRange ? '' : 0;
    const keys: Buffer[] = [];
    for (let from: ScanPosition | undefined = start; from !== undefined;) {
      const page: ScanPage = this.scan({ from, count: CLEAR_BATCH_KEYS });
      for (const { key } of page.keys) keys.push(key);
      from = page.next;
    }
    // A fault repeats the whole command, so everything is loaded before the first deletion.
    this.prefetch(keys);
    for (const key of keys) this.delete(key);
    this.dropsIndexes = true;
  }
}

/** Returns a page handle that reads from one table and writes to another. */
function crossTablePageHandle(from: PageWriter, to: PageWriter): PageWriter {
  return {
    limits: to.limits,
    recordsSizes: to.recordsSizes,
    readPage: (at) => from.readPage(at),
    isFullyCached: (generation) => from.isFullyCached(generation),
    prefetchPages: (generation, pages) => from.prefetchPages(generation, pages),
    willRead: (entries) => from.willRead(entries),
    writePage: (at, content, newFrom) => to.writePage(at, content, newFrom),
    newGeneration: (key) => to.newGeneration(key),
  };
}
