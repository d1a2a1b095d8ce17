/**
 * Generates the `strict` workload for both the harness and the simulator: pipelines of commands, transactions
 * and scripts on a few hot keys in different slots. It also translates the replies into the accesses that
 * `checkers/serializable.ts` checks. Every value is unique. There are four kinds of keys:
 * - `cell`: strings that are set, appended to, copied and renamed, alone and with multi-key commands.
 * - `row`: lists that are pushed to and copied. The first one is large enough to be paged.
 * - `twin`: groups of strings that are always written and deleted together, so that `DEL` and `EXISTS` must count
 *   all or none of them. The checker sees a group as one key.
 * - `moved`: sources and destinations of the commands that move data, each of which is written only once.
 *
 * The hot keys are replaced regularly, so that values stay short.
 */
import type { Random } from '../../src/runtime/random.js';
import type { PlainValue } from '../../testkit/resp-client.js';
import type { Access } from '../checkers/versions.js';

type Args = readonly string[];

/** One operation. The reply to its last command tells the outcome. */
export interface Call {
  readonly commands: readonly Args[];
  readonly description: string;
  /** What the call writes if it is executed. */
  readonly writes: readonly Access[];
  /**
   * Returns all accesses of the call, or undefined if `WATCH` aborted it. Throws if the reply is impossible in any
   * state.
   */
  interpret(reply: PlainValue): readonly Access[] | undefined;
}

/** A single command, which can also be part of a transaction or script. */
interface Step {
  readonly args: Args;
  readonly keys: readonly string[];
  readonly writes: readonly Access[];
  interpret(reply: PlainValue): readonly Access[];
}

export interface StrictSettings {
  /** Ends every key. A prefix would keep all keys in one slot of a range-partitioned table. */
  readonly suffix: string;
  /** The size of the largest strings. */
  readonly largeBytes: number;
  /** The maximum number of times that the whole table is flushed. */
  readonly flushes: number;
}

/** The only error that reports a result rather than a rejection. */
export const NO_SUCH_KEY = 'ERR no such key';

const DEPTHS_MAX = [1, 4, 10, 20, 20];
const [CELLS, ROWS, TWINS] = [5, 3, 2];
/** The first letters of the keys, which spread them over the slots of a range-partitioned table. */
const INITIALS = ['a', 'm', 'z', 'h', 's'];
const TWIN_KEYS = 3;
const VALUES_PER_GENERATION = 150;
const LARGE_ITEM_BYTES = 700;
const LARGE_STRING_EVERY = 40;
const FLUSH_EVERY = 500;
const STEPS_MAX = 4;
/** Runs the commands in ARGV, each of which is preceded by its length. A full disk may reject the first write. */
const SCRIPT = `local replies, at = {}, 1
while at <= #ARGV do
  local last = at + tonumber(ARGV[at])
  local reply = redis.pcall(unpack(ARGV, at + 1, last))
  if type(reply) == 'table' and reply.err and reply.err ~= '${NO_SUCH_KEY}' then return reply end
  replies[#replies + 1] = reply
  at = last + 1
end
return replies`;

export class StrictCalls {
  /** A read of each key that may have been written. */
  private readonly finalSteps = new Map<string, Step>();
  private unique = 0;
  private flushes = 0;
  private readonly generators: readonly (() => Step)[];

  constructor(
    private readonly random: Random,
    private readonly settings: StrictSettings,
  ) {
    const weighted: readonly (readonly [weight: number, generate: () => Step])[] = [
      [5, () => readString(this.cell())],
      [4, () => readStrings(this.cells())],
      [4, () => readList(this.row())],
      [2, () => readTwins(this.twin())],
      [1, () => countTwins('EXISTS', this.twin())],
      [3, () => this.writeString('SET')],
      [2, () => this.writeString('APPEND')],
      [1, () => this.writeString('GETSET')],
      [3, () => this.setCells()],
      [5, () => this.push(this.row())],
      [2, () => this.setTwins()],
      [1, () => countTwins('DEL', this.twin())],
      [1, () => this.copy()],
    ];
    this.generators = weighted.flatMap(([weight, generate]) => Array<() => Step>(weight).fill(generate));
  }

