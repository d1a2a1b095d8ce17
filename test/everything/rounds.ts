/**
 * Generates rounds. In a round, a few clients each send a few pipelines at the same time. Most of their commands use
 * the same one or two keys, so that they conflict.
 */
import type { Random } from '../../src/runtime/random.js';
import { pick } from '../sim/scenario.js';
import { CommandSource } from './commands.js';
import { createIndex, DOCUMENTS, dropIndex, INDEX_NAMES, writeDocument } from './indexes.js';
import type { Model } from './model.js';
import {
  type Call,
  type Command,
  command,
  isScan,
  keysOf,
  type Line,
  type Operation,
  onlyReads,
  type Script,
  type Transaction,
  type Watch,
} from './operations.js';
import { type Feature, oneIn, type Plan, times, uses } from './plan.js';
import { queriesOf } from './queries.js';

export type Pipeline = readonly Operation[];
/** The pipelines of each client. A client sends a pipeline when it has the replies to the previous one. */
export type Round = readonly (readonly Pipeline[])[];

export interface RoundContext {
  readonly model: Model;
  /** The table that the clients select. */
  readonly table: string;
  readonly tables: readonly string[];
}

interface Context extends RoundContext {
  readonly hotKeys: readonly string[];
  /** With a single client, scans and searches have predictable results. */
  readonly isAlone: boolean;
}

export const CLIENTS = 3;
export const BLOCK_MS = 400;
export const SHORT_TTL_MS = 40;
export const DATABASES = ['default', '1'];
/** Each operation with an unknown outcome doubles the number of possible states, so a load has only a few. */
const LOAD_TRANSACTIONS = 3;

export class RoundGenerator {
  private readonly source: CommandSource;

  constructor(
    private readonly plan: Plan,
    private readonly random: Random,
  ) {
    this.source = new CommandSource(plan, random);
  }

  mixed(base: RoundContext): Round {
    const { random } = this;
    const clients = pick(random, [1, 2, CLIENTS, CLIENTS]);
    const hotKeys = times(1 + random.below(2), () => pick(random, this.source.keys));
    const context = { ...base, hotKeys, isAlone: clients === 1 };
    return times(clients, () => this.session(context));
  }

  /** Gives some keys and hash fields a short time to live. No key is used twice, because it may have expired. */
  expiring({ model, table }: RoundContext): Round {
    const { random } = this;
    const keyspace = model.keyspace(table);
    const candidates = [...keyspace.records.keys(), 'a'].filter((key) => !key.startsWith('{idle'));
    const ttl = `${SHORT_TTL_MS}`;
    const calls = [...new Set(times(3, () => pick(random, candidates)))].map((key) => {
      if (key === 'a') return command(table, ['set', key, 'brief', 'px', ttl]);
      const isOfFields = key.startsWith('h:') && oneIn(random, 2);
      const fields = ['fields', '4', 'a', '1', 'm100', 'color'];
      return command(table, isOfFields ? ['hpexpire', key, ttl, ...fields] : ['pexpire', key, ttl]);
    });
    return [[this.uses('transactions', 2) ? [{ kind: 'multi', table, calls }] : calls]];
  }

  /** Drops and creates an index among writes to its keys. */
  redefining({ table }: RoundContext): Round {
    const { random } = this;
    const index = pick(random, INDEX_NAMES);
    const writes = (): Line[] => times(random.below(2) * 2, () => writeDocument(random, index));
    const drop = pick(random, [[], [dropIndex(random, index)], [dropIndex(random, index)], [['flushdb']]]);
    const lines = [...writes(), ...drop, createIndex(random, index), ...writes()];
    const calls = lines.map((line) => command(table, line));
    return [[this.uses('transactions', 2) ? [{ kind: 'multi', table, calls }] : calls]];
  }

  /** Writes many documents, and creates their index if it is missing. */
  loading({ model, table }: RoundContext): Round {
    const { random } = this;
    const index = pick(random, ['doc:', 'json:']);
    const size = pick(random, [1, DOCUMENTS.all / LOAD_TRANSACTIONS, DOCUMENTS.all / LOAD_TRANSACTIONS]);
    const writes = times(LOAD_TRANSACTIONS, (batch): Pipeline => {
      const calls = times(size, (at) => command(table, writeDocument(random, index, batch * size + at)));
      return [{ kind: 'multi', table, calls }];
    });
    return [
      model.indexes(table).has(index) ? writes : [[command(table, createIndex(random, index))], ...writes],
    ];
  }

