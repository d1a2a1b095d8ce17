/**
 * The sequential specification: one server that runs one operation at a time. Transactions, scripts, WATCH, ACLs,
 * indexes and commands on two databases are modeled here, without any of the code that implements them.
 */
import { integer, type Reply } from '../../src/resp/reply.js';
import { show } from '../commands/harness.js';
import { isAllowed } from './acl.js';
import { type Indexes, runSearchCommand, summarizeSearchReply } from './indexes.js';
import { Keyspace } from './keyspace.js';
import {
  type Call,
  type Caller,
  type Command,
  isBlocking,
  keysOf,
  type Line,
  type Operation,
  type Transaction,
  type Watch,
} from './operations.js';
import { isSameInScript, isSameReply } from './replies.js';

export interface Expectation {
  matches(reply: Reply): boolean;
  describe(): string;
}

/** One step of the history of a table. A step without a command is a change that something else has caused. */
export interface Step {
  readonly previous: Step | undefined;
  readonly keyspace: Keyspace;
  readonly command?: { readonly line: Line; readonly reply: Reply };
}

interface TableModel {
  readonly latest: Step;
  readonly indexes: Indexes;
}

const ANYTHING: Expectation = { matches: () => true, describe: () => 'anything' };

export class Model {
  constructor(
    private nowMs: number,
    /** The tables whose contents are known. Any reply is accepted from the others. */
    readonly tables = new Map<string, TableModel>(),
    /** The watches whose keys have not changed. */
    private readonly intact = new Set<Watch>(),
  ) {}

  fork(): Model {
    return new Model(this.nowMs, new Map(this.tables), new Set(this.intact));
  }

  equals(other: Model): boolean {
    const isSameTable = ([name, { indexes }]: [string, TableModel]): boolean =>
      this.keyspace(name).differences(other.keyspace(name)).length === 0 &&
      JSON.stringify([...indexes]) === JSON.stringify([...other.indexes(name)]);
    return (
      this.intact.size === other.intact.size &&
      [...this.intact].every((watch) => other.intact.has(watch)) &&
      [...this.tables].every(isSameTable)
    );
  }

  keyspace(table: string): Keyspace {
    return this.tables.get(table)?.latest.keyspace ?? new Keyspace(this.nowMs);
  }

  indexes(table: string): Indexes {
    return this.tables.get(table)?.indexes ?? new Map();
  }

  addEmptyTable(table: string): void {
    const latest = { previous: undefined, keyspace: new Keyspace(this.nowMs) };
    this.tables.set(table, { latest, indexes: new Map() });
  }

  advance(ms: number): void {
    this.nowMs += ms;
    for (const table of this.tables.keys()) this.change(table, this.keyspace(table).advanced(ms));
  }

  remove(table: string, keys: readonly string[]): void {
    if (keys.length > 0) this.change(table, this.keyspace(table).run(['del', ...keys]).after);
  }

  endWatches(): void {
    this.intact.clear();
  }

  run(caller: Caller, operation: Operation): Expectation {
    if (operation.kind === 'multi') return this.runTransaction(caller, operation);
    if (operation.kind !== 'watch') return this.runCall(caller, operation);
    this.intact.add(operation);
    return exactly(/^\+OK$/);
  }

  private runTransaction(caller: Caller, { calls, watch }: Transaction): Expectation {
    const isIntact = watch === undefined || this.intact.delete(watch);
    if (!calls.every((call) => mayCall(caller, call))) return exactly(/^-EXECABORT/);
    return isIntact ? allOf(calls.map((call) => this.runCall(caller, call))) : exactly(/^nil$/);
  }

  private runCall(caller: Caller, call: Call): Expectation {
    if (!mayCall(caller, call)) return exactly(/^-(NOPERM|ERR wrong number of arguments)/);
    if (!this.tables.has(call.table)) return ANYTHING;
    if (call.kind === 'command') return this.runCommand(call, isSameReply);
    return allOf(
      call.commands.map((inner) =>
        mayCall(caller, inner) ? this.runCommand(inner, isSameInScript) : exactly(/^-.*ACL/),
      ),
    );
  }

  private runCommand({ table, line }: Command, isSame: typeof isSameReply): Expectation {
    if (line[0]!.startsWith('ft.')) return this.runSearch(table, line);
    const other = otherDatabaseOf(line);
    const reply = other === undefined ? this.runInTable(table, line) : this.copy(table, other, line);
    // A client stays blocked if its key gets a value of another type.
    const mayTimeOut = reply.kind === 'error' && isBlocking(line);
    return {
      matches: (actual) => isSame(line, reply, actual) || (mayTimeOut && actual.kind === 'null'),
      describe: () => show(reply),
    };
  }

  private runInTable(table: string, line: Line): Reply {
    const { reply, after } = this.keyspace(table).run(line);
    this.change(table, after, { line, reply });
    if (line[0]!.startsWith('flush')) this.setIndexes(table, new Map());
    return reply;
  }

  /** Runs `MOVE key db` or `COPY key key DB db [REPLACE]`. */
  private copy(from: string, to: string, [name, key, ...options]: Line): Reply {
    const record = this.keyspace(from).records.get(key!);
    if (record === undefined || (this.keyspace(to).records.has(key!) && !options.includes('replace')))
      return integer(0);
    this.change(to, this.keyspace(to).with(key!, record));
    if (name === 'move') this.remove(from, [key!]);
    return integer(1);
  }

  private runSearch(table: string, line: Line): Expectation {
    const effect = runSearchCommand(this.keyspace(table), this.indexes(table), line);
    if (effect.indexes !== undefined) this.setIndexes(table, effect.indexes);
    this.remove(table, effect.deleted ?? []);
    const { summary } = effect;
    return { matches: (actual) => summarizeSearchReply(line, actual) === summary, describe: () => summary };
  }

  private setIndexes(table: string, indexes: Indexes): void {
    this.tables.set(table, { ...this.tables.get(table)!, indexes });
  }

  private change(table: string, keyspace: Keyspace, command?: Step['command']): void {
    const { latest: previous, indexes } = this.tables.get(table)!;
    const changed = keyspace.differences(previous.keyspace);
    for (const watch of this.intact)
      if (watch.table === table && watch.keys.some((key) => changed.includes(key))) this.intact.delete(watch);
    const unchanged = (keys: readonly string[]): string[] => keys.filter((key) => !changed.includes(key));
    this.tables.set(table, {
      latest: { previous, keyspace, ...(command && { command }) },
      indexes: new Map([...indexes].map(([index, skipped]) => [index, unchanged(skipped)])),
    });
  }
}

/** Returns the destination table of a MOVE, or of a COPY into another database. */
export function otherDatabaseOf(line: Line): string | undefined {
  const number = line[0] === 'move' ? line[2] : line[0] === 'copy' && line[3] === 'db' ? line[4] : undefined;
  return number === '0' ? 'default' : number;
}

function mayCall({ isRestricted }: Caller, call: Call): boolean {
  if (!isRestricted) return true;
  return call.kind === 'script'
    ? isAllowed(call.via, call.declared)
    : isAllowed(call.line[0]!, keysOf(call.line));
}

function exactly(pattern: RegExp): Expectation {
  return { matches: (reply) => pattern.test(show(reply)), describe: () => `${pattern}` };
}

function allOf(parts: readonly Expectation[]): Expectation {
  return {
    matches: (reply) =>
      reply.kind === 'array' &&
      reply.items.length === parts.length &&
      parts.every((part, at) => part.matches(reply.items[at]!)),
    describe: () => `[${parts.map((part) => part.describe()).join(', ')}]`,
  };
}
