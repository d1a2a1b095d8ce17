/**
 * Reads an RDB file, or what a master sends its replicas, from any split of its bytes: pure, bytes in and items out.
 *
 *   REDIS or VALKEY, digits of the version | items | ff | u64le CRC-64 of all before it, 0 for none (from version 5 on)
 *   item   opcode and what belongs to it, or a key: [its expiry, how it was used] type | name | value
 *
 * A value comes in parts, so that no collection has to be in memory whole. Memory holds the bytes that were fed and not read yet, and the one
 * string that is still arriving.
 */

import { isModuleKind } from '../util/module-kinds.js';
import { Crc64 } from './crc64.js';
import { Input, MalformedValue, ShortInput } from './input.js';
import { MODULE_TYPE, moduleParts, readModuleId, skipElement } from './module-value.js';
import { readTemplate, type Templates } from './read-hash-template.js';
import { type NextPart, readValueOf } from './read-value.js';
import { beginArray } from './skip-array.js';
import { readLength, readString } from './strings.js';
import { LATEST_MS, type Part } from './value.js';

export type RdbItem =
  /** Information on the program that wrote the file. */
  | { readonly kind: 'about'; readonly name: Buffer; readonly value: Buffer }
  /** The database of the following keys. */
  | { readonly kind: 'database'; readonly number: number }
  /** The code of a library of functions. */
  | { readonly kind: 'library'; readonly code: Buffer }
  /** A module's data, which was passed over. `key` is set where it was that key's value. */
  | { readonly kind: 'module'; readonly module: string; readonly key: Buffer | undefined }
  /** An array, which was passed over. */
  | { readonly kind: 'array'; readonly key: Buffer }
  /** A collection without elements, as errors of old versions left them behind. Redis passes over it, too. */
  | { readonly kind: 'empty'; readonly key: Buffer }
  /** Its parts follow, then `valueEnd`. */
  | { readonly kind: 'key'; readonly key: Buffer; readonly expireAtMs: number | undefined }
  | { readonly kind: 'part'; readonly part: Part }
  | { readonly kind: 'valueEnd' }
  | { readonly kind: 'end' };

/** What the file has before a key. */
interface Head {
  expireAtMs: number | undefined;
}

const EARLY_MODULE_TYPE = 6;
const ARRAY_TYPE = 28;
/** Larger codes are no types of values. */
const TYPE_MAX = 200;
const TEMPLATE = 242;
/** Data that modules keep for a key. In a file of Valkey: hash slots that were just being moved to that server. */
const KEY_DATA = 243;
const KEY_DATA_NAME_BYTES = 4;
const LIBRARY = 245;
const EARLY_LIBRARY = 246;
const MODULE_DATA = 247;
const ABOUT = 250;
const EXPIRY_MS = 252;
const EXPIRY_SECONDS = 253;
const DATABASE = 254;
const END = 255;
/** Reads what follows opcodes of no use here: hash slots with their sizes, how lately and how often a key was used, sizes of tables. */
const PASSED_OVER = new Map<number, (input: Input) => unknown>([
  [244, (input) => [readLength(input), readLength(input), readLength(input)]],
  [248, readLength],
  [249, (input) => input.u8()],
  [251, (input) => [readLength(input), readLength(input)]],
]);

const MAGIC = /^(?:REDIS(\d{4})|VALKEY(\d{3}))$/;
const MAGIC_BYTES = 9;
const CHECKED_SINCE = 5;
const VALKEYS_SINCE = 80;
const CHECKSUM_BYTES = 8;
const NEVER = -1n;
const SHOWN_KEY_BYTES = 100;
const NO_CHECKSUM = Buffer.alloc(CHECKSUM_BYTES);
const NOTHING = Buffer.alloc(0);

type Stage = 'magic' | 'items' | 'value' | 'passedOver' | 'checksum' | 'end';

export class RdbReader {
  private readonly input = new Input();
  private readonly crc = new Crc64();
  private stage: Stage = 'magic';
  private version = 0;
  private head: Head = { expireAtMs: undefined };
  private nextPart: NextPart | undefined;
  /** The key whose value is being read, until its first part is there. */
  private begun: (RdbItem & { kind: 'key' }) | undefined;
  private firstPart: Part | undefined;
  /** The item to answer once its data is passed over. */
  private passedOver: RdbItem | undefined;
  private skipElement: () => boolean = () => false;
  private readonly templates: Templates = new Map();
  /** Name of the key whose value is being read. */
  private key: Buffer | undefined;
  /** Chunks that were fed. They are not looked at before as many bytes are there as are known to be missing. */
  private arrived: Buffer[] = [];
  private arrivedBytes = 0;
  private missingBytes = 1;

  /** The chunk must not be written to afterwards. */
  feed(chunk: Buffer): void {
    this.arrived.push(chunk);
    this.arrivedBytes += chunk.length;
  }

  /** The next item; undefined when more bytes are needed, or all has been read. Throws MalformedValue for what no server writes. */
  next(): RdbItem | undefined {
    while (this.stage !== 'end') {
      if (this.missingBytes > 0 && !this.takeArrived()) return undefined;
      try {
        const item = this.step();
        if (item !== undefined) return item;
      } catch (thrown) {
        if (!(thrown instanceof ShortInput)) throw this.named(thrown);
        this.missingBytes = thrown.missingBytes;
      }
    }
    return undefined;
  }

  /** The fed bytes behind the end, once `end` was answered. */
  rest(): Buffer {
    return Buffer.concat([this.input.take(this.input.left), ...this.arrived]);
  }

  private takeArrived(): boolean {
    if (this.arrivedBytes < this.missingBytes) return false;
    const [first] = this.arrived;
    this.crc.add(this.input.feed(this.arrived.length === 1 ? first! : Buffer.concat(this.arrived)));
    this.arrived = [];
    this.arrivedBytes = 0;
    this.missingBytes = 0;
    return true;
  }

