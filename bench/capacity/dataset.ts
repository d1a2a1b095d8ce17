/**
 * The keys and values of the capacity benchmarks, and the requests that read and write them.
 *
 * A key is derived from its number, and a value from the key's number and a version, so any value can be
 * verified without storing it. Consecutive numbers yield keys in random order. By default, the first half of a
 * value is random and the second half is repetitive, so Snappy compresses values to about half their size.
 */
import { randomBytes } from 'node:crypto';
import type { PlainValue } from '../../testkit/resp-client.js';

export interface Shape {
  /** The size of a string, or of each value of a hash. */
  readonly valueBytes: number;
  /** The number of fields of a hash. Undefined for a string. */
  readonly fields?: number;
  /** Makes the entire value random, so that the size on disk is close to the size of the data. */
  readonly isIncompressible?: boolean;
}

/** Strings are loaded with one MSET per batch, or with a pipeline of SETs. */
export const LOAD_COMMANDS = ['mset', 'set'] as const;
export type LoadCommand = (typeof LOAD_COMMANDS)[number];

export const KILOBYTE_STRINGS: Shape = { valueBytes: 1000 };

const KEY_PREFIX = 'user:';
const KEY_DIGITS = 8;
const KEY_SUFFIX = ':profile';
const KEY_PLACEHOLDER = KEY_PREFIX + '0'.repeat(KEY_DIGITS) + KEY_SUFFIX;
const HEX_DIGITS = Buffer.from('0123456789abcdef');
const FILLER = '{"plan":"basic","active":true},';
/** Much larger than a compression window, so that the random parts of neighboring values do not overlap. */
const NOISE_BYTES = 32 << 20;
/** Up to this length, a loop is faster than `Buffer.copy`. */
const SHORT_COPY_BYTES = 64;

const KEY = Symbol('key');
/** A number stands for the value of that field of the preceding key. A string has only field 0. */
type Word = string | typeof KEY | number;

let hexNoise: Buffer | undefined;
let asciiNoise: Buffer | undefined;

/** Returns the bytes from which the random part of each value is copied. */
function getNoise({ isIncompressible }: Shape): Buffer {
  if (isIncompressible) {
    asciiNoise ??= Buffer.from(randomBytes(NOISE_BYTES).toString('ascii'), 'latin1');
    return asciiNoise;
  }
  hexNoise ??= Buffer.from(randomBytes(NOISE_BYTES / 2).toString('hex'), 'latin1');
  return hexNoise;
}

function countRandomBytes({ valueBytes, isIncompressible }: Shape): number {
  return isIncompressible ? valueBytes : valueBytes >> 1;
}

function scrambleKey(key: number): number {
  return Math.imul(key, 0x9e3779b1) >>> 0;
}

function noiseOffset(key: number, field: number, version: number, length: number): number {
  const hash = Math.imul(key, 0x85ebca6b) + Math.imul(field, 0xc2b2ae35) + Math.imul(version, 0x27d4eb2f);
  return (hash >>> 0) % (NOISE_BYTES - length);
}

/**
 * One or more encoded commands whose keys and values are overwritten in place. A request must not be changed
 * until all of its replies have arrived.
 */
export class Request {
  readonly bytes: Buffer;
  readonly replies: number;
  private readonly keys: { readonly at: number; readonly values: { at: number; field: number }[] }[] = [];
  private readonly noise: Buffer;
  private readonly randomLength: number;

  constructor(commands: readonly (readonly Word[])[], shape: Shape) {
    this.noise = getNoise(shape);
    this.randomLength = countRandomBytes(shape);
    const value = '0'.repeat(this.randomLength).padEnd(shape.valueBytes, FILLER);
    let text = '';
    for (const words of commands) {
      text += `*${words.length}\r\n`;
      for (const word of words) {
        const argument = word === KEY ? KEY_PLACEHOLDER : typeof word === 'number' ? value : word;
        text += `$${argument.length}\r\n`;
        if (word === KEY) this.keys.push({ at: text.length + KEY_PREFIX.length, values: [] });
        else if (typeof word === 'number') this.keys.at(-1)!.values.push({ at: text.length, field: word });
        text += `${argument}\r\n`;
      }
    }
    this.bytes = Buffer.from(text, 'latin1');
    this.replies = commands.length;
  }