  /** Adds keys that no other command names. They share a slot, so that slots differ in size and number of keys. */
  idleKeys({ table }: RoundContext): Round {
    const { random } = this;
    const [count, bytes] = pick(random, [
      [2, 30_000],
      [10, 600],
      [100, 1],
    ]);
    const tag = `{idle${random.below(10)}}`;
    const pairs = times(count!, (at) => [tag + at, `${at}`.padEnd(bytes!, '.')]);
    return [[[command(table, ['msetnx', ...pairs.flat()])]]];
  }

  private uses(feature: Feature, odds: number): boolean {
    return uses(this.plan, this.random, feature, odds);
  }

  private session(context: Context): Pipeline[] {
    const { random } = this;
    const { table, hotKeys, isAlone } = context;
    const operations = times(1 + random.below(isAlone ? 7 : 3), () => this.operation(context));
    if (this.uses('watch', 3)) {
      const watch: Watch = { kind: 'watch', table, keys: hotKeys };
      const between = operations.filter(({ kind }) => kind !== 'multi').slice(0, random.below(2));
      const transaction = { ...this.transaction(context), watch };
      return oneIn(random, 3) ? [[watch, ...between, transaction]] : [[watch, ...between], [transaction]];
    }
    const blocking = this.uses('blocking', 2) && this.source.drawBlocking(hotKeys[0]!, BLOCK_MS, isAlone);
    if (blocking) operations.splice(-1, 1, command(table, blocking));
    return oneIn(random, 3) ? operations.map((operation) => [operation]) : [operations];
  }

  private operation(context: Context): Operation {
    const { random } = this;
    const { table, model, isAlone } = context;
    if (this.uses('transactions', 4) || this.uses('cross-table transactions', 6))
      return this.transaction(context);
    const indexes = [...model.indexes(table).keys()];
    if (isAlone && indexes.length > 0 && oneIn(random, 3))
      return command(table, pick(random, queriesOf(pick(random, indexes), random.u32())));
    const call = this.call(context, table, true);
    const needsMulti = !isAlone && call.kind === 'command' && isScan(call.line);
    return needsMulti ? { kind: 'multi', table, calls: [call] } : call;
  }

  private transaction(context: Context): Transaction {
    const { random } = this;
    const tables = this.uses('cross-table transactions', 2) ? context.tables : [context.table];
    // Stored scripts and functions can come from only one table.
    const scriptTable = pick(random, tables);
    const calls = times(1 + random.below(4), () => {
      const table = pick(random, tables);
      return this.call(context, table, table === scriptTable);
    });
    return { kind: 'multi', table: context.table, calls };
  }

  private call(context: Context, table: string, mayBeScript: boolean): Call {
    const { random } = this;
    if (mayBeScript && (this.uses('scripts', 5) || this.uses('undeclared keys', 5)))
      return this.script(context, table);
    const areKnown = DATABASES.every((name) => context.model.tables.has(name));
    if (areKnown && DATABASES.includes(table) && this.uses('databases', 8)) {
      const [key, other] = [pick(random, context.hotKeys), table === 'default' ? '1' : '0'];
      const copy = ['copy', key, key, 'db', other];
      return command(table, pick(random, [['move', key, other], copy, [...copy, 'replace']]));
    }
    return this.command(context, table);
  }

  private script(context: Context, table: string): Script {
    const { random } = this;
    const commands = times(1 + random.below(3), () => this.command(context, table));
    const keys = commands.flatMap(({ line }) => keysOf(line));
    const partial = [[], keys.slice(0, 1), [pick(random, this.source.keys)], [`{${keys[0]}}lock`]];
    return {
      kind: 'script',
      table,
      commands,
      declared: this.uses('undeclared keys', 1) ? pick(random, [keys, ...partial]) : keys,
      via: pick(random, ['eval', 'eval', 'eval', 'evalsha', 'fcall'] as const),
      // As in Redis, read-only scripts may not call PFCOUNT.
      isReadOnly: commands.every((one) => onlyReads(one) && one.line[0] !== 'pfcount') && oneIn(random, 2),
      variant: random.below(20),
    };
  }

  private command({ model, hotKeys }: Context, table: string): Command {
    const { random, source } = this;
    if (this.uses('indexes', 6)) return command(table, writeDocument(random, pick(random, INDEX_NAMES)));
    if (oneIn(random, 400))
      return command(table, [DATABASES.includes(table) || oneIn(random, 2) ? 'flushdb' : 'flushall']);
    const key = pick(random, oneIn(random, 5) ? source.keys : hotKeys);
    return command(table, source.draw(key, model.keyspace(table)));
  }
}