  private step(): RdbItem | undefined {
    switch (this.stage) {
      case 'magic':
        this.readMagic();
        this.stage = 'items';
        return undefined;
      case 'items':
        return this.input.whole(() => this.readItem());
      case 'value':
        return this.readPart();
      case 'passedOver':
        if (this.skipElement()) return undefined;
        this.stage = 'items';
        this.key = undefined;
        return this.passedOver;
      default:
        this.readChecksum();
        this.stage = 'end';
        return { kind: 'end' };
    }
  }

  private named(thrown: unknown): unknown {
    if (!(thrown instanceof MalformedValue) || this.key === undefined) return thrown;
    return new MalformedValue(`key ${shownKey(this.key)} has ${thrown.message}`);
  }

  private readMagic(): void {
    const magic = this.input.take(MAGIC_BYTES).toString('latin1');
    const version = MAGIC.exec(magic)?.slice(1).join('');
    if (version === undefined) throw new MalformedValue('it does not begin as an RDB file does');
    this.version = Number(version);
  }

  private readItem(): RdbItem | undefined {
    const { input, head } = this;
    const code = input.u8();
    switch (code) {
      case EXPIRY_MS:
        head.expireAtMs = timeOf(input.take(8).readBigInt64LE());
        return undefined;
      case EXPIRY_SECONDS:
        head.expireAtMs = input.take(4).readInt32LE() * 1000;
        return undefined;
      case DATABASE:
        return { kind: 'database', number: readLength(input) };
      case ABOUT:
        return { kind: 'about', name: readString(input), value: readString(input) };
      case LIBRARY:
        return { kind: 'library', code: readString(input) };
      case MODULE_DATA:
        return this.beginModule(undefined);
      case EARLY_LIBRARY:
        throw new MalformedValue('functions in the form of release candidates of Redis 7.0');
      case TEMPLATE:
        if (this.isValkeys) return unknownPart(code);
        readTemplate(input, this.templates);
        return undefined;
      case KEY_DATA:
        return this.passOverKeyData();
      case END:
        this.crc.add(input.feed(NOTHING));
        this.stage = 'checksum';
        return undefined;
      default:
        return this.passOver(code) ? undefined : this.readKey(code);
    }
  }

  private passOver(code: number): boolean {
    const skip = PASSED_OVER.get(code);
    skip?.(this.input);
    return skip !== undefined;
  }

  private get isValkeys(): boolean {
    return this.version >= VALKEYS_SINCE;
  }

  private readKey(type: number): RdbItem | undefined {
    const { input } = this;
    if (type > TYPE_MAX) return unknownPart(type);
    const key = readString(input);
    this.key = key;
    if (type === EARLY_MODULE_TYPE)
      throw new MalformedValue("a module's value in the form of release candidates of Redis 4.0");
    if (type === MODULE_TYPE) return this.beginModule(key);
    if (type === ARRAY_TYPE) return this.passOverValue({ kind: 'array', key }, beginArray(input));
    return this.beginValue(key, readValueOf(type, input, this.isValkeys, this.templates));
  }

  private beginValue(key: Buffer, nextPart: NextPart): undefined {
    this.nextPart = nextPart;
    this.begun = { kind: 'key', key, expireAtMs: this.head.expireAtMs };
    this.stage = 'value';
    this.head = { expireAtMs: undefined };
  }

  private beginModule(key: Buffer | undefined): undefined {
    const { module, version } = readModuleId(this.input);
    if (key !== undefined && isModuleKind(module))
      return this.beginValue(key, moduleParts(this.input, module, version));
    return this.passOverValue({ kind: 'module', module, key }, () => skipElement(this.input));
  }

  private passOverValue(item: RdbItem, skip: () => boolean): undefined {
    this.passedOver = item;
    this.skipElement = skip;
    this.stage = 'passedOver';
    this.head = { expireAtMs: undefined };
  }

  /** The layout: number of modules | for each: its short name, elements as in its values. */
  private passOverKeyData(): undefined {
    const { input } = this;
    if (this.isValkeys)
      throw new MalformedValue(
        'hash slots that were being moved into that server: copy it when that has ended',
      );
    for (let left = readLength(input); left > 0; left--) {
      input.take(KEY_DATA_NAME_BYTES);
      while (skipElement(input));
    }
  }

  private readPart(): RdbItem {
    const { begun, firstPart } = this;
    if (firstPart !== undefined) {
      this.firstPart = undefined;
      return { kind: 'part', part: firstPart };
    }
    const part = this.nextPart!();
    this.begun = undefined;
    if (part !== undefined && begun === undefined) return { kind: 'part', part };
    if (part !== undefined) {
      this.firstPart = part;
      return begun!;
    }
    this.stage = 'items';
    this.key = undefined;
    return begun === undefined ? { kind: 'valueEnd' } : { kind: 'empty', key: begun.key };
  }

  private readChecksum(): void {
    if (this.version < CHECKED_SINCE) return;
    const written = this.input.take(CHECKSUM_BYTES);
    const isRight = written.equals(NO_CHECKSUM) || written.equals(this.crc.finish());
    if (!isRight) throw new MalformedValue('its checksum is wrong');
  }
}

function timeOf(written: bigint): number | undefined {
  return written === NEVER ? undefined : Math.min(Number(written), LATEST_MS);
}

function unknownPart(code: number): never {
  throw new MalformedValue(`a part of the unknown kind ${code}`);
}

export function shownKey(key: Buffer): string {
  return JSON.stringify(key.toString('utf8', 0, SHOWN_KEY_BYTES));
}