  get keyCount(): number {
    return this.keys.length;
  }

  /** Sets the key at `position` of the request, and the values that belong to that key. */
  setKey(position: number, key: number, version: number): void {
    const { bytes, noise, randomLength } = this;
    const { at, values } = this.keys[position]!;
    for (let digit = KEY_DIGITS - 1, rest = scrambleKey(key); digit >= 0; digit--, rest >>>= 4)
      bytes[at + digit] = HEX_DIGITS[rest & 15]!;
    for (const value of values) {
      const from = noiseOffset(key, value.field, version, randomLength);
      if (randomLength > SHORT_COPY_BYTES) noise.copy(bytes, value.at, from, from + randomLength);
      else for (let byte = 0; byte < randomLength; byte++) bytes[value.at + byte] = noise[from + byte]!;
    }
  }
}

export class Dataset {
  /** The size of one key with its field names and values. */
  readonly recordBytes: number;
  private readonly fieldNames: readonly string[];

  constructor(
    readonly shape: Shape,
    private readonly loadCommand: LoadCommand = 'mset',
  ) {
    const { valueBytes, fields = 0 } = shape;
    this.fieldNames = Array.from({ length: fields }, (_, field) => `field${field}`);
    this.recordBytes =
      KEY_PLACEHOLDER.length + this.fieldNames.join('').length + Math.max(1, fields) * valueBytes;
  }

  get isHash(): boolean {
    return this.fieldNames.length > 0;
  }

  /** Returns the number of keys that make up `bytes` of data. */
  countKeys(bytes: number): number {
    return Math.ceil(bytes / this.recordBytes);
  }

  readCommand(key: number): readonly [string, string] {
    const digits = scrambleKey(key).toString(16).padStart(KEY_DIGITS, '0');
    return [this.isHash ? 'HGETALL' : 'GET', KEY_PREFIX + digits + KEY_SUFFIX];
  }

  /** Returns true if `reply` to the key's `readCommand` is that version of its value. */
  matches(reply: PlainValue, key: number, version: number): boolean {
    if (!this.isHash) return reply === this.value(key, 0, version);
    if (!Array.isArray(reply) || reply.length !== 2 * this.fieldNames.length) return false;
    return this.fieldNames.every(
      (name, field) => reply[reply.indexOf(name) + 1] === this.value(key, field, version),
    );
  }

  createRead(): Request {
    return this.request([[this.isHash ? 'HGETALL' : 'GET', KEY]]);
  }

  /** Returns a SET, or one HSET for each field. */
  createWrites(): readonly Request[] {
    if (!this.isHash) return [this.request([['SET', KEY, 0]])];
    return this.fieldNames.map((name, field) => this.request([['HSET', KEY, name, field]]));
  }

  /** Returns a request that writes `keys` complete records. */
  createLoad(keys: number): Request {
    const pairs = this.fieldNames.flatMap((name, field) => [name, field]);
    if (this.isHash) return this.request(repeat(keys, ['HSET', KEY, ...pairs]));
    if (this.loadCommand === 'set') return this.request(repeat(keys, ['SET', KEY, 0]));
    return this.request([['MSET', ...repeat(keys, [KEY, 0]).flat()]]);
  }

  createDelete(keys: number): Request {
    return this.request([['DEL', ...repeat(keys, [KEY]).flat()]]);
  }

  createExpire(keys: number, ttlMs: number): Request {
    return this.request(repeat(keys, ['PEXPIRE', KEY, `${ttlMs}`]));
  }

  private request(commands: readonly (readonly Word[])[]): Request {
    return new Request(commands, this.shape);
  }

  private value(key: number, field: number, version: number): string {
    const { valueBytes } = this.shape;
    const length = countRandomBytes(this.shape);
    const from = noiseOffset(key, field, version, length);
    return getNoise(this.shape)
      .toString('latin1', from, from + length)
      .padEnd(valueBytes, FILLER);
  }
}

function repeat(times: number, words: readonly Word[]): (readonly Word[])[] {
  return Array.from({ length: times }, () => words);
}
