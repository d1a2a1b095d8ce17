/**
 * Workload of cross-slot transactions and commands, which checks that none is ever partially applied or
 * partially visible. It uses these keys:
 * - `account`: transfers between accounts that start at zero. The total must always be zero.
 * - `tail`: unique values appended to several lists at once, and lists read together. The list-append checker
 *   of `jepsen-style/` verifies serializability.
 * - `fly`: large lists with short TTLs that are extended together.
 * - `ring`: one key that is constantly renamed, and must always exist exactly once.
 * - Counters that transactions and single commands increment (`txn-counters.ts`).
 * - `members`: two sets that always get the same members, and their union, which must never be larger.
 */
import { type AppendTransaction, checkAppends } from '../../jepsen-style/checkers/append.js';
import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import type { Outcome } from './history.js';
import { type CheckedCommand, TxnCounters } from './txn-counters.js';
import { type Command, textOf } from './workload.js';

export interface TxnSettings {
  readonly clients: number;
  readonly accounts: number;
  readonly lists: number;
  /** Maximum pause between a client's operations. */
  readonly pauseUsMax: number;
}

type Args = readonly string[];

const RING = ['0', '1', '2'];
const SETS = ['members0', 'members1', 'members-of-both'];
/** The workload switches to new lists after about this many appends. */
const APPENDS_PER_LISTS = 30;
/** Long enough that some lists are stored in pages. */
const LONG_VALUE_BYTES = 400;
const VOLATILE_TTL_MS_MAX = 600;
/** Enough values for the list to be stored in pages. */
const VOLATILE_LIST_VALUES = 12;

export class TxnWorkload {
  private readonly appended = new Set<AppendTransaction>();
  private readonly listNames = new Set<string>();
  private unique = 0;
  private rings = 0;
  private readonly counters: TxnCounters;
  /** True once the newest ring key is known to exist. */
  private ringExists = false;
  /** Number of committed transactions. */
  done = 0;

  constructor(
    private readonly settings: TxnSettings,
    private readonly random: Random,
    /** Returns the next position in the history's total order. */
    private readonly now: () => number,
    /** If the run flushes, acknowledged writes may disappear, but only all at once. */
    private readonly mayFlush: boolean,
  ) {
    this.counters = new TxnCounters(random, mayFlush, (holds, what) => this.assertHolds(holds, what));
  }

  /** Returns a command source for one client. It returns undefined between transactions. */
  newClient(): (session: string) => Command | undefined {
    let isBetween = true;
    return inSequence(() => {
      isBetween = !isBetween;
      return isBetween ? [] : this.randomOperation();
    });
  }

  /** Returns a transaction that reads all of the workload's keys. */
  readAll(read: () => void): readonly Command[] {
    const checks = [this.readAccounts(), this.readRing(), this.readSets()];
    const commands = checks.flatMap(([own]) => own);
    const lists = [...this.listNames];
    return this.appending([], lists, commands, (replies) => {
      let at = 0;
      for (const [own, check] of checks) {
        check(replies.slice(at, at + own.length));
        at += own.length;
      }
      read();
    });
  }

  /** Checks the list history. Call it after `readAll`. */
  check(): void {
    const violation = this.mayFlush ? undefined : checkAppends([...this.appended]);
    if (violation !== undefined) throw new Error(`not serializable: ${violation}`);
  }

  private randomOperation(): Command[] {
    if (this.random.below(3) === 0) return this.counterOperation();
    const roll = this.random.below(20);
    if (roll < 5) return this.transfer();
    if (roll < 7) return this.exec(...this.readAccounts());
    if (roll < 11) return this.appendAndRead();
    if (roll < 12) return this.readAndAppendPipelined();
    if (roll < 14) return this.extendVolatileLists();
    if (roll < 16) return this.rename();
    if (roll < 17) return this.execOrSend(...this.readRing());
    if (roll < 18) return this.addToSets();
    if (roll < 19) return [{ argv: ['SUNIONSTORE', SETS[2]!, SETS[0]!, SETS[1]!], settle: () => {} }];
    return this.exec(...this.readSets());
  }

  private counterOperation(): Command[] {
    const { counters } = this;
    const roll = this.random.below(12);
    if (roll < 4) return this.asTransaction(counters.incrementSeveral());
    if (roll > 10) return [{ argv: counters.copyTotal(), allowedError: 'ERR no such key', settle: () => {} }];
    if (roll < 5) return this.asTransaction([counters.readAll()]);
    if (roll < 6) return [this.asCommand(counters.incrementOne())];
    // DBSIZE reads entire slots, so the write behind it has to wait.
    if (roll < 7) return [{ argv: ['DBSIZE'], settle: () => {} }, this.asCommand(counters.incrementOne())];
    return [this.asCommand(roll < 10 ? counters.readPair() : counters.readOne())];
  }

  private asTransaction(operations: readonly CheckedCommand[]): Command[] {
    return this.exec(
      operations.map(({ args }) => args),
      (replies) => {
        operations.forEach(({ check }, at) => {
          check(numbersOf(replies[at]!));
        });
      },
      () => {
        for (const operation of operations) this.counters.rejected(operation);
      },
    );
  }

