/**
 * Translates the commands in a master's replication stream into actions on the import target, which is the
 * Talus cluster that receives the data. Each imported Redis database maps to a *table*, a Talus keyspace.
 *
 * Transactions are split into their commands. This is safe because the target needs no ordering across its
 * shards during an import, and the import only stops between transactions. Pub/Sub messages are ignored. A
 * command that cannot be reproduced, because it involves a database that is not imported or swaps two
 * databases, triggers a new full sync.
 */
import type { Argv } from '../client/command-encoding.js';
import type { Write } from '../target/import-target.js';
import { commandName } from '../target/key-finder.js';
import { toClientCommands } from './master-only-commands.js';

/** Both bounds are inclusive. */
type HashSlotRange = readonly [first: number, last: number];

export type ImportAction =
  /** Executes a write. `into` is a second table that the command writes to. */
  | { readonly kind: 'write'; readonly write: Write; readonly into?: string }
  /** Deletes all keys of a table or, if `database` is undefined, of all imported tables. */
  | { readonly kind: 'flush'; readonly database: string | undefined }
  /**
   * Deletes the keys in these hash slots, as a cluster node does after the hash slots have been migrated
   * away.
   */
  | { readonly kind: 'flushSlots'; readonly ranges: readonly HashSlotRange[] }
  /** Changes the function libraries. They are global in Redis, so the change applies to all tables. */
  | { readonly kind: 'functions'; readonly argv: Argv }
  /** Restarts the import with a new full sync. */
  | { readonly kind: 'restart'; readonly reason: string };

/** Maps a source database to its target table. Returns undefined if the database is not imported. */
export type DatabaseToTable = (database: number) => string | undefined;

/** Commands that do not change any data that is imported. */
const IGNORED: ReadonlySet<string> = new Set(['ping', 'replconf', 'publish', 'spublish', 'script']);
/**
 * Commands that change search indexes or aliases, including the internal forms that RediSearch replicates. The import
 * reads the definitions from the source instead (`index-import.ts`).
 */
const INDEX_COMMAND = /^_?ft\._?(?:create|alter|drop|alias)/;
/** Multi-key commands that are split into one command per key, with their number of arguments per key. */
const ARGS_PER_KEY: Readonly<Record<string, number>> = { del: 1, unlink: 1, mset: 2 };
const SINGLE_KEY_NAMES: Readonly<Record<string, string>> = { mset: 'SET' };

export class CommandTranslator {
  /** True between MULTI and EXEC. */
  isInTransaction = false;
  private database = 0;

  constructor(private readonly tableOf: DatabaseToTable) {}

  /**
   * Resets the state and sets the current database. A negative number means that none is selected, in which
   * case the source sends SELECT before its first command.
   */
  reset(database: number): void {
    this.database = Math.max(0, database);
    this.isInTransaction = false;
  }

  /** Returns true if the command changes data. Messages do not, and Sentinel publishes one every two seconds. */
  isClientWrite(argv: Argv): boolean {
    const name = commandName(argv);
    return !IGNORED.has(name) && !['select', 'multi', 'exec'].includes(name);
  }

  *translate(argv: Argv): Generator<ImportAction> {
    const name = commandName(argv);
    const table = this.tableOf(this.database);
    if (IGNORED.has(name) || INDEX_COMMAND.test(name)) return;
    if (name === 'select') this.database = Number(argv[1]);
    else if (name === 'multi') this.isInTransaction = true;
    else if (name === 'exec') this.isInTransaction = false;
    else if (name === 'flushall') yield { kind: 'flush', database: undefined };
    else if (name === 'swapdb') yield* this.translateSwapDb(Number(argv[1]), Number(argv[2]));
    else if (name === 'move') yield* this.translateMove(argv, Number(argv[2]), ['UNLINK', argv[1]!]);
    else if (name === 'function') yield { kind: 'functions', argv };
    else if (name === 'copy') yield* this.translateCopy(argv);
    else if (name === 'cluster' || name === 'trimslots') yield* translateSlotFlush(argv);
    else if (table === undefined) return;
    else if (name === 'flushdb') yield { kind: 'flush', database: table };
    else if (ARGS_PER_KEY[name] !== undefined) yield* splitByKey(table, argv, ARGS_PER_KEY[name]);
    else for (const command of toClientCommands(argv)) yield write(table, command);
  }

  private *translateSwapDb(first: number, second: number): Generator<ImportAction> {
    if (this.tableOf(first) === undefined && this.tableOf(second) === undefined) return;
    yield { kind: 'restart', reason: `the source swapped databases ${first} and ${second}` };
  }

  /**
   * Translates `COPY source destination [DB number] [REPLACE]`, whose options may be in any order. The target
   * table may have a different name than the source database.
   */
  private *translateCopy(argv: Argv): Generator<ImportAction> {
    const at = argv.findIndex((arg, index) => index > 2 && String(arg).toLowerCase() === 'db');
    const to = at < 0 ? this.database : Number(argv[at + 1]);
    if (to !== this.database) return yield* this.translateMove(argv, to, undefined);
    const table = this.tableOf(to);
    if (table !== undefined) yield write(table, at < 0 ? argv : argv.toSpliced(at, 2));
  }

  /**
   * Translates a command that moves or copies a key to database `to`. `fallback` is executed instead if that
   * database is not imported.
   */
  private *translateMove(argv: Argv, to: number, fallback: Argv | undefined): Generator<ImportAction> {
    const from = this.tableOf(this.database);
    const target = this.tableOf(to);
    if (from !== undefined && target !== undefined) yield { ...write(from, argv), into: target };
    else if (from !== undefined && fallback !== undefined) yield write(from, fallback);
    else if (target !== undefined)
      yield {
        kind: 'restart',
        reason: `a key was moved or copied into database ${to} from a database that is not being imported`,
      };
  }
}

/**
 * Translates Redis's `TRIMSLOTS RANGES count first last ...` and Valkey's `CLUSTER FLUSHSLOT slot`. Other
 * CLUSTER subcommands do not change keys.
 */
function* translateSlotFlush(argv: Argv): Generator<ImportAction> {
  const slotAt = (at: number): number => Number(String(argv[at]));
  if (commandName(argv) === 'trimslots') {
    const ranges = Array.from(
      { length: slotAt(2) },
      (_, i): HashSlotRange => [slotAt(3 + 2 * i), slotAt(4 + 2 * i)],
    );
    yield { kind: 'flushSlots', ranges };
  } else if (String(argv[1]).toLowerCase() === 'flushslot')
    yield { kind: 'flushSlots', ranges: [[slotAt(2), slotAt(2)]] };
}

function write(database: string, argv: Argv): ImportAction & { kind: 'write' } {
  return { kind: 'write', write: { database, argv } };
}

function* splitByKey(table: string, argv: Argv, argsPerKey: number): Generator<ImportAction> {
  const name = SINGLE_KEY_NAMES[commandName(argv)] ?? argv[0]!;
  for (let at = 1; at < argv.length; at += argsPerKey)
    yield write(table, [name, ...argv.slice(at, at + argsPerKey)]);
}