  /** Returns calls to send on one connection, without waiting for their replies. */
  nextPipeline(): Call[] {
    const depthMax = this.pick(DEPTHS_MAX);
    const depth = 1 + this.random.below(depthMax);
    // Servers optimize pipelines that only read, only write, or have only plain or single-key commands.
    const style = this.pick(['reads', 'writes', 'commands', 'commands', 'mixed', 'mixed', 'mixed']);
    const keysMax = this.pick([1, Infinity]);
    const fitsStyle = (step: Step): boolean =>
      step.keys.length <= keysMax && (style === 'commands' || isRead(step) === (style === 'reads'));
    const calls: Call[] = [];
    while (calls.length < depth) {
      if (style === 'mixed') calls.push(...this.anyCalls(depth - calls.length));
      else calls.push(command(this.step(fitsStyle)));
    }
    return calls;
  }

  /** Returns a read of every key. They can be sent repeatedly. */
  finalReads(): Call[] {
    return [...this.finalSteps.values()].map(command);
  }

  private anyCalls(callsMax: number): Call[] {
    if (this.flushes < this.settings.flushes && this.random.below(FLUSH_EVERY) === 0) {
      this.flushes++;
      return [command(blindWrite(['FLUSHDB'], [], [{ kind: 'flush' }]))];
    }
    const roll = this.random.below(12);
    if (roll < 2) return [transaction(this.steps())];
    if (roll < 4) return [this.script()];
    if (roll === 4 && callsMax >= 2) return this.watchedTransaction();
    if (roll === 5 && callsMax >= 2) return this.pushAndMove();
    return [command(this.step())];
  }

  private step(isWanted = (_: Step): boolean => true): Step {
    for (;;) {
      const step = this.pick(this.generators)();
      if (isWanted(step)) return step;
    }
  }

  private steps(): Step[] {
    return Array.from({ length: 1 + this.random.below(STEPS_MAX) }, () => this.step());
  }

  /** Declares all, one or none of its keys. */
  private script(): Call {
    const steps = this.steps();
    const keys = [...new Set(steps.flatMap((step) => step.keys))];
    const declared = this.pick([keys, keys, keys.slice(0, 1), []]);
    const name = steps.every(isRead) && this.random.below(2) === 0 ? 'EVAL_RO' : 'EVAL';
    const args = steps.flatMap((step) => [`${step.args.length}`, ...step.args]);
    return {
      ...together(`${name} with ${declared.length} of ${keys.length} keys`, steps),
      commands: [[name, SCRIPT, `${declared.length}`, ...declared, ...args]],
    };
  }

  /** If the transaction commits, the watched key must still hold what was read after `WATCH`. */
  private watchedTransaction(): Call[] {
    const read = this.random.below(2) === 0 ? readString(this.cell()) : readList(this.row());
    const exec = transaction(this.steps());
    let watched: readonly Access[] = [];
    const watch: Call = {
      commands: [['WATCH', ...read.keys], read.args],
      description: `WATCH and ${describe(read)}`,
      writes: [],
      interpret: (reply) => {
        watched = read.interpret(reply);
        return read.interpret(reply);
      },
    };
    const interpret = (reply: PlainValue) =>
      reply === null ? undefined : [...watched, ...exec.interpret(reply)!];
    return [watch, { ...exec, description: `${exec.description} watching ${read.keys}`, interpret }];
  }