  private asCommand(operation: CheckedCommand): Command {
    const settle = (outcome: Outcome, reply: Reply | undefined): void => {
      if (outcome === 'done') operation.check(numbersOf(reply!));
      if (outcome === 'refused') this.counters.rejected(operation);
    };
    return { argv: operation.args, settle };
  }

  private addToSets(): Command[] {
    const member = `${++this.unique}`;
    return this.exec(SETS.slice(0, 2).map((set) => ['SADD', set, member]));
  }

  private transfer(): Command[] {
    const from = this.random.below(this.settings.accounts);
    const to = (from + 1 + this.random.below(this.settings.accounts - 1)) % this.settings.accounts;
    const amount = `${1 + this.random.below(9)}`;
    const moves = [
      ['DECRBY', `account${from}`, amount],
      ['INCRBY', `account${to}`, amount],
    ];
    const [commands, check] = this.random.below(2) === 0 ? this.readAccounts() : [[], () => {}];
    return this.exec([...moves, ...commands], (replies) => check(replies.slice(moves.length)));
  }

  private readAccounts(): readonly [readonly Args[], (replies: readonly Reply[]) => void] {
    const commands = Array.from({ length: this.settings.accounts }, (_, at) => ['GET', `account${at}`]);
    return [
      commands,
      (replies) => {
        const held = replies.map((reply) => Number(textOf(reply) ?? 0));
        this.assertHolds(
          held.reduce((sum, one) => sum + one, 0) === 0,
          `the balances are ${held.join(' + ')}`,
        );
      },
    ];
  }

  private get lists(): readonly string[] {
    const epoch = Math.floor(this.unique / APPENDS_PER_LISTS);
    return Array.from({ length: this.settings.lists }, (_, at) => `tail${epoch}-${at}`);
  }

  private appendTo(key: string): AppendTransaction['appends'][number] {
    this.listNames.add(key);
    const value = `word${++this.unique}`;
    return { key, value: key.endsWith('0') ? value.padEnd(LONG_VALUE_BYTES, '.') : value };
  }

  /**
   * Returns a read and a write that are pipelined without a transaction. The write may have to wait for a
   * disk read.
   */
  private readAndAppendPipelined(): Command[] {
    const [key, other] = [this.lists[0]!, this.lists.at(-1)!];
    const { value } = this.appendTo(key);
    const read = this.begin([]);
    const append = this.begin([{ key, value }]);
    return [
      {
        argv: ['LRANGE', other, '0', '-1'],
        settle: (outcome, reply) => {
          read(outcome, outcome === 'done' ? [{ key: other, values: listValues(reply!) }] : []);
        },
      },
      { argv: ['RPUSH', key, value], settle: (outcome) => append(outcome, []) },
    ];
  }

  private extendVolatileLists(): Command[] {
    const flies = ['fly0', 'fly1'].flatMap((fly) => [
      ['PERSIST', fly],
      ['RPUSH', fly, ...Array<string>(VOLATILE_LIST_VALUES).fill('x'.repeat(LONG_VALUE_BYTES))],
      ['LTRIM', fly, `${-3 * VOLATILE_LIST_VALUES}`, '-1'],
      ['PEXPIRE', fly, `${1 + this.random.below(VOLATILE_TTL_MS_MAX)}`],
    ]);
    return this.exec([...flies, ['LRANGE', 'fly0', '0', '-1']]);
  }

  private appendAndRead(): Command[] {
    const { lists } = this;
    const pickLists = (share: number): string[] => lists.filter(() => this.random.below(share) === 0);
    const appends = pickLists(2).map((key) => this.appendTo(key));
    const reads = pickLists(2);
    return appends.length + reads.length === 0 ? this.appendAndRead() : this.appending(appends, reads);
  }

  private appending(
    appends: AppendTransaction['appends'],
    lists: readonly string[],
    more: readonly Args[] = [],
    check: (replies: readonly Reply[]) => void = () => {},
  ): Command[] {
    const settle = this.begin(appends);
    const commands = [
      ...appends.map(({ key, value }) => ['RPUSH', key, value]),
      ...lists.map((key) => ['LRANGE', key, '0', '-1']),
      ...more,
    ];
    return this.exec(
      commands,
      (replies) => {
        const read = replies.slice(appends.length);
        settle(
          'done',
          lists.map((key, at) => ({ key, values: listValues(read[at]!) })),
        );
        check(replies.slice(appends.length + lists.length));
      },
      () => settle('refused', []),
    );
  }

  /** Records the start of a transaction. Returns the function to call with its outcome. */
  private begin(
    appends: AppendTransaction['appends'],
  ): (outcome: Outcome, reads: AppendTransaction['reads']) => void {
    const start = this.now();
    const open = { label: `#${start}`, start, end: Infinity, appends, reads: [] };
    this.appended.add(open);
    return (outcome, reads) => {
      if (outcome === 'unknown') return;
      this.appended.delete(open);
      const end = this.now();
      if (outcome === 'done') this.appended.add({ ...open, label: `#${start}..${end}`, end, reads });
    };
  }

