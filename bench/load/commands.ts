/**
 * Encodes the commands of a load by filling random numbers into pre-encoded templates.
 *
 * Keys have the same format as in `redis-benchmark` (`key:000000012345`), so each generator can read the
 * other's keys. Every data type has its own key prefix.
 */
import { hash14 } from '../../src/slot/model/hash-slot.js';
import { encodeCommand } from '../../testkit/resp-client.js';
import type { LoadPlan, Target } from './plan.js';

const DIGITS = 12;
const PLACEHOLDER = '0'.repeat(DIGITS);
/** The maximum number of members in a collection. */
const MEMBERS = 100;
const VALUE = Symbol('value');

/** The number of keys in an MSET or MGET. */
export const MULTI_KEY_COUNT = 10;

type Command = readonly (string | typeof VALUE)[];

const SET: Command = ['SET', 'key:#', VALUE];
const TRANSFER = "redis.call('DECR', KEYS[1]) return redis.call('INCR', KEYS[2])";
const forEachKey = (...words: Command): Command => new Array<Command>(MULTI_KEY_COUNT).fill(words).flat();

/** The commands that count as one operation. Each `#` stands for a key's number, and `@` for a member's. */
const OPERATIONS: Readonly<Record<string, readonly Command[]>> = {
  set: [SET],
  get: [['GET', 'key:#']],
  incr: [['INCR', 'counter:#']],
  hset: [['HSET', 'hash:#', 'field:@', VALUE]],
  sadd: [['SADD', 'set:#', 'member:@']],
  zadd: [['ZADD', 'zset:#', '@', 'member:@']],
  lpush: [['LPUSH', 'list:#', VALUE]],
  eval: [['EVAL', "return redis.call('INCR', KEYS[1])", '1', 'counter:#']],
  mset: [['MSET', ...forEachKey('key:#', VALUE)]],
  mget: [['MGET', ...forEachKey('key:#')]],
  multi: [['MULTI'], SET, SET, SET, ['EXEC']],
  transfer: [['EVAL', TRANSFER, '2', 'counter:#', 'counter:#']],
};

interface Template {
  readonly bytes: Buffer;
  readonly keysAt: readonly number[];
  readonly membersAt: readonly number[];
  readonly replies: number;
  /** The numbers of the keys that this target serves. */
  readonly keys: Int32Array;
}

export interface Batch {
  readonly size: number;
  readonly bytes: Buffer;
  readonly replies: number;
}

/** Parses a command name or a GET/SET ratio such as `90/10`. Throws if `mix` is neither. */
export function parseMix(mix: string): readonly (readonly [command: string, share: number])[] {
  const [reads, writes] = mix.split('/').map(Number);
  if (writes !== undefined && reads! + writes === 100)
    return [
      ['get', reads! / 100],
      ['set', writes / 100],
    ];
  if (OPERATIONS[mix] === undefined)
    throw new Error(`mix: ${JSON.stringify(mix)} is not one of ${Object.keys(OPERATIONS).join(', ')}, 90/10`);
  return [[mix, 1]];
}

export function isSingleCommand(mix: string): boolean {
  return OPERATIONS[mix]?.length === 1;
}

/** Returns the command for `redis-benchmark`, which replaces `__rand_int__` with a random number. */
export function redisBenchmarkArgs(command: string, value: string): readonly string[] {
  return OPERATIONS[command]![0]!.map((word) =>
    word === VALUE ? value : word.replace(/[#@]/g, '__rand_int__'),
  );
}

/** Creates batches of commands for one target. */
export class Commands {
  private readonly templates: readonly (readonly [template: Template, share: number])[];
  private next = 0;

  constructor(plan: LoadPlan, target: Target) {
    const mix = plan.mix === 'fill' ? 'set' : plan.mix;
    this.templates = parseMix(mix).map(([name, share]) => [createTemplate(name, plan, target), share]);
  }

  /** Returns `size` commands with random keys. */
  batch(size: number): Batch {
    const chosen: Template[] = [];
    let bytes = 0;
    for (let i = 0; i < size; i++) {
      const template = this.choose();
      chosen.push(template);
      bytes += template.bytes.length;
    }
    const buffer = Buffer.allocUnsafe(bytes);
    let at = 0;
    let replies = 0;
    for (const template of chosen) {
      at = fill(buffer, at, template, randomKey);
      replies += template.replies;
    }
    return { size, bytes: buffer, replies };
  }

  /** Returns commands for the next `size` keys in order, or fewer when the keys run out. */
  fillBatch(size: number): Batch {
    const [[template]] = this.templates as readonly [readonly [Template, number]];
    const count = Math.min(size, template.keys.length - this.next);
    const buffer = Buffer.allocUnsafe(count * template.bytes.length);
    let at = 0;
    for (let i = 0; i < count; i++) at = fill(buffer, at, template, (keys) => keys[this.next++]!);
    return { size: count, bytes: buffer, replies: count * template.replies };
  }

  private choose(): Template {
    let rng = Math.random();
    for (const [template, share] of this.templates) {
      rng -= share;
      if (rng < 0) return template;
    }
    return this.templates.at(-1)![0];
  }
}

function createTemplate(name: string, plan: LoadPlan, target: Target): Template {
  const commands = OPERATIONS[name]!.map((words) =>
    words.map((word) =>
      word === VALUE ? 'x'.repeat(plan.valueBytes) : word.replace(/[#@]/g, (mark) => mark.repeat(DIGITS)),
    ),
  );
  // Reads need no WAIT.
  if (plan.wait && name !== 'get' && name !== 'mget') commands.push(['WAIT', '1', '0']);
  const text = commands.map((words) => encodeCommand(words)).join('');
  const offsetsOf = (marks: RegExp): number[] => [...text.matchAll(marks)].map(({ index }) => index);
  const prefix = /(\w+:)#/.exec(text)![1]!;
  return {
    bytes: Buffer.from(text.replace(/#+|@+/g, PLACEHOLDER), 'latin1'),
    keysAt: offsetsOf(/#+/g),
    membersAt: offsetsOf(/@+/g),
    replies: commands.length,
    keys: selectKeys(prefix, plan.keys, target),
  };
}

function selectKeys(prefix: string, count: number, { hashes }: Target): Int32Array {
  const all = Int32Array.from({ length: count }, (_, number) => number);
  if (hashes === undefined) return all;
  return all.filter((number) => {
    const hash = hash14(Buffer.from(prefix + String(number).padStart(DIGITS, '0')));
    return hashes.some(([first, last]) => hash >= first && hash <= last);
  });
}

function randomKey(keys: Int32Array): number {
  return keys[Math.floor(Math.random() * keys.length)]!;
}

function fill(buffer: Buffer, at: number, template: Template, chooseKey: typeof randomKey): number {
  buffer.set(template.bytes, at);
  for (const keyAt of template.keysAt) writeDigits(buffer, at + keyAt, chooseKey(template.keys));
  if (template.membersAt.length > 0) {
    const member = Math.floor(Math.random() * MEMBERS);
    for (const memberAt of template.membersAt) writeDigits(buffer, at + memberAt, member);
  }
  return at + template.bytes.length;
}

function writeDigits(buffer: Buffer, at: number, number: number): void {
  for (let place = at + DIGITS - 1, rest = number; rest > 0; place--, rest = Math.floor(rest / 10))
    buffer[place] = 48 + (rest % 10);
}