  /** Pushes a value to a new list, and moves it from there to a hot one. */
  private pushAndMove(): Call[] {
    const [from, to] = [this.newKey(readList), this.row()];
    const value = this.newValue();
    const writes: Access[] = [
      { kind: 'delete', key: from },
      { kind: 'append', key: to, value },
    ];
    const move: Step = {
      args: ['LMOVE', from, to, 'LEFT', 'RIGHT'],
      keys: [from, to],
      writes,
      interpret: (reply) => [read(from, reply), ...(reply === null ? [] : writes)],
    };
    return [this.push(from, value), move].map(command);
  }

  private writeString(name: 'SET' | 'APPEND' | 'GETSET'): Step {
    const [key, value] = [this.cell(), this.newString()];
    const write: Access = { kind: name === 'APPEND' ? 'append' : 'set', key, value };
    const step = blindWrite([name, key, encode(value)], [key], [write]);
    return name === 'GETSET' ? { ...step, interpret: (reply) => [read(key, reply), write] } : step;
  }

  private setCells(): Step {
    const keys = this.cells();
    const writes = keys.map((key) => ({ kind: 'set', key, value: this.newString() }) as const);
    return blindWrite(['MSET', ...writes.flatMap(({ key, value }) => [key, encode(value)])], keys, writes);
  }

  private setTwins(): Step {
    const [key, value] = [this.twin(), this.newValue()];
    const keys = twinsOf(key);
    const args = ['MSET', ...keys.flatMap((twin) => [twin, encode(value)])];
    return blindWrite(args, keys, [{ kind: 'set', key, value }]);
  }

  private push(key: string, value = this.newValue(key[0] === INITIALS[0] ? LARGE_ITEM_BYTES : 0)): Step {
    return blindWrite(['RPUSH', key, encode(value)], [key], [{ kind: 'append', key, value }]);
  }

  /** Copies a list or string to a new key, or renames a string. */
  private copy(): Step {
    const isList = this.random.below(3) === 0;
    const name = isList ? 'COPY' : this.pick(['COPY', 'RENAME']);
    const [from, key] = isList ? [this.row(), this.newKey(readList)] : [this.cell(), this.newKey(readString)];
    const writes: Access[] = [{ kind: 'copy', key, from }];
    if (name === 'RENAME') writes.push({ kind: 'delete', key: from });
    const step = blindWrite([name, from, key], [from, key], writes);
    const isMissing = (reply: PlainValue): boolean => reply === 0 || `${reply}`.startsWith(NO_SUCH_KEY);
    return { ...step, interpret: (reply) => (isMissing(reply) ? [read(from, null)] : step.interpret(reply)) };
  }

  private cell(): string {
    return this.hotKey('cell', CELLS, readString);
  }

  private cells(): string[] {
    return [...new Set(Array.from({ length: 2 + this.random.below(3) }, () => this.cell()))];
  }

  private row(): string {
    return this.hotKey('row', ROWS, readList);
  }

  private twin(): string {
    return this.hotKey('twin', TWINS, readTwins);
  }

  private hotKey(kind: string, count: number, reader: (key: string) => Step): string {
    const generation = Math.floor(this.unique / VALUES_PER_GENERATION);
    return this.register(`${INITIALS[this.random.below(count)]}-${kind}${generation}`, reader);
  }

  private newKey(reader: (key: string) => Step): string {
    return this.register(`${this.pick(INITIALS)}-moved${++this.unique}`, reader);
  }

  private register(name: string, reader: (key: string) => Step): string {
    const key = name + this.settings.suffix;
    this.finalSteps.getOrInsertComputed(key, reader);
    return key;
  }

  private newString(): string {
    return this.newValue(this.random.below(LARGE_STRING_EVERY) === 0 ? this.settings.largeBytes : 0);
  }

  /** A value such as `v7+700` is stored with 700 bytes of padding. */
  private newValue(paddingBytes = 0): string {
    return `v${++this.unique}${paddingBytes > 0 ? `+${paddingBytes}` : ''}`;
  }

  private pick<T>(choices: readonly T[]): T {
    return choices[this.random.below(choices.length)]!;
  }
}

