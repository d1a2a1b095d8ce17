/**
 * Transactions and commands over several slots, of which half may never be seen, nor happen.
 *
 * - `account`: money moves between accounts that began with nothing; all together hold nothing at any moment.
 * - `tail`: unique words appended to several lists at once, and lists read together: the checker of `jepsen-style/` looks for an order.
 * - `fly`: long lists that live for a moment, and are prolonged together.
 * - `ring`: one key that is renamed all the time, and so is always there once.
 * - Counters that transactions and plain commands count up (unit-counters.ts).
 * - `members`: two sets that get the same members together, and the union of both, which is never ahead of them.
 */
import { type AppendTransaction, checkAppends } from '../../jepsen-style/checkers/append.js';
import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import type { Fate } from './history.js';
import { type Look, UnitCounters } from './unit-counters.js';
import { type Command, textOf } from './workload.js';

export interface UnitSettings {
  readonly clients: number;
  readonly accounts: number;
  readonly lists: number;
  /** Between two things that a client asks for. */
  readonly pauseUsMax: number;
}

type Line = readonly string[];

const RING = ['0', '1', '2'];
const SETS = ['members0', 'members1', 'members-of-both'];
/** Then the lists are new ones. */
const APPENDS_PER_LISTS = 30;
/** So that some lists have pages. */
const LONG_WORD = 400;
const FLY_MS_MAX = 600;
/** Enough for pages of its own. */
const FLY_WORDS = 12;

export class UnitWorkload {
  private readonly appended = new Set<AppendTransaction>();
  private readonly listNames = new Set<string>();
  private unique = 0;
  private rings = 0;
  private readonly counters: UnitCounters;
  /** Of the newest ring: it is there. */
  private isRingThere = false;
  /** Transactions that were done. */
  done = 0;

  constructor(
    private readonly settings: UnitSettings,
    private readonly random: Random,
    /** The next place in the total order of all that happens. */
    private readonly now: () => number,
    /** Where somebody flushes, each slot at its own moment, there is nothing to judge but that all comes to rest. */
    private readonly isJudged: boolean,
  ) {
    this.counters = new UnitCounters(random, (holds, what) => this.must(holds, what));
  }

  /** What one client asks, a transaction after the other; undefined between two. */
  newClient(): (session: string) => Command | undefined {
    let isBetween = true;
    return inSequence(() => {
      isBetween = !isBetween;
      return isBetween ? [] : this.some();
    });
  }

  /** All that there is, at one moment. */
  readAll(read: () => void): readonly Command[] {
    const checks = [this.lookAtAccounts(), this.lookAtRing(), this.lookAtSets()];
    const lines = checks.flatMap(([own]) => own);
    const lists = [...this.listNames];
    return this.appending([], lists, lines, (replies) => {
      let at = 0;
      for (const [own, check] of checks) {
        check(replies.slice(at, at + own.length));
        at += own.length;
      }
      read();
    });
  }

  /** After the last look at everything. */
  judge(): void {
    const faults = this.isJudged ? checkAppends([...this.appended]) : [];
    if (faults.length > 0) throw new Error(faults.join('\n'));
  }

  private some(): Command[] {
    if (this.random.below(3) === 0) return this.countOrLook();
    const rng = this.random.below(20);
    if (rng < 5) return this.transfer();
    if (rng < 7) return this.exec(...this.lookAtAccounts());
    if (rng < 11) return this.appendAndRead();
    if (rng < 12) return this.readAndAppendAlone();
    if (rng < 14) return this.prolong();
    if (rng < 16) return this.rename();
    if (rng < 17) return this.exec(...this.lookAtRing());
    if (rng < 18) return this.addToSets();
    if (rng < 19) return [{ argv: ['SUNIONSTORE', SETS[2]!, SETS[0]!, SETS[1]!], settle: () => {} }];
    return this.exec(...this.lookAtSets());
  }

  private countOrLook(): Command[] {
    const { counters } = this;
    const rng = this.random.below(12);
    if (rng < 4) return this.together(counters.countTogether());
    if (rng > 10) return [{ argv: counters.copied(), mayReply: 'ERR no such key', settle: () => {} }];
    if (rng < 5) return this.together([counters.lookAtAll()]);
    if (rng < 6) return [this.plainly(counters.countAlone())];
    // It looks at whole slots, and the write behind it has to wait.
    if (rng < 7) return [{ argv: ['DBSIZE'], settle: () => {} }, this.plainly(counters.countAlone())];
    return [this.plainly(rng < 10 ? counters.lookAtPair() : counters.lookAtOne())];
  }

