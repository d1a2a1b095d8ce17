/**
 * Loads the items of an RDB file or full sync into the target tables, by converting each value to ordinary
 * write commands.
 *
 * An *item* is one event from the streaming RDB parser. A key arrives as `key`, then its value in `part`
 * items, and then `valueEnd`. A *table* is a Talus keyspace; `tableOf` maps each Redis database number to a
 * table, or to undefined if the database is not imported.
 */
import { formatKey, type RdbItem } from '../../rdb/file-reader.js';
import { Input } from '../../rdb/input.js';
import { MODULE_TYPE, readModuleId } from '../../rdb/module-value.js';
import { type Argv, argToBuffer } from '../client/command-encoding.js';
import type { DatabaseToTable } from '../source/command-translator.js';
import type { ImportTarget } from '../target/import-target.js';
import { commandName } from '../target/key-finder.js';
import type { TargetTables } from '../target/target-tables.js';
import { ValueCommands } from './value-commands.js';

export interface RdbLoaderDeps {
  readonly target: ImportTarget;
  readonly tables: TargetTables;
  readonly tableOf: DatabaseToTable;
  /** If true, the tables may already contain keys (`--merge`). */
  readonly mayMerge: boolean;
  readonly skipsModules: boolean;
  report(text: string): void;
}

/** Maximum number of skipped keys that are reported individually. */
const REPORTED_SKIPS_MAX = 100;
const VALKEY_FILTER_TYPE = 'bloomfltr';

export class RdbLoader {
  keys = 0;
  /** The number of keys in databases that are not being imported. */
  keysInOtherDatabases = 0;
  /** The number of keys whose type Talus does not support. */
  keysSkipped = 0;
  /** The number of replicated commands that Talus does not support. */
  commandsSkipped = 0;
  /** True once a filter of valkey-bloom has been skipped, in any database. */
  hasSkippedValkeyFilter = false;
  private skipCount = 0;
  private table: string | undefined;
  private readonly valueCommands: ValueCommands;

  constructor(private readonly deps: RdbLoaderDeps) {
    this.valueCommands = new ValueCommands(deps.mayMerge, (what) => this.reportSkipped(what));
    this.table = deps.tableOf(0);
  }

  async loadItem(item: RdbItem): Promise<void> {
    switch (item.kind) {
      case 'database':
        this.table = this.deps.tableOf(item.number);
        return;
      case 'library':
        return this.deps.tables.changeFunctions(['FUNCTION', 'LOAD', item.code]);
      case 'module':
      case 'array':
        return this.skipItem(item);
      case 'empty':
        if (this.table !== undefined) this.reportSkipped(`key ${formatKey(item.key)} is an empty collection`);
        return;
      case 'key':
        if (this.table === undefined) this.keysInOtherDatabases += 1;
        else await this.deps.tables.prepare(this.table);
        return this.write(this.valueCommands.begin(item.key, item.expireAtMs));
      case 'part':
        return this.write(this.valueCommands.add(item.part));
      case 'valueEnd':
        if (this.table !== undefined) this.keys += 1;
        return this.write(this.valueCommands.end());
    }
  }

  private async write(commands: Iterable<Argv>): Promise<void> {
    const { table: database } = this;
    if (database === undefined) return;
    for (const argv of commands) await this.deps.target.add({ database, argv });
  }

  /** Skips a replicated command that the target does not support. Throws unless `--skip-modules` is set. */
  skipCommand(argv: Argv): void {
    const key = argv[1] === undefined ? '' : ` ${formatKey(argToBuffer(argv[1]))}`;
    const description = `${String(argv[0]).toUpperCase()}${key}`;
    if (!this.deps.skipsModules)
      throw new Error(
        `the source executed ${description}, which Talus does not support: use --skip-modules to skip such commands`,
      );
    this.commandsSkipped += 1;
    this.hasSkippedValkeyFilter ||= loadsValkeyFilter(argv);
    this.reportSkipped(description);
  }

  private skipItem(item: UnsupportedItem): void {
    const { skipsModules, report } = this.deps;
    if (item.key === undefined)
      return report(`skipped auxiliary data of module ${(item as { module: string }).module}`);
    this.hasSkippedValkeyFilter ||= item.kind === 'module' && item.module === VALKEY_FILTER_TYPE;
    if (this.table === undefined) {
      this.keysInOtherDatabases += 1;
      return;
    }
    this.keysSkipped += 1;
    if (!skipsModules)
      throw new Error(`${describeUnsupportedKey(item)}: use --skip-modules to skip such keys`);
    this.reportSkipped(describeUnsupportedKey(item));
  }

  private reportSkipped(reason: string): void {
    this.skipCount += 1;
    if (this.skipCount <= REPORTED_SKIPS_MAX) this.deps.report(`skipped: ${reason}`);
    if (this.skipCount === REPORTED_SKIPS_MAX) this.deps.report('further skipped items will not be listed');
  }
}

function loadsValkeyFilter(argv: Argv): boolean {
  const name = commandName(argv);
  if (!name.startsWith('restore')) return name === 'bf.load';
  const payload = new Input(argToBuffer(argv[3]!));
  return payload.u8() === MODULE_TYPE && readModuleId(payload).module === VALKEY_FILTER_TYPE;
}

type UnsupportedItem = RdbItem & { kind: 'array' | 'module' };

/** Describes a key whose type is not supported. */
export function describeUnsupportedKey(item: UnsupportedItem): string {
  const description = item.kind === 'array' ? 'an array' : `a value of module ${item.module}`;
  return `key ${formatKey(item.key!)} is ${description}, which Talus does not support`;
}
