/**
 * Gives a transaction's commands access to the other numbered databases, and to this node's subscribers and libraries.
 *
 * The id of an attempt names its tables. A request that turns out to need the other databases therefore starts over, in
 * an attempt that has them all.
 */
import { databaseNumber } from '../../cluster/databases.js';
import { DEFAULT_TABLE_ID, type TableInfo } from '../../cluster/topology.js';
import { type Journal, type LibraryStateCell, PageFault, type Surroundings } from '../../slot/model/txn.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { LibraryStates } from './library-states.js';
import type { TableTxn } from './table-txn.js';

export interface SurroundingsNode {
  readonly libraryStates: LibraryStates;
  countReceivers(channel: Buffer, isSharded: boolean): number;
}

export interface SurroundingsDeps {
  readonly node: SurroundingsNode;
  readonly topology: TopologyView;
  readonly journal: Journal;
  /** The slot to which the current request was sent. */
  anchor(): { readonly tableId: number; readonly groupId: number };
  mayUse(tableId: number): boolean;
  txnForTable(tableId: number): TableTxn;
}

/** The command needs a database that its attempt may not use. */
export class DatabasesFault extends PageFault {
  constructor() {
    super([{ kind: 'log' }], true);
  }
}

export class TableSurroundings implements Surroundings {
  constructor(
    private readonly deps: SurroundingsDeps,
    private readonly txn: TableTxn,
  ) {}

  get tableId(): number {
    return this.txn.table.tableId;
  }

  get isNumbered(): boolean {
    return databaseNumber(this.txn.table) !== undefined;
  }

  get databaseId(): number {
    return databaseNumber(this.txn.table) ?? this.tableId;
  }

  /** A database that is being restored is left out until it is complete. */
  get databaseIds(): readonly number[] {
    const isUsable = ({ tableId, restoreId }: TableInfo): boolean =>
      restoreId === undefined || tableId === this.tableId;
    return this.databases.filter(isUsable).map(({ tableId }) => tableId);
  }

  private get databases(): readonly TableInfo[] {
    return this.isNumbered ? numberedDatabases(this.deps.topology) : [this.txn.table];
  }

  knowsTable(tableId: number): boolean {
    const { topology } = this.deps;
    return topology.tableById(tableId) !== undefined || topology.isTableDropped(tableId);
  }

  ownRecord(name: string): Buffer | undefined {
    const { tableId, groupId } = this.deps.anchor();
    return this.txn.internalInSlot(name, tableId === this.tableId ? groupId : undefined);
  }

  record(tableId: number, name: string): Buffer | undefined {
    return this.open(tableId).internalInSlot(name);
  }

  putRecord(tableId: number, name: string, value: Buffer | undefined): void {
    const txn = this.open(tableId);
    txn.withTableFaults(() => txn.putInternal(name, value));
  }

  clearOtherDatabases(): void {
    const others = this.databases.filter(({ tableId }) => tableId !== this.tableId);
    this.txn.clearAfterCommand(others.map(({ tableId }) => this.open(tableId)));
  }

  countReceivers(channel: Buffer, isSharded: boolean): number {
    return this.deps.node.countReceivers(channel, isSharded);
  }

  libraryState(name: string): LibraryStateCell {
    const owner = this.isNumbered ? DEFAULT_TABLE_ID : this.tableId;
    return this.deps.node.libraryStates.cell(`${owner} ${name}`, this.deps.journal);
  }

  private open(tableId: number): TableTxn {
    if (tableId !== this.tableId && !this.deps.mayUse(tableId)) throw new DatabasesFault();
    return this.deps.txnForTable(tableId);
  }
}

export function numberedDatabases({ topology }: TopologyView): readonly TableInfo[] {
  const tables = topology.tables.filter((table) => databaseNumber(table) !== undefined);
  return tables.sort((a, b) => databaseNumber(a)! - databaseNumber(b)!);
}
