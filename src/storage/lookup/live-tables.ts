/**
 * The table files of which a LevelDB database consists, and the memory of their indexes.
 *
 * The tables form *runs*, in each of which they are sorted and do not overlap. Each table of level 0 is a run, and so is
 * each further level. The first run that has a key has its newest version.
 */
import type { TableChanges } from '../engine/level-manifest.js';
import { compareWithKey, SortedKeys } from './sorted-keys.js';
import { Table } from './table.js';

const LEVELS = 7;

export class Run {
  private largestKeys: SortedKeys | undefined;

  constructor(readonly tables: readonly Table[]) {}

  /** Returns the number of tables that end before the key. */
  countBelow(key: Buffer): number {
    this.largestKeys ??= SortedKeys.of(this.tables.map(({ largest }) => largest));
    return this.largestKeys.countBelow(key);
  }

  /** Returns the table whose range includes the key. */
  find(key: Buffer): Table | undefined {
    const at = this.countBelow(key);
    if (at === this.tables.length) return undefined;
    const { smallest } = this.tables[at]!;
    return compareWithKey(smallest, 0, smallest.length, key) <= 0 ? this.tables[at] : undefined;
  }
}

export class LiveTables {
  /** From the newest to the oldest. A change replaces the array, so a search that holds it sees one point in time. */
  runs: readonly Run[] = [];
  private readonly levels = Array.from({ length: LEVELS }, () => new Run([]));
  private readonly byNumber = new Map<number, { readonly table: Table; readonly level: number }>();
  /** The tables that use memory, in the order in which the clock algorithm visits them. */
  private readonly loaded = new Set<Table>();
  memoryBytes = 0;
  memoryBytesMax = 0;

  has(table: Table): boolean {
    return this.byNumber.get(table.number)?.table === table;
  }

  apply(changes: TableChanges): void {
    const added = new Map<number, Table[]>();
    for (const [number, info] of changes) {
      const previous = this.byNumber.get(number);
      for (const level of [previous?.level, info?.level])
        if (level !== undefined && !added.has(level)) added.set(level, []);
      if (info === undefined) {
        previous?.table.discard();
        this.byNumber.delete(number);
        continue;
      }
      // A compaction may move a table to the next level as it is.
      const table = previous?.table ?? new Table(number, info, this.onResized);
      this.byNumber.set(number, { table, level: info.level });
      added.get(info.level)!.push(table);
    }
    for (const [level, tables] of added) {
      const kept = this.levels[level]!.tables.filter(({ number }) => !changes.has(number));
      this.levels[level] = new Run(kept.concat(tables).sort(level === 0 ? newestFirst : inKeyOrder));
    }
    const [first, ...others] = this.levels;
    const runs = [...first!.tables.map((table) => new Run([table])), ...others];
    this.runs = runs.filter(({ tables }) => tables.length > 0);
  }

  private readonly onResized = (table: Table, deltaBytes: number): void => {
    // A search may end after its table has been removed.
    if (!this.has(table)) return;
    this.memoryBytes += deltaBytes;
    if (table.memoryBytes === 0) return void this.loaded.delete(table);
    this.loaded.add(table);
    for (const other of this.loaded) {
      if (this.memoryBytes <= this.memoryBytesMax) break;
      if (!other.wasRecentlyUsed) other.unload();
      else if (this.loaded.delete(other)) this.loaded.add(other);
      other.wasRecentlyUsed = false;
    }
  };
}

function newestFirst(a: Table, b: Table): number {
  return b.number - a.number;
}

/** Earlier releases could leave the versions of a key in several tables of a level. The newer ones then come first. */
function inKeyOrder(a: Table, b: Table): number {
  const order = compareWithKey(a.smallest, 0, a.smallest.length, b.smallest);
  return order || b.firstSequence - a.firstSequence;
}