  private rename(): Command[] {
    if (!this.ringExists) {
      const ring = ++this.rings;
      const settle = (outcome: Outcome): void => {
        // A ring can only be checked if its creation was acknowledged.
        if (outcome === 'done' && ring === this.rings) this.ringExists = true;
      };
      return [{ argv: ['SET', this.ringKey(0), 'x'], settle }];
    }
    const from = this.random.below(RING.length);
    const to = (from + 1 + this.random.below(RING.length - 1)) % RING.length;
    return [
      {
        argv: ['RENAME', this.ringKey(from), this.ringKey(to)],
        allowedError: 'ERR no such key',
        settle: () => {},
      },
    ];
  }

  private ringKey(at: number): string {
    return `ring${this.rings}-${RING[at]}`;
  }

  private readRing(): readonly [readonly Args[], (replies: readonly Reply[]) => void] {
    if (!this.ringExists) return [[], () => {}];
    const keys = RING.map((_, at) => this.ringKey(at));
    // Do not draw a random number here, so that existing seeds stay reproducible.
    if (this.unique % 2 === 0) {
      const mustBeOne = (found: Reply | undefined): void => {
        // As the only command of its transaction, KEYS may be rejected, and the error then takes the place of
        // its reply.
        if (found?.kind === 'error' && found.text.startsWith('TRYAGAIN')) return;
        this.assertHolds(
          found?.kind === 'array' && this.isRingSize(found.items.length),
          `KEYS found ${JSON.stringify(found)}`,
        );
      };
      return [[['KEYS', `ring${this.rings}-*`]], ([found]) => mustBeOne(found)];
    }
    return [
      [['EXISTS', ...keys]],
      ([count]) =>
        this.assertHolds(
          this.isRingSize(numberOf(count!)),
          `the ring of ${keys[0]} has ${numberOf(count!)} keys`,
        ),
    ];
  }

  private isRingSize(keys: number): boolean {
    return keys === 1 || (keys === 0 && this.mayFlush);
  }

  private readSets(): readonly [readonly Args[], (replies: readonly Reply[]) => void] {
    return [
      SETS.map((set) => ['SCARD', set]),
      (replies) => {
        const [one, other, both] = replies.map(numberOf) as [number, number, number];
        this.assertHolds(
          one === other && both <= one,
          `two sets that grow together have ${one} and ${other} members, and their union has ${both}`,
        );
      },
    ];
  }

  private assertHolds(holds: boolean, what: string): void {
    if (!holds) throw new Error(`observed a partially applied transaction: ${what}`);
  }

  /** A single command must be atomic without MULTI too. */
  private execOrSend(commands: readonly Args[], done: (replies: readonly Reply[]) => void): Command[] {
    if (commands.length !== 1 || this.random.below(2) === 0) return this.exec(commands, done);
    return [{ argv: commands[0]!, settle: (outcome, reply) => outcome === 'done' && done([reply!]) }];
  }

  private exec(
    commands: readonly Args[],
    done: (replies: readonly Reply[]) => void = () => {},
    rejected: () => void = () => {},
  ): Command[] {
    const settle = (outcome: Outcome, reply: Reply | undefined): void => {
      if (outcome === 'refused') return rejected();
      if (outcome === 'unknown') return;
      if (reply?.kind !== 'array') throw new Error(`unexpected reply to EXEC: ${JSON.stringify(reply)}`);
      this.done++;
      done(reply.items);
    };
    const opened = (outcome: Outcome, reply: Reply | undefined): void => {
      // The following commands would run outside a transaction.
      if (outcome === 'refused' && reply !== undefined) throw new Error('MULTI was rejected');
    };
    return [
      { argv: ['MULTI'], settle: opened },
      ...commands.map((argv) => ({ argv, settle: () => {} })),
      { argv: ['EXEC'], settle },
    ];
  }
}

/**
 * Returns commands one at a time, and calls `more` when none are left. Unsent commands are dropped when the
 * connection is lost.
 */
export function inSequence(
  more: (session: string) => readonly Command[],
): (session: string) => Command | undefined {
  let remaining: Command[] = [];
  let owner = '';
  return (session) => {
    if (session !== owner) for (const { settle } of remaining.splice(0)) settle('refused', undefined);
    owner = session;
    if (remaining.length === 0) remaining = [...more(session)];
    return remaining.shift();
  };
}

function numberOf(reply: Reply): number {
  if (reply.kind !== 'integer') throw new Error(`expected an integer: ${JSON.stringify(reply)}`);
  return Number(reply.value);
}

/** Parses the reply for one or several counters. A missing counter is 0. */
function numbersOf(reply: Reply): readonly number[] {
  if (reply.kind !== 'array') return [numberOf(reply)];
  return reply.items.map((item) => Number(textOf(item) ?? 0));
}

/** Parses the elements of a list reply. */
function listValues(reply: Reply): readonly string[] {
  if (reply.kind !== 'array') throw new Error(`expected an array: ${JSON.stringify(reply)}`);
  return reply.items.map((item) => textOf(item)!);
}
