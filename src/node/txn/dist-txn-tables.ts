/**
 * The per-table state of a cross-slot transaction: the tables (Redis databases) that it uses, the rows that
 * it has read from each, and its uncommitted changes. A row is a storage engine entry: either a key's record
 * or one page of a large value.
 *
 * Commands are written to run against a single slot (shard). For each table, this file therefore builds a
 * temporary slot state whose engine fetches rows from the slots that own them. At the commit, it splits the
 * changes into one write set for each slot.
 *
 * A key belongs to its table, so the same name may exist in several tables. A command runs in the storage
 * transaction of its own table. If it also changes another table, as MOVE does, that change goes to the other
 * table's storage transaction. All storage transactions of one attempt are committed together.
 */

import type { TableInfo } from '../../cluster/topology.js';
import { positionOfRow } from '../../slot/engine/range-mapped-engine.js';
import { fromKeyName, keyInState, rowName } from '../../slot/model/key-encoding.js';
import { groupIdAt, groupIdOfKey, isByRange } from '../../slot/model/table-layout.js';
import type { KeyRecord, Notice, Savepoint } from '../../slot/model/txn.js';
import type { PageId } from '../../slot/state/pool/page-pool.js';
import { READ_AHEAD_BYTES_MAX } from '../../slot/state/pool/restarts.js';
import type { ScanCursors } from '../../slot/state/scan/cursors.js';
import { SlotState } from '../../slot/state/slot-state.js';
import { encodeWriteSet, type GenerationChanges, type WriteSet } from '../../slot/state/write-set.js';
import { invariant } from '../../util/assert.js';
import type { GroupKey, LocksByGroup } from '../routing/dist-txn.js';
import type { TopologyView } from '../topology/topology-view.js';
import { chunk } from './chunk.js';
import type { RecordMemory } from './record-memory.js';
import { type RemoteRowsDeps, RemoteRowsEngine, RowsUnavailable } from './remote-rows-engine.js';
import { TableTxn, type TableTxnDeps } from './table-txn.js';

/** Limit on the bytes that one transaction fetches from slots. */
export const FETCHED_BYTES_MAX = 67_108_864;
const READ_AHEAD_BATCH_PAGES = 64;
/** Thrown when the transaction has fetched more than `FETCHED_BYTES_MAX`. */
export class ReadLimitExceeded extends Error {
  override readonly name = 'ReadLimitExceeded';
}

export interface DistTxnTablesDeps extends Pick<RemoteRowsDeps, 'isLocked' | 'readRows'> {
  /** Returns the SCAN cursors that the table's transactions share, so that one can continue the scan of another. */
  cursorsOf(table: TableInfo): ScanCursors;
}

/**
 * The rows that one transaction has fetched, by table. The cache outlives an attempt, for as long as the
 * transaction keeps its locks. `txnId` is undefined for a read-only transaction that takes no locks.
 */
export class DistTxnTables {
  private readonly engines = new Map<number, RemoteRowsEngine>();
  private fetchedBytes = 0;
  private bytesAhead = 0;
  private isReadingAhead = false;
  private batchBytes = 0;
  private isFetchingBatches = false;

  constructor(
    private readonly txnId: string | undefined,
    private readonly topology: TopologyView,
    private readonly deps: DistTxnTablesDeps,
  ) {}

  /**
   * Returns a table. A transaction is started only if the coordinator's node knows all its tables
   * (`node/txn/dist-txn-manager.ts`).
   */
  get(tableId: number): TableInfo {
    return this.topology.tableById(tableId)!;
  }

  get featureLevel(): number {
    return this.topology.featureLevel;
  }

  tableOfGroup(groupId: number): TableInfo | undefined {
    return this.topology.locate(groupId)?.table;
  }

  keysIn(tableId: number, keys: readonly Buffer[]): readonly GroupKey[] {
    return keys.map((key) => ({ groupId: groupIdOfKey(this.get(tableId), key), key }));
  }