function isRead({ writes }: Step): boolean {
  return writes.length === 0;
}

function command(step: Step): Call {
  return {
    commands: [step.args],
    description: describe(step),
    writes: step.writes,
    interpret: step.interpret,
  };
}

function transaction(steps: readonly Step[]): Call {
  return { ...together('MULTI', steps), commands: [['MULTI'], ...steps.map(({ args }) => args), ['EXEC']] };
}

function together(name: string, steps: readonly Step[]): Omit<Call, 'commands'> {
  return {
    description: `${name} (${steps.map(describe).join(', ')})`,
    writes: steps.flatMap(({ writes }) => writes),
    interpret: (reply) => itemsOf(reply, steps.length).flatMap((item, at) => steps[at]!.interpret(item)),
  };
}

function blindWrite(args: Args, keys: readonly string[], writes: readonly Access[]): Step {
  const interpret = (reply: PlainValue): readonly Access[] => {
    if (reply !== 'OK' && typeof reply !== 'number') throw unexpected(reply);
    return writes;
  };
  return { args, keys, writes, interpret };
}

function readString(key: string): Step {
  return { args: ['GET', key], keys: [key], writes: [], interpret: (reply) => [read(key, reply)] };
}

function readStrings(keys: readonly string[]): Step {
  const interpret = (reply: PlainValue) =>
    itemsOf(reply, keys.length).map((item, at) => read(keys[at]!, item));
  return { args: ['MGET', ...keys], keys, writes: [], interpret };
}

function readList(key: string): Step {
  const interpret = (reply: PlainValue) => [read(key, itemsOf(reply).join(''))];
  return { args: ['LRANGE', key, '0', '-1'], keys: [key], writes: [], interpret };
}

function twinsOf(key: string): string[] {
  return INITIALS.slice(0, TWIN_KEYS).map((initial) => initial + key);
}

function readTwins(key: string): Step {
  const keys = twinsOf(key);
  const interpret = (reply: PlainValue): readonly Access[] => {
    const items = itemsOf(reply, keys.length);
    if (new Set(items).size > 1) throw new Error(`a multi-key command is torn: ${keys} are ${show(items)}`);
    return [read(key, items[0]!)];
  };
  return { args: ['MGET', ...keys], keys, writes: [], interpret };
}

function countTwins(name: 'DEL' | 'EXISTS', key: string): Step {
  const keys = twinsOf(key);
  const writes: Access[] = name === 'DEL' ? [{ kind: 'delete', key }] : [];
  const interpret = (reply: PlainValue): readonly Access[] => {
    if (reply === 0) return [read(key, null)];
    if (reply === keys.length) return writes;
    throw new Error(`a multi-key command is torn: ${name} ${keys.join(' ')} returned ${show(reply)}`);
  };
  return { args: [name, ...keys], keys, writes, interpret };
}

function encode(value: string): string {
  return `${value}${'.'.repeat(Number(value.split('+')[1] ?? 0))};`;
}

function read(key: string, reply: PlainValue): Access {
  if (reply !== null && typeof reply !== 'string') throw unexpected(reply);
  const values = reply?.match(/v\d+(\+\d+)?/g) ?? [];
  if (values.map(encode).join('') !== (reply ?? '')) throw unexpected(reply);
  return { kind: 'read', key, values };
}

function itemsOf(reply: PlainValue, count?: number): readonly PlainValue[] {
  if (!Array.isArray(reply) || reply.length !== (count ?? reply.length)) throw unexpected(reply);
  return reply;
}

function describe({ args }: Step): string {
  return args.map((arg) => (arg.endsWith(';') ? arg.slice(0, arg.search(/[.;]/)) : arg)).join(' ');
}

function show(reply: PlainValue): string {
  return JSON.stringify(reply).replace(/\.{4,}/g, '...');
}

function unexpected(reply: PlainValue): Error {
  return new Error(`impossible reply: ${show(reply)}`);
}
