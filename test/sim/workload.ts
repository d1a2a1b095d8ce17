/**
 * The simulator's main workload. It generates commands with unique values on several kinds of keys, and
 * records their replies in the history.
 * - `reg`: shared string registers. They are replaced regularly, so that no key's history becomes too long to
 *   check.
 * - `count`: counters that only INCR changes.
 * - `log`: strings that are only appended to.
 * - `ttl`: keys that are written once, with an expiry.
 * - `list`: lists whose values are large enough to be stored in pages.
 * - `hash/f`, `zset/m`: counters in a hash field or a sorted set score.
 * - `pair`: two keys that always change together. A read must never see them differ.
 * - `doc/field`: registers in JSON documents.
 * - `bloom/item`: items of Bloom filters. Other probabilistic types are only compared between replicas.
 */

import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import type { Action } from './checks/key-model.js';
import type { History, Outcome, Recorded } from './history.js';

export interface WorkloadSettings {
  readonly keys: number;
  /** Number of commands after which new registers are used. */
  readonly renewEvery: number;
  readonly flushes: boolean;
  readonly ttlMsMax: number;
  readonly valueBytesMax: number;
}

export interface Command {
  readonly argv: readonly string[];
  /** An error with this prefix counts as a normal reply. */
  readonly allowedError?: string;
  /** Records the outcome. Throws if the reply is impossible in any state. */
  settle(outcome: Outcome, reply: Reply | undefined): void;
}

export interface WorkloadDeps {
  readonly history: History;
  readonly settings: WorkloadSettings;
  /** Calls `run` at the earliest time at which a key that is written now with this TTL may expire. */
  whenMayExpire(ttlMs: number, run: () => void): void;
}

/** A FLUSHALL that may still be in progress. */
interface Flush {
  readonly session: string;
  readonly parts: { readonly key: string; readonly recorded: Recorded }[];
}

type CommandGenerator = (session: string) => Command;

export class Workload {
  /** Number of commands generated so far. */
  commandCount = 0;
  private unique = 0;
  private readonly generators: readonly (readonly [weight: number, generate: CommandGenerator])[];
  private readonly expiring: string[] = [];
  private readonly flushes = new Set<Flush>();
  private readonly weights: number;

  constructor(
    private readonly deps: WorkloadDeps,
    private readonly random: Random,
  ) {
    this.generators = [
      [30, (session) => this.get(this.register(), session)],
      [22, (session) => this.set(this.register(), session)],
      [6, (session) => this.del(this.register(), session)],
      [5, (session) => this.setnx(this.register(), session)],
      [5, (session) => this.append(this.register(), session)],
      [5, (session) => this.mset(session)],
      [6, (session) => this.mget(session)],
      [7, (session) => this.increment(`count${this.random.below(3)}`, session)],
      [5, (session) => this.append(`log${this.random.below(3)}`, session)],
      [3, (session) => this.setExpiring(session)],
      [5, (session) => this.get(this.pick(this.expiring) ?? this.register(), session)],
      [3, (session) => this.setPair(session)],
      [3, (session) => this.getPair(session)],
      [4, (session) => this.push(this.list(), session)],
      [3, (session) => this.get(this.list(), session)],
      [4, (session) => this.incrementNested(this.nestedCounter(), session)],
      [3, (session) => this.get(this.nestedCounter(), session)],
      [2, (session) => this.del(this.list(), session)],
      [3, (session) => this.setInDocument(this.field(), session)],
      [2, (session) => this.get(this.field(), session)],
      [2, (session) => this.addToFilter(this.filterItem(), session)],
      [2, (session) => this.get(this.filterItem(), session)],
      [3, () => this.sketch()],
      [deps.settings.flushes ? 1 : 0, (session) => this.flush(session)],
    ];
    this.weights = this.generators.reduce((sum, [weight]) => sum + weight, 0);
  }

  next(session: string): Command {
    this.commandCount++;
    let at = this.random.below(this.weights);
    for (const [weight, generate] of this.generators) {
      at -= weight;
      if (at < 0) return generate(session);
    }
    throw new Error('weights');
  }

