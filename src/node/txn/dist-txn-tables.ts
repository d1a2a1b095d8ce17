/**
 * The tables (Redis' databases) that a unit uses, each with the rows that the unit has read there.
 *
 * A key belongs to its table: the same name may be in several. A command runs on the transaction of its own table; what it does to another
 * one, as MOVE does, goes to that table's transaction. The transactions of one run are committed together.
 */

import type { TableInfo } from '../../cluster/topology.js';
import { positionOfRow } from '../../slot/engine/range-mapped-engine.js';
import { keyInState, keyOf, rowName } from '../../slot/model/key-encoding.js';
import { groupOf, groupOfKey, isByRange } from '../../slot/model/table-layout.js';
import type { KeyRecord, Notice } from '../../slot/model/txn.js';
import { SlotState } from '../../slot/state/slot-state.js';
import { type Changes, encodeEffects, type GenerationChanges } from '../../slot/state/write-set.js';
import { invariant } from '../../util/assert.js';
import type { KeyOfGroup } from '../routing/dist-txn.js';
import type { TopologyView } from '../topology/topology-view.js';
import { RemoteRowsEngine, type RemoteRowsHost } from './remote-rows-engine.js';
import { UnitTxn, type UnitTxnHost } from './table-txn.js';

/** Limit on the bytes that one unit fetches from slots. */
const SEEN_BYTES_MAX = 67_108_864;
/** The unit has fetched more than SEEN_BYTES_MAX. */
export class TooMuchSeen extends Error {}

export class UnitTables {
  private readonly rows = new Map<number, RemoteRowsEngine>();
  private seenBytes = 0;

  constructor(
    private readonly unit: string | undefined,
    private readonly topology: TopologyView,
    private readonly host: Pick<RemoteRowsHost, 'isLocked' | 'readRows'>,
  ) {}

  /** A unit names only tables that its home knows (dist-txn-manager.ts). */
  get(tableId: number): TableInfo {
    return this.topology.tableById(tableId)!;
  }

  ofGroup(groupId: number): TableInfo | undefined {
    return this.topology.place(groupId)?.table;
  }

  keysIn(tableId: number, keys: readonly Buffer[]): readonly KeyOfGroup[] {
    return keys.map((key) => ({ groupId: groupOfKey(this.get(tableId), key), key }));
  }

  /** Caches a record that came with the reply to a lock. */
  offer(groupId: number, key: Buffer, row: Buffer | undefined): void {
    const table = this.ofGroup(groupId);
    if (table !== undefined) this.rowsOf(table.tableId).offer(rowName(key, isByRange(table)), row);
  }

  /** Drops all cached rows, after the unit has released its locks. */
  forget(): void {
    for (const rows of this.rows.values()) rows.forget();
    this.seenBytes = 0;
  }

  /** The keys that were read without a lock since the last call. */
  takeUnlocked(): readonly KeyOfGroup[] {
    return [...this.rows].flatMap(([tableId, rows]) => this.keysIn(tableId, rows.takeUnlocked().map(keyOf)));
  }

  newState(tableId: number): SlotState {
    const options = { isByRange: isByRange(this.get(tableId)) };
    return new SlotState(this.rowsOf(tableId), () => 1, 1, { keys: 1 }, options);
  }

  private rowsOf(tableId: number): RemoteRowsEngine {
    const known = this.rows.get(tableId);
    if (known !== undefined) return known;
    const table = this.get(tableId);
    const rows = new RemoteRowsEngine(this.unit, {
      ...this.host,
      groupOf: (name) => groupOf(table, positionOfRow(keyInState(0, name), isByRange(table))!),
      sees: (bytes) => {
        this.seenBytes += bytes;
        if (this.seenBytes > SEEN_BYTES_MAX) throw new TooMuchSeen();
      },
    });
    this.rows.set(tableId, rows);
    return rows;
  }
}

/** The transactions of one run, by table. */
export class UnitTxns {
  private readonly txns = new Map<number, UnitTxn>();

  constructor(
    private readonly tables: UnitTables,
    private readonly host: Pick<UnitTxnHost, 'nowMs' | 'isFollowed' | 'internal'> & {
      isCounted(tableId: number): boolean;
      stateOf(tableId: number): SlotState;
      /** The home's table: the only one whose scripts and functions the unit can read. */
      readonly homeTableId: number | undefined;
    },
  ) {}

  of(tableId: number): UnitTxn {
    const known = this.txns.get(tableId);
    if (known !== undefined) return known;
    const table = this.tables.get(tableId);
    const txn = new UnitTxn({
      ...this.host,
      internal: (name) => (tableId === this.host.homeTableId ? this.host.internal(name) : undefined),
      tableId,
      isCounted: () => this.host.isCounted(tableId),
      state: this.host.stateOf(tableId),
      groupOf: (position) => groupOf(table, position),
      groupOfKey: (key) => groupOfKey(table, key),
      txnOf: (other) => this.of(other),
    });
    this.txns.set(tableId, txn);
    return txn;
  }

  /** Returns a function that rolls all tables back to this point: one command may change two. */
  savepoint(): () => void {
    const ways = new Map([...this.txns.values()].map((txn) => [txn, txn.savepoint()]));
    return () => {
      for (const txn of this.txns.values()) {
        const back = ways.get(txn);
        if (back === undefined) txn.begin();
        else back();
      }
    };
  }

  get changedKeys(): readonly KeyOfGroup[] {
    return [...this.txns].flatMap(([tableId, txn]) =>
      this.tables.keysIn(tableId, [...txn.changes().records.keys()].map(keyOf)),
    );
  }

  /** The encoded changes of each group, for its slot to apply. */
  effects(): ReadonlyMap<number, Buffer> {
    const effects = new Map<number, Buffer>();
    for (const [tableId, txn] of this.txns)
      for (const [groupId, own] of byGroup(txn.changes(), this.tables.get(tableId)))
        effects.set(groupId, encodeEffects(own));
    return effects;
  }

  get notices(): readonly { readonly table: TableInfo; readonly notices: readonly Notice[] }[] {
    return [...this.txns].map(([tableId, { notices }]) => ({ table: this.tables.get(tableId), notices }));
  }
}

interface OpenChanges {
  readonly records: Map<string, KeyRecord | undefined>;
  readonly lives: GenerationChanges[];
}

/** Splits changes by group. A generation's pages go to the group of their key. */
function byGroup({ records, lives }: Changes, table: TableInfo): ReadonlyMap<number, Changes> {
  const groups = new Map<number, OpenChanges>();
  for (const [name, record] of records) {
    const groupId = groupOfKey(table, keyOf(name));
    const own = groups.get(groupId) ?? { records: new Map(), lives: [] };
    groups.set(groupId, own);
    own.records.set(name, record);
  }
  for (const one of lives) {
    const own = groups.get(groupOf(table, one.generation.home));
    invariant(own !== undefined, 'a unit changed pages of a key that lies elsewhere', { ...one.generation });
    own.lives.push(one);
  }
  return groups;
}
