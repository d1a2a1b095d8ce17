/**
 * Turns the commands that a master sends its replicas into changes of the copy. Pure.
 *
 * Transactions are taken apart: the copy's slots need no order among them, and the copy ends only between transactions. Messages of channels are
 * ignored. What the copy can't do, because it lacks other databases or can't swap two, makes it begin again.
 */
import type { Argv } from '../client/command-encoding.js';
import type { Write } from '../target/import-target.js';
import { commandName } from '../target/key-finder.js';
import { toClientCommands } from './master-only-commands.js';

/** Both ends are included. */
type HashSlotRange = readonly [first: number, last: number];

export type ImportAction =
  /** `into` is another table that the command writes to. */
  | { readonly kind: 'write'; readonly write: Write; readonly into?: string }
  /** Deletes all keys of a table; undefined: of all tables that are copied. */
  | { readonly kind: 'flush'; readonly database: string | undefined }
  /** Deletes the keys of these hash slots, as a node of a cluster does when the slots have moved away. */
  | { readonly kind: 'flushSlots'; readonly ranges: readonly HashSlotRange[] }
  /** Changes functions, which belong to the whole server and so to all tables. */
  | { readonly kind: 'functions'; readonly argv: Argv }
  /** The copy has to be made anew. */
  | { readonly kind: 'restart'; readonly reason: string };

/** The table for the source's database; undefined: it isn't copied. */
export type DatabaseToTable = (database: number) => string | undefined;

/** Commands that concern only the source and its replicas. */
const IGNORED: ReadonlySet<string> = new Set(['ping', 'replconf', 'publish', 'spublish', 'script']);
/** Commands on many keys that are split into one for each key, and the words that each takes. */
const ARGS_PER_KEY: Readonly<Record<string, number>> = { del: 1, unlink: 1, mset: 2 };
const SINGLE_KEY_NAMES: Readonly<Record<string, string>> = { mset: 'SET' };

export class CommandTranslator {
  /** True between MULTI and EXEC. */
  isInTransaction = false;
  private database = 0;

  constructor(private readonly tableOf: DatabaseToTable) {}

  /** Sets the database of the next command. A number below 0 stands for none: the source then selects one before the first command. */
  reset(database: number): void {
    this.database = Math.max(0, database);
    this.isInTransaction = false;
  }

  /** Whether a client of the source has caused the command. */
  isClientWrite(argv: Argv): boolean {
    return !['ping', 'replconf', 'select'].includes(commandName(argv));
  }

  *translate(argv: Argv): Generator<ImportAction> {
    const name = commandName(argv);
    const table = this.tableOf(this.database);
    if (IGNORED.has(name)) return;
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

  /** COPY SOURCE DESTINATION [DB NUMBER] [REPLACE], these two in any order. The copy's databases may have other names. */
  private *translateCopy(argv: Argv): Generator<ImportAction> {
    const at = argv.findIndex((arg, index) => index > 2 && String(arg).toLowerCase() === 'db');
    const to = at < 0 ? this.database : Number(argv[at + 1]);
    if (to !== this.database) return yield* this.translateMove(argv, to, undefined);
    const table = this.tableOf(to);
    if (table !== undefined) yield write(table, at < 0 ? argv : argv.toSpliced(at, 2));
  }

  /** `left` is what to do when the key goes to a database that isn't copied. */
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

/** TRIMSLOTS RANGES COUNT FIRST LAST ... of Redis, and CLUSTER FLUSHSLOT SLOT of Valkey. Other subcommands of CLUSTER change no keys. */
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