  /** Returns a read of a key, or of an element within a key. */
  get(key: string, session: string): Command {
    const recorded = this.begin(key, { kind: 'get', found: undefined }, session);
    return this.command(readCommand(key), (outcome, reply) => {
      this.settle(key, recorded, outcome, () => ({ kind: 'get', found: parseReadResult(key, reply!) }));
    });
  }

  /** JSON.MERGE creates the document if necessary, and leaves its other fields unchanged. */
  private setInDocument(key: string, session: string): Command {
    const [outer, inner] = splitKey(key);
    const value = this.value(session);
    const recorded = this.begin(key, { kind: 'set', value }, session);
    const argv = ['JSON.MERGE', outer, '$', JSON.stringify({ [inner]: value })];
    return this.command(argv, (outcome) => this.settle(key, recorded, outcome));
  }

  private addToFilter(key: string, session: string): Command {
    const recorded = this.begin(key, { kind: 'setnx', value: PRESENT, done: undefined }, session);
    return this.command(['BF.ADD', ...splitKey(key)], (outcome, reply) => {
      const action = (): Action => ({ kind: 'setnx', value: PRESENT, done: numberOf(reply!) === 1 });
      this.settle(key, recorded, outcome, action);
    });
  }

  /**
   * Returns a command on a probabilistic type. Some fail because the key does not exist yet, or already
   * exists.
   */
  private sketch(): Command {
    const item = `w${this.random.below(50)}`;
    const [allowedError, ...argv] = this.pick([
      ['Not found', 'CF.DEL', 'cuckoo', item],
      ['Maximum expansions', 'CF.ADD', 'cuckoo', item],
      ['CMS: key', 'CMS.INITBYDIM', 'sketch', '100', '4'],
      ['CMS: key', 'CMS.INCRBY', 'sketch', item, '1'],
      ['TopK: key', 'TOPK.RESERVE', 'top', '5'],
      ['TopK: key', 'TOPK.ADD', 'top', item],
      ['ERR T-Digest: key', 'TDIGEST.CREATE', 'digest'],
      ['ERR T-Digest: key', 'TDIGEST.ADD', 'digest', `${this.random.below(1000)}`],
    ] as const)!;
    return { argv, allowedError, settle: () => {} };
  }

  private field(): string {
    return `doc${this.random.below(2)}/f${this.random.below(3)}`;
  }

  private filterItem(): string {
    return `bloom${this.random.below(2)}/w${this.random.below(20)}`;
  }

  private push(key: string, session: string): Command {
    const value = `${session}-${++this.unique}`.padEnd(LIST_ITEM_BYTES, '.').concat(';');
    const recorded = this.begin(key, { kind: 'push', value, count: undefined }, session);
    return this.command(['RPUSH', key, value], (outcome, reply) => {
      this.settle(key, recorded, outcome, () => ({ kind: 'push', value, count: numberOf(reply!) }));
    });
  }

  private incrementNested(key: string, session: string): Command {
    const [outer, inner] = splitKey(key);
    const recorded = this.begin(key, { kind: 'increment', result: undefined }, session);
    const argv = outer.startsWith('hash') ? ['HINCRBY', outer, inner, '1'] : ['ZINCRBY', outer, '1', inner];
    return this.command(argv, (outcome, reply) => {
      this.settle(key, recorded, outcome, () => {
        const result = reply!.kind === 'bulk' ? Number(reply!.bytes) : numberOf(reply!);
        return { kind: 'increment', result };
      });
    });
  }

  private list(): string {
    return `list${this.random.below(2)}`;
  }

  private nestedCounter(): string {
    return `${this.random.below(2) === 0 ? 'hash' : 'zset'}${this.random.below(2)}/${this.random.below(3)}`;
  }

  set(key: string, session: string): Command {
    const value = this.value(session);
    const recorded = this.begin(key, { kind: 'set', value }, session);
    return this.command(['SET', key, value], (outcome) => this.settle(key, recorded, outcome));
  }

  increment(key: string, session: string): Command {
    const recorded = this.begin(key, { kind: 'increment', result: undefined }, session);
    return this.command(['INCR', key], (outcome, reply) => {
      this.settle(key, recorded, outcome, () => ({ kind: 'increment', result: numberOf(reply!) }));
    });
  }

