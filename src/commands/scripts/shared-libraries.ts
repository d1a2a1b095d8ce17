/**
 * Makes the numbered databases share one set of function libraries (docs/internals/transactions.md#function-libraries).
 * Every slot has a copy, so a call needs no other slot, and a change is a transaction over all of them.
 *
 * A database that is new, restored or from an earlier release has not received the others' libraries yet, and they lack
 * its own. The first command that could tell merges them. Where two libraries conflict, each database keeps the one that
 * it has, until that is replaced or deleted.
 *
 * Without `View.surroundings`, as for a logged command of an earlier release, only the slot's own record is used.
 */
import { hasFlag, ONE_DATABASE } from '../../slot/model/call-flags.js';
import {
  SHARING_RECORD,
  type Surroundings,
  type Txn,
  type View,
  type WriteContext,
} from '../../slot/model/txn.js';
import { CommandError } from '../core/command-spec.js';
import {
  findFunction,
  LIBRARIES_RECORD,
  type LoadedLibrary,
  parseLibraries,
  toLibrariesRecord,
} from './function-libraries.js';
import type { Script, ScriptEngine } from './script-engine.js';

type Libraries = readonly LoadedLibrary[];

/** It is stored as JSON next to the libraries, if there are any. */
interface Sharing {
  /** The databases whose libraries have been merged. */
  readonly tableIds: readonly number[];
  /** A random number for each library, which changes whenever the library is loaded. */
  readonly loadIds: readonly (readonly [name: string, id: number])[];
}

const NOT_SHARED: Sharing = { tableIds: [], loadIds: [] };
const sharingCache = new WeakMap<Buffer, Sharing>();

export interface LibraryChange {
  /** The libraries that remain in the command's own database, including the loaded ones. */
  readonly libraries: Libraries;
  readonly loaded?: Libraries;
  /** Whether it also removes the libraries that only other databases have. */
  readonly flushes?: boolean;
}

export function loadLibraries(view: View, engine: ScriptEngine): Libraries {
  const { surroundings } = view;
  if (surroundings === undefined) return parseLibraries(view.internal(LIBRARIES_RECORD), engine);
  const { tableIds } = parseSharing(surroundings.ownRecord(SHARING_RECORD));
  if (surroundings.databaseIds.every((tableId) => tableIds.includes(tableId)))
    return parseLibraries(surroundings.ownRecord(LIBRARIES_RECORD), engine);
  const copies = new Copies(surroundings, engine);
  // This spares later commands the other databases.
  if (copies.own.length > 0 && surroundings.databaseIds.length > 1) copies.store();
  return copies.own;
}

export function lookUpFunction(view: View, name: string, engine: ScriptEngine): Script | undefined {
  const { surroundings } = view;
  const found =
    (surroundings && findFunction(parseLibraries(surroundings.ownRecord(LIBRARIES_RECORD), engine), name)) ??
    findFunction(loadLibraries(view, engine), name);
  if (found === undefined) return undefined;
  const { library } = found;
  const script = { code: library.code, functionName: found.name };
  if (surroundings === undefined) return script;
  const { loadIds } = parseSharing(surroundings.ownRecord(SHARING_RECORD));
  const loadId = loadIds.find(([loaded]) => loaded === library.name)?.[1];
  return { ...script, state: { cell: surroundings.libraryState(library.name), loadId } };
}

/** `change` is given a function that returns the current libraries. */
export function changeLibraries(
  txn: Txn,
  context: WriteContext,
  engine: ScriptEngine,
  change: (current: () => Libraries) => LibraryChange,
): void {
  const { surroundings } = txn;
  if (surroundings === undefined)
    return txn.putInternal(
      LIBRARIES_RECORD,
      toLibrariesRecord(change(() => loadLibraries(txn, engine)).libraries),
    );
  if (hasFlag(context, ONE_DATABASE) && surroundings.isNumbered)
    throw new CommandError(
      'NOPERM the numbered databases share their functions, so only a user of all databases can change them',
    );
  const copies = new Copies(surroundings, engine);
  copies.apply(
    change(() => copies.own),
    context.random.u32(),
  );
  copies.store();
}

/** The libraries of each database, once it has received what it lacks. */
class Copies {
  private readonly byTable = new Map<number, Libraries>();
  private readonly loadIds = new Map<string, number>();

  constructor(
    private readonly surroundings: Surroundings,
    engine: ScriptEngine,
  ) {
    for (const tableId of surroundings.databaseIds) {
      const { tableIds, loadIds } = parseSharing(surroundings.record(tableId, SHARING_RECORD));
      // A change would miss that database's copy.
      if (!tableIds.every((other) => surroundings.knowsTable(other)))
        throw new CommandError('TRYAGAIN this node has not learned of a new database yet');
      for (const [name, id] of loadIds) this.loadIds.set(name, id);
      this.byTable.set(tableId, parseLibraries(surroundings.record(tableId, LIBRARIES_RECORD), engine));
    }
    this.merge();
  }

  get own(): Libraries {
    return this.byTable.get(this.surroundings.tableId)!;
  }

  apply({ libraries, loaded = [], flushes }: LibraryChange, loadId: number): void {
    const names = new Set(
      [...this.own.filter((library) => !libraries.includes(library)), ...loaded].map(({ name }) => name),
    );
    for (const [tableId, others] of this.byTable)
      this.byTable.set(tableId, flushes ? [] : others.filter(({ name }) => !names.has(name)));
    this.byTable.set(this.surroundings.tableId, libraries);
    for (const { name } of loaded) this.loadIds.set(name, loadId);
    this.merge();
  }

  store(): void {
    const { surroundings, byTable } = this;
    for (const [tableId, libraries] of byTable) {
      const sharing: Sharing = {
        tableIds: [...byTable.keys()],
        loadIds: [...this.loadIds].filter(([loaded]) => libraries.some(({ name }) => name === loaded)),
      };
      const record = toLibrariesRecord(libraries);
      surroundings.putRecord(tableId, LIBRARIES_RECORD, record);
      surroundings.putRecord(tableId, SHARING_RECORD, record && Buffer.from(JSON.stringify(sharing)));
    }
  }

  private merge(): void {
    const all = [...this.byTable.values()].flat();
    for (const [tableId, own] of this.byTable) {
      const merged = [...own];
      const names = new Set(own.flatMap(namesOf));
      for (const library of all) {
        if (names.has(library.name) || namesOf(library).some((name) => names.has(name))) continue;
        merged.push(library);
        for (const name of namesOf(library)) names.add(name);
      }
      this.byTable.set(
        tableId,
        merged.sort((a, b) => (a.name < b.name ? -1 : 1)),
      );
    }
  }
}

/** Returns the names that no other library of the same database may have. */
function namesOf({ name, functions }: LoadedLibrary): readonly string[] {
  return [name, ...functions.map((registered) => `${registered.name.toLowerCase()}()`)];
}

function parseSharing(record: Buffer | undefined): Sharing {
  return record === undefined
    ? NOT_SHARED
    : sharingCache.getOrInsertComputed(record, () => JSON.parse(record.toString()));
}