  /** Caches a record that was returned in the reply to a lock request. */
  cacheRecord(groupId: number, key: Buffer, row: Buffer | undefined): void {
    const table = this.tableOfGroup(groupId);
    if (table !== undefined) this.getEngine(table.tableId).cacheRow(rowName(key, isByRange(table)), row);
  }

  /**
   * Caches the records of the keys. They do not count toward the read limit, but are charged to `memory`, which throws
   * if they do not fit. After a failure, the transaction must end or call `clearCache`.
   */
  async fetchInBatches(locks: LocksByGroup, memory: RecordMemory): Promise<void> {
    this.isFetchingBatches = true;
    for (const [table, groups] of Map.groupBy([...locks], ([groupId]) => this.tableOfGroup(groupId))) {
      if (table === undefined) continue;
      const names = groups.flatMap(([, lock]) => [...lock.keys()]);
      const rowOf = (name: string): Buffer => keyInState(0, rowName(fromKeyName(name), isByRange(table)));
      for (let at = 0; at < names.length;) {
        const batch = names.slice(at, at + memory.batchKeys);
        at += batch.length;
        this.batchBytes = 0;
        await this.getEngine(table.tableId).getMany(batch.map(rowOf));
        memory.charge(this.batchBytes);
      }
    }
    this.isFetchingBatches = false;
  }

  /** Drops all cached rows. Called after the transaction has released its locks. */
  clearCache(): void {
    for (const engine of this.engines.values()) engine.clearCache();
    this.fetchedBytes = 0;
    this.bytesAhead = 0;
    this.isFetchingBatches = false;
  }

  /** Fetches pages that no command has asked for. They have their own limit, so that they fail no transaction. */
  async readAhead(state: SlotState, pages: readonly PageId[]): Promise<void> {
    this.isReadingAhead = true;
    try {
      for (const batch of chunk(pages, READ_AHEAD_BATCH_PAGES))
        if (this.bytesAhead < READ_AHEAD_BYTES_MAX) await state.loadPages(batch);
    } catch (error) {
      if (!(error instanceof RowsUnavailable)) throw error;
    } finally {
      this.isReadingAhead = false;
    }
  }

  /** Returns the keys that were read without a lock since the previous call. */
  takeUnlocked(): readonly GroupKey[] {
    return [...this.engines].flatMap(([tableId, engine]) =>
      this.keysIn(tableId, engine.takeUnlocked().map(fromKeyName)),
    );
  }

  newState(tableId: number): SlotState {
    const table = this.get(tableId);
    const options = { isByRange: isByRange(table), cursors: this.deps.cursorsOf(table) };
    return new SlotState(this.getEngine(tableId), () => 1, 1, { keys: 1 }, options);
  }

  private getEngine(tableId: number): RemoteRowsEngine {
    const existing = this.engines.get(tableId);
    if (existing !== undefined) return existing;
    const table = this.get(tableId);
    const engine = new RemoteRowsEngine(this.txnId, {
      ...this.deps,
      groupOf: (name) => groupIdAt(table, positionOfRow(keyInState(0, name), isByRange(table))!),
      onBytesFetched: (bytes) => {
        if (this.isFetchingBatches) this.batchBytes += bytes;
        else if (this.isReadingAhead) this.bytesAhead += bytes;
        else this.fetchedBytes += bytes;
        if (this.fetchedBytes > FETCHED_BYTES_MAX) throw new ReadLimitExceeded();
      },
    });
    this.engines.set(tableId, engine);
    return engine;
  }
}

/** The storage transactions of one attempt, by table. */
export class TableTxns {
  private readonly txns = new Map<number, TableTxn>();

  constructor(
    private readonly tables: DistTxnTables,
    private readonly deps: Pick<TableTxnDeps, 'nowMs' | 'keyspaceEventsEnabled' | 'readInternal'> & {
      isCounted(tableId: number): boolean;
      getState(tableId: number): SlotState;
      /**
       * The table of the coordinator slot. The transaction can read scripts and functions only from this
       * table.
       */
      readonly coordinatorTableId: number | undefined;
    },
  ) {}