  append(key: string, session: string): Command {
    const value = `${session}-${++this.unique};`;
    const recorded = this.begin(key, { kind: 'append', value, length: undefined }, session);
    return this.command(['APPEND', key, value], (outcome, reply) => {
      this.settle(key, recorded, outcome, () => ({ kind: 'append', value, length: numberOf(reply!) }));
    });
  }

  mset(session: string, keys = this.registers()): Command {
    const parts = keys.map((key) => {
      const value = this.value(session);
      return { key, value, recorded: this.begin(key, { kind: 'set', value }, session) };
    });
    return this.command(['MSET', ...parts.flatMap(({ key, value }) => [key, value])], (outcome) => {
      for (const { key, recorded } of parts) this.settle(key, recorded, outcome);
    });
  }

  mget(session: string, keys = this.registers()): Command {
    const parts = keys.map((key) => ({
      key,
      recorded: this.begin(key, { kind: 'get', found: undefined }, session),
    }));
    return this.command(['MGET', ...keys], (outcome, reply) => {
      const items = outcome === 'done' ? itemsOf(reply!) : [];
      parts.forEach(({ key, recorded }, i) => {
        this.settle(key, recorded, outcome, () => ({ kind: 'get', found: textOf(items[i]!) }));
      });
    });
  }

  /** Returns a write with a TTL, and records that the value may expire. */
  setExpiring(session: string, ttlMs = 1 + this.random.below(this.deps.settings.ttlMsMax)): Command {
    const value = this.value(session);
    // Every second value is a hash field.
    const isField = this.unique % 2 === 0;
    const key = `${isField ? 'hash-ttl/' : ''}ttl-${value}`;
    this.expiring.push(key);
    if (this.expiring.length > 4) this.expiring.shift();
    const recorded = this.begin(key, { kind: 'set', value }, session);
    const { history } = this.deps;
    this.deps.whenMayExpire(ttlMs, () => history.begin(key, { kind: 'vanish', value }, 'the server'));
    const argv = isField
      ? ['HSETEX', 'hash-ttl', 'PX', String(ttlMs), 'FIELDS', '1', `ttl-${value}`, value]
      : ['SET', key, value, 'PX', String(ttlMs)];
    return this.command(argv, (outcome) => this.settle(key, recorded, outcome));
  }

  /**
   * Returns a FLUSHALL. This history is checked key by key, so it records a delete of every key.
   * `strict-clients.ts` checks that they all happen at once.
   */
  flush(session: string): Command {
    const { history } = this.deps;
    const flush: Flush = { session, parts: [] };
    for (const key of history.keys.keys()) flush.parts.push({ key, recorded: this.flushed(key, session) });
    this.flushes.add(flush);
    return this.command(['FLUSHALL'], (outcome) => {
      if (outcome !== 'unknown') this.flushes.delete(flush);
      for (const { key, recorded } of flush.parts) this.settle(key, recorded, outcome);
    });
  }

  private flushed(key: string, session: string): Recorded {
    return this.deps.history.begin(key, { kind: 'delete', removed: undefined }, session);
  }

  private del(key: string, session: string): Command {
    const recorded = this.begin(key, { kind: 'delete', removed: undefined }, session);
    return this.command(['DEL', key], (outcome, reply) => {
      this.settle(key, recorded, outcome, () => ({ kind: 'delete', removed: numberOf(reply!) === 1 }));
    });
  }

  private setnx(key: string, session: string): Command {
    const value = this.value(session);
    const recorded = this.begin(key, { kind: 'setnx', value, done: undefined }, session);
    return this.command(['SETNX', key, value], (outcome, reply) => {
      this.settle(key, recorded, outcome, () => ({ kind: 'setnx', value, done: numberOf(reply!) === 1 }));
    });
  }

  private setPair(session: string): Command {
    const [a, b] = this.pair();
    // The prefix hides the value from the ledger, because each of two slots may log it.
    const value = `pair-${this.value(session)}`;
    const recorded = this.begin(a, { kind: 'set', value }, session);
    return this.command(['MSET', a, value, b, value], (outcome) => this.settle(a, recorded, outcome));
  }

  private getPair(session: string): Command {
    const [a, b] = this.pair();
    const recorded = this.begin(a, { kind: 'get', found: undefined }, session);
    return this.command(['MGET', a, b], (outcome, reply) => {
      const [left, right] = outcome === 'done' ? itemsOf(reply!).map(textOf) : [null, null];
      if (left !== right)
        throw new Error(`observed a partially applied MSET: ${a} is ${left}, ${b} is ${right}`);
      this.settle(a, recorded, outcome, () => ({ kind: 'get', found: left! }));
    });
  }