  private together(looks: readonly Look[]): Command[] {
    return this.exec(
      looks.map(({ line }) => line),
      (replies) => {
        looks.forEach(({ check }, at) => {
          check(numbersOf(replies[at]!));
        });
      },
      () => {
        for (const look of looks) this.counters.rejected(look);
      },
    );
  }

  private plainly(look: Look): Command {
    const settle = (fate: Fate, reply: Reply | undefined): void => {
      if (fate === 'done') look.check(numbersOf(reply!));
      if (fate === 'refused') this.counters.rejected(look);
    };
    return { argv: look.line, settle };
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
    const [lines, check] = this.random.below(2) === 0 ? this.lookAtAccounts() : [[], () => {}];
    return this.exec([...moves, ...lines], (replies) => check(replies.slice(moves.length)));
  }

  private lookAtAccounts(): readonly [readonly Line[], (replies: readonly Reply[]) => void] {
    const lines = Array.from({ length: this.settings.accounts }, (_, at) => ['GET', `account${at}`]);
    return [
      lines,
      (replies) => {
        const held = replies.map((reply) => Number(textOf(reply) ?? 0));
        this.must(held.reduce((sum, one) => sum + one, 0) === 0, `the accounts hold ${held.join(' + ')}`);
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
    return { key, value: key.endsWith('0') ? value.padEnd(LONG_WORD, '.') : value };
  }

  /** Without a transaction, and sent together: the write may have to wait for a read from the disk. */
  private readAndAppendAlone(): Command[] {
    const [key, other] = [this.lists[0]!, this.lists.at(-1)!];
    const { value } = this.appendTo(key);
    const read = this.begin([]);
    const append = this.begin([{ key, value }]);
    return [
      {
        argv: ['LRANGE', other, '0', '-1'],
        settle: (fate, reply) => {
          read(fate, fate === 'done' ? [{ key: other, values: wordsOf(reply!) }] : []);
        },
      },
      { argv: ['RPUSH', key, value], settle: (fate) => append(fate, []) },
    ];
  }

  private prolong(): Command[] {
    const flies = ['fly0', 'fly1'].flatMap((fly) => [
      ['PERSIST', fly],
      ['RPUSH', fly, ...Array<string>(FLY_WORDS).fill('x'.repeat(LONG_WORD))],
      ['LTRIM', fly, `${-3 * FLY_WORDS}`, '-1'],
      ['PEXPIRE', fly, `${1 + this.random.below(FLY_MS_MAX)}`],
    ]);
    return this.exec([...flies, ['LRANGE', 'fly0', '0', '-1']]);
  }

  private appendAndRead(): Command[] {
    const { lists } = this;
    const some = (share: number): string[] => lists.filter(() => this.random.below(share) === 0);
    const appends = some(2).map((key) => this.appendTo(key));
    const reads = some(2);
    return appends.length + reads.length === 0 ? this.appendAndRead() : this.appending(appends, reads);
  }

  private appending(
    appends: AppendTransaction['appends'],
    lists: readonly string[],
    more: readonly Line[] = [],
    check: (replies: readonly Reply[]) => void = () => {},
  ): Command[] {
    const settle = this.begin(appends);
    const lines = [
      ...appends.map(({ key, value }) => ['RPUSH', key, value]),
      ...lists.map((key) => ['LRANGE', key, '0', '-1']),
      ...more,
    ];
    return this.exec(
      lines,
      (replies) => {
        const read = replies.slice(appends.length);
        settle(
          'done',
          lists.map((key, at) => ({ key, values: wordsOf(read[at]!) })),
        );
        check(replies.slice(appends.length + lists.length));
      },
      () => settle('refused', []),
    );
  }

  /** Answers what to call when its fate is known. */
  private begin(
    appends: AppendTransaction['appends'],
  ): (fate: Fate, reads: AppendTransaction['reads']) => void {
    const start = this.now();
    const open = { label: `#${start}`, start, end: Infinity, appends, reads: [] };
    this.appended.add(open);
    return (fate, reads) => {
      if (fate === 'unknown') return;
      this.appended.delete(open);
      const end = this.now();
      if (fate === 'done') this.appended.add({ ...open, label: `#${start}..${end}`, end, reads });
    };
  }

  private rename(): Command[] {
    if (!this.isRingThere) {
      const ring = ++this.rings;
      const settle = (fate: Fate): void => {
        // Of one that nobody knows of nothing could be told.
        if (fate === 'done' && ring === this.rings) this.isRingThere = true;
      };
      return [{ argv: ['SET', this.ringKey(0), 'x'], settle }];
    }
    const from = this.random.below(RING.length);
    const to = (from + 1 + this.random.below(RING.length - 1)) % RING.length;
    return [
      {
        argv: ['RENAME', this.ringKey(from), this.ringKey(to)],
        mayReply: 'ERR no such key',
        settle: () => {},
      },
    ];
  }

  private ringKey(at: number): string {
    return `ring${this.rings}-${RING[at]}`;
  }

  private lookAtRing(): readonly [readonly Line[], (replies: readonly Reply[]) => void] {
    if (!this.isRingThere) return [[], () => {}];
    const keys = RING.map((_, at) => this.ringKey(at));
    // Without dice of its own, so that old seeds still tell their stories.
    if (this.unique % 2 === 0) {
      const mustBeOne = (found: Reply | undefined): void => {
        // Alone in its transaction, it may be refused as others are: its answer stands where that of KEYS would.
        if (found?.kind === 'error' && found.text.startsWith('TRYAGAIN')) return;
        this.must(found?.kind === 'array' && found.items.length === 1, `KEYS found ${JSON.stringify(found)}`);
      };
      return [[['KEYS', `ring${this.rings}-*`]], ([found]) => mustBeOne(found)];
    }
    return [
      [['EXISTS', ...keys]],
      ([count]) =>
        this.must(numberOf(count!) === 1, `${keys[0]} and its like are there ${numberOf(count!)} times`),
    ];
  }

  private lookAtSets(): readonly [readonly Line[], (replies: readonly Reply[]) => void] {
    return [
      SETS.map((set) => ['SCARD', set]),
      (replies) => {
        const [one, other, both] = replies.map(numberOf) as [number, number, number];
        this.must(
          one === other && both <= one,
          `two sets that grow together have ${one} and ${other}, both ${both}`,
        );
      },
    ];
  }

  private must(holds: boolean, what: string): void {
    if (!holds && this.isJudged) throw new Error(`half of a unit was seen: ${what}`);
  }

  private exec(
    lines: readonly Line[],
    done: (replies: readonly Reply[]) => void = () => {},
    rejected: () => void = () => {},
  ): Command[] {
    const settle = (fate: Fate, reply: Reply | undefined): void => {
      if (fate === 'refused') return rejected();
      if (fate === 'unknown') return;
      if (reply?.kind !== 'array') throw new Error(`EXEC answered ${JSON.stringify(reply)}`);
      this.done++;
      done(reply.items);
    };
    const opened = (fate: Fate, reply: Reply | undefined): void => {
      // What follows would be done one by one.
      if (fate === 'refused' && reply !== undefined) throw new Error('MULTI was refused');
    };
    return [
      { argv: ['MULTI'], settle: opened },
      ...lines.map((argv) => ({ argv, settle: () => {} })),
      { argv: ['EXEC'], settle },
    ];
  }
}

/** One by one, and then more of them. What is left of them when their connection is lost is never sent. */
export function inSequence(more: () => readonly Command[]): (session: string) => Command | undefined {
  let rest: Command[] = [];
  let owner = '';
  return (session) => {
    if (session !== owner) for (const { settle } of rest.splice(0)) settle('refused', undefined);
    owner = session;
    if (rest.length === 0) rest = [...more()];
    return rest.shift();
  };
}

function numberOf(reply: Reply): number {
  if (reply.kind !== 'integer') throw new Error(`no integer: ${JSON.stringify(reply)}`);
  return Number(reply.value);
}

/** Of a counter, or of several, which may not be there yet. */
function numbersOf(reply: Reply): readonly number[] {
  if (reply.kind !== 'array') return [numberOf(reply)];
  return reply.items.map((item) => Number(textOf(item) ?? 0));
}

/** Of a list. */
function wordsOf(reply: Reply): readonly string[] {
  if (reply.kind !== 'array') throw new Error(`no array: ${JSON.stringify(reply)}`);
  return reply.items.map((item) => textOf(item)!);
}