  forTable(tableId: number): TableTxn {
    const existing = this.txns.get(tableId);
    if (existing !== undefined) return existing;
    const table = this.tables.get(tableId);
    const txn = new TableTxn({
      ...this.deps,
      readInternal: (name) =>
        tableId === this.deps.coordinatorTableId ? this.deps.readInternal(name) : undefined,
      tableId,
      featureLevel: this.tables.featureLevel,
      isCounted: () => this.deps.isCounted(tableId),
      state: this.deps.getState(tableId),
      groupOf: (position) => groupIdAt(table, position),
      groupOfKey: (key) => groupIdOfKey(table, key),
      txnForTable: (other) => this.forTable(other),
    });
    this.txns.set(tableId, txn);
    return txn;
  }

  /** The savepoint covers all tables, because one command may change two. */
  savepoint(): Savepoint {
    const savepoints = new Map([...this.txns.values()].map((txn) => [txn, txn.savepoint()]));
    return {
      release: () => {
        for (const savepoint of savepoints.values()) savepoint.release();
      },
      rollBack: () => {
        for (const txn of this.txns.values()) {
          const savepoint = savepoints.get(txn);
          if (savepoint === undefined) txn.reset();
          else savepoint.rollBack();
        }
      },
    };
  }

  get changedKeys(): readonly GroupKey[] {
    return [...this.txns].flatMap(([tableId, txn]) =>
      this.tables.keysIn(tableId, [...txn.toWriteSet().records.keys()].map(fromKeyName)),
    );
  }

  /** The groups of the tables that were flushed. Each has a write set, even if none of its keys has changed. */
  get flushedGroups(): readonly number[] {
    return [...this.txns].flatMap(([tableId, { dropsIndexes }]) =>
      dropsIndexes ? this.tables.get(tableId).groups.map(({ groupId }) => groupId) : [],
    );
  }

  /** Returns the encoded write set of each group, for its slot to apply, or undefined if they exceed `bytesMax`. */
  writeSets(bytesMax: number): ReadonlyMap<number, Buffer> | undefined {
    let bytesLeft = bytesMax;
    const writeSets = new Map<number, Buffer>();
    for (const [tableId, txn] of this.txns)
      for (const [groupId, groupChanges] of splitChangesByGroup(txn.toWriteSet(), this.tables.get(tableId))) {
        const writeSet = encodeWriteSet(groupChanges, bytesLeft);
        if (writeSet === undefined) return undefined;
        bytesLeft -= writeSet.length;
        writeSets.set(groupId, writeSet);
      }
    return writeSets;
  }

  get notices(): readonly { readonly table: TableInfo; readonly notices: readonly Notice[] }[] {
    return [...this.txns].map(([tableId, { notices }]) => ({ table: this.tables.get(tableId), notices }));
  }
}

interface MutableChanges extends WriteSet {
  readonly records: Map<string, KeyRecord | undefined>;
  readonly generations: GenerationChanges[];
}

/**
 * Splits changes by Raft group. `records` are the changed keys, and `generations` are the changed pages of
 * large values (a generation is one incarnation of such a value). Pages go to the group that owns the key for
 * which their generation was created (`originPosition`).
 */
function splitChangesByGroup(
  { records, generations, dropsIndexes }: WriteSet,
  table: TableInfo,
): ReadonlyMap<number, WriteSet> {
  const groups = new Map<number, MutableChanges>();
  if (dropsIndexes)
    for (const { groupId } of table.groups)
      groups.set(groupId, { records: new Map(), generations: [], dropsIndexes });
  for (const [name, record] of records) {
    const groupId = groupIdOfKey(table, fromKeyName(name));
    const groupChanges = groups.get(groupId) ?? { records: new Map(), generations: [] };
    groups.set(groupId, groupChanges);
    groupChanges.records.set(name, record);
  }
  for (const change of generations) {
    const groupChanges = groups.get(groupIdAt(table, change.generation.originPosition));
    invariant(
      groupChanges !== undefined,
      'a transaction modified pages in a slot in which it modified no key',
      { ...change.generation },
    );
    groupChanges.generations.push(change);
  }
  return groups;
}