  private pair(): readonly [string, string] {
    return [`pair${this.epoch()}a`, `pair${this.epoch()}b`];
  }

  private register(): string {
    return `reg${this.epoch()}-${this.random.below(this.deps.settings.keys)}`;
  }

  private registers(): string[] {
    const keys = new Set<string>();
    for (let left = 2 + this.random.below(2); left > 0; left--) keys.add(this.register());
    return [...keys];
  }

  private epoch(): number {
    return Math.floor(this.commandCount / this.deps.settings.renewEvery);
  }

  private value(session: string): string {
    const value = `${session}.${++this.unique}`;
    const { valueBytesMax } = this.deps.settings;
    return valueBytesMax > 100 && this.random.below(8) === 0
      ? value.padEnd(this.random.below(valueBytesMax), '.')
      : value;
  }

  private pick<T>(list: readonly T[]): T | undefined {
    return list[this.random.below(Math.max(1, list.length))];
  }

  /**
   * Records the start of an operation. A key that is first used during a flush may be deleted by that flush.
   */
  private begin(key: string, action: Action, session: string): Recorded {
    if (!this.deps.history.keys.has(key)) {
      for (const flush of this.flushes) flush.parts.push({ key, recorded: this.flushed(key, flush.session) });
    }
    return this.deps.history.begin(key, action, session);
  }

  private settle(key: string, recorded: Recorded, outcome: Outcome, action?: () => Action): void {
    if (outcome === 'done' && action !== undefined)
      this.deps.history.settle(key, recorded, outcome, action());
    else this.deps.history.settle(key, recorded, outcome);
  }

  private command(argv: readonly string[], settle: Command['settle']): Command {
    return { argv, settle };
  }
}

export function encodeCommand(argv: readonly string[]): Buffer {
  const parts = argv.map((argument) => `$${Buffer.byteLength(argument)}\r\n${argument}\r\n`);
  return Buffer.from(`*${argv.length}\r\n${parts.join('')}`);
}

/** Large enough that a few items exceed the inline limit. */
const LIST_ITEM_BYTES = 1400;

/** The model's value for an item that is in a filter. */
const PRESENT = 'there';

/** Splits a history key into the Redis key and the element within it. */
function splitKey(key: string): [outer: string, inner: string] {
  return key.split('/') as [string, string];
}

function readCommand(key: string): string[] {
  if (key.startsWith('list')) return ['LRANGE', key, '0', '-1'];
  if (!key.includes('/')) return ['GET', key];
  const [outer, inner] = splitKey(key);
  if (outer.startsWith('doc')) return ['JSON.GET', outer, `$.${inner}`];
  if (outer.startsWith('bloom')) return ['BF.EXISTS', outer, inner];
  return [outer.startsWith('hash') ? 'HGET' : 'ZSCORE', outer, inner];
}

/** Extracts the value from the reply to a read. */
export function parseReadResult(key: string, reply: Reply): string | null {
  if (key.startsWith('bloom')) return numberOf(reply) === 1 ? PRESENT : null;
  const text = textOf(reply);
  // JSON.GET returns an array of all matches of the path.
  return key.startsWith('doc') && text !== null ? ((JSON.parse(text) as string[])[0] ?? null) : text;
}

/** Returns a reply's text. For a list, this is the concatenation of its items. */
export function textOf(reply: Reply): string | null {
  if (reply.kind === 'array') return reply.items.map(textOf).join('') || null;
  if (reply.kind === 'bulk') return reply.bytes.toString('latin1');
  if (reply.kind === 'null') return null;
  throw new Error(`expected a string: ${JSON.stringify(reply)}`);
}

function numberOf(reply: Reply): number {
  if (reply.kind !== 'integer') throw new Error(`expected an integer: ${JSON.stringify(reply)}`);
  return Number(reply.value);
}

function itemsOf(reply: Reply): readonly Reply[] {
  if (reply.kind !== 'array') throw new Error(`expected an array: ${JSON.stringify(reply)}`);
  return reply.items;
}
