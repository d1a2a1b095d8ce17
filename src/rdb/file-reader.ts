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
import { MODULE_TYPE, modulePartReader, readModuleId, skipElement } from './module-value.js';
import { readTemplate, type Templates } from './read-hash-template.js';
import { type NextPart, readValueOfType } from './read-value.js';
import { beginSkippingArray } from './skip-array.js';
import { readLength, readString } from './strings.js';
import { KEY_EXPIRY_MS_MAX, type ValuePart } from './value.js';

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
  | { readonly kind: 'part'; readonly part: ValuePart }
  | { readonly kind: 'valueEnd' }
  | { readonly kind: 'end' };

/** What the file has before a key. */
interface KeyAttributes {
  expireAtMs: number | undefined;
}

const EARLY_MODULE_TYPE = 6;
const ARRAY_TYPE = 28;
/** Larger codes are no types of values. */
const TYPE_MAX = 200;
const TEMPLATE = 242;
/** Data that modules keep for a key. In a file of Valkey: hash slots that were just being moved to that server. */
const KEY_METADATA = 243;
const KEY_METADATA_NAME_BYTES = 4;
const LIBRARY = 245;
const EARLY_LIBRARY = 246;
const MODULE_AUX = 247;
const AUX = 250;
const EXPIRY_MS = 252;
const EXPIRY_SECONDS = 253;
const DATABASE = 254;
const END = 255;
/** Reads what follows opcodes of no use here: hash slots with their sizes, how lately and how often a key was used, sizes of tables. */
const SKIPPED_OPCODES = new Map<number, (input: Input) => unknown>([
  [244, (input) => [readLength(input), readLength(input), readLength(input)]],
  [248, readLength],
  [249, (input) => input.u8()],
  [251, (input) => [readLength(input), readLength(input)]],
]);

const MAGIC = /^(?:REDIS(\d{4})|VALKEY(\d{3}))$/;
const MAGIC_BYTES = 9;
const CHECKSUM_VERSION_MIN = 5;
const VALKEY_VERSION_MIN = 80;
const CHECKSUM_BYTES = 8;
const NO_EXPIRY = -1n;
const KEY_DISPLAY_BYTES = 100;
const NO_CHECKSUM = Buffer.alloc(CHECKSUM_BYTES);
const EMPTY = Buffer.alloc(0);

type Stage = 'magic' | 'items' | 'value' | 'passedOver' | 'checksum' | 'end';

export class RdbReader {
  private readonly input = new Input();
  private readonly crc = new Crc64();
  private stage: Stage = 'magic';
  private version = 0;
  private attributes: KeyAttributes = { expireAtMs: undefined };
  private nextPart: NextPart | undefined;
  /** The key whose value is being read, until its first part is there. */
  private pendingKey: (RdbItem & { kind: 'key' }) | undefined;
  private firstPart: ValuePart | undefined;
  /** The item to answer once its data is passed over. */
  private skippedItem: RdbItem | undefined;
  private skipElement: () => boolean = () => false;
  private readonly templates: Templates = new Map();
  /** Name of the key whose value is being read. */
  private key: Buffer | undefined;
  /** Chunks that were fed. They are not looked at before as many bytes are there as are known to be missing. */
  private chunks: Buffer[] = [];
  private chunkBytes = 0;
  private missingBytes = 1;

  /** The chunk must not be written to afterwards. */
  feed(chunk: Buffer): void {
    this.chunks.push(chunk);
    this.chunkBytes += chunk.length;
  }

  /** The next item; undefined when more bytes are needed, or all has been read. Throws MalformedValue for what no server writes. */
  next(): RdbItem | undefined {
    while (this.stage !== 'end') {
      if (this.missingBytes > 0 && !this.consumeChunks()) return undefined;
      try {
        const item = this.step();
        if (item !== undefined) return item;
      } catch (thrown) {
        if (!(thrown instanceof ShortInput)) throw this.withKeyName(thrown);
        this.missingBytes = thrown.missingBytes;
      }
    }
    return undefined;
  }

  /** The fed bytes behind the end, once `end` was answered. */
  unreadBytes(): Buffer {
    return Buffer.concat([this.input.take(this.input.remaining), ...this.chunks]);
  }

  private consumeChunks(): boolean {
    if (this.chunkBytes < this.missingBytes) return false;
    const [first] = this.chunks;
    this.crc.add(this.input.feed(this.chunks.length === 1 ? first! : Buffer.concat(this.chunks)));
    this.chunks = [];
    this.chunkBytes = 0;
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
        return this.input.atomically(() => this.readItem());
      case 'value':
        return this.readPart();
      case 'passedOver':
        if (this.skipElement()) return undefined;
        this.stage = 'items';
        this.key = undefined;
        return this.skippedItem;
      default:
        this.readChecksum();
        this.stage = 'end';
        return { kind: 'end' };
    }
  }

  private withKeyName(thrown: unknown): unknown {
    if (!(thrown instanceof MalformedValue) || this.key === undefined) return thrown;
    return new MalformedValue(`key ${formatKey(this.key)}: ${thrown.message}`);
  }

  private readMagic(): void {
    const magic = this.input.take(MAGIC_BYTES).toString('latin1');
    const version = MAGIC.exec(magic)?.slice(1).join('');
    if (version === undefined) throw new MalformedValue('the RDB header is missing');
    this.version = Number(version);
  }

  private readItem(): RdbItem | undefined {
    const { input, attributes } = this;
    const code = input.u8();
    switch (code) {
      case EXPIRY_MS:
        attributes.expireAtMs = toExpiryMs(input.take(8).readBigInt64LE());
        return undefined;
      case EXPIRY_SECONDS:
        attributes.expireAtMs = input.take(4).readInt32LE() * 1000;
        return undefined;
      case DATABASE:
        return { kind: 'database', number: readLength(input) };
      case AUX:
        return { kind: 'about', name: readString(input), value: readString(input) };
      case LIBRARY:
        return { kind: 'library', code: readString(input) };
      case MODULE_AUX:
        return this.beginModule(undefined);
      case EARLY_LIBRARY:
        throw new MalformedValue('the function format of the Redis 7.0 release candidates is not supported');
      case TEMPLATE:
        if (this.isValkey) return throwUnknownOpcode(code);
        readTemplate(input, this.templates);
        return undefined;
      case KEY_METADATA:
        return this.skipKeyMetadata();
      case END:
        this.crc.add(input.feed(EMPTY));
        this.stage = 'checksum';
        return undefined;
      default:
        return this.skipOpcode(code) ? undefined : this.readKey(code);
    }
  }

  private skipOpcode(code: number): boolean {
    const skip = SKIPPED_OPCODES.get(code);
    skip?.(this.input);
    return skip !== undefined;
  }

  private get isValkey(): boolean {
    return this.version >= VALKEY_VERSION_MIN;
  }

  private readKey(type: number): RdbItem | undefined {
    const { input } = this;
    if (type > TYPE_MAX) return throwUnknownOpcode(type);
    const key = readString(input);
    this.key = key;
    if (type === EARLY_MODULE_TYPE)
      throw new MalformedValue(
        'the module value format of the Redis 4.0 release candidates is not supported',
      );
    if (type === MODULE_TYPE) return this.beginModule(key);
    if (type === ARRAY_TYPE) return this.beginSkipping({ kind: 'array', key }, beginSkippingArray(input));
    return this.beginValue(key, readValueOfType(type, input, this.isValkey, this.templates));
  }

  private beginValue(key: Buffer, nextPart: NextPart): undefined {
    this.nextPart = nextPart;
    this.pendingKey = { kind: 'key', key, expireAtMs: this.attributes.expireAtMs };
    this.stage = 'value';
    this.attributes = { expireAtMs: undefined };
  }

  private beginModule(key: Buffer | undefined): undefined {
    const { module, version } = readModuleId(this.input);
    if (key !== undefined && isModuleKind(module))
      return this.beginValue(key, modulePartReader(this.input, module, version));
    return this.beginSkipping({ kind: 'module', module, key }, () => skipElement(this.input));
  }

  private beginSkipping(item: RdbItem, skip: () => boolean): undefined {
    this.skippedItem = item;
    this.skipElement = skip;
    this.stage = 'passedOver';
    this.attributes = { expireAtMs: undefined };
  }

  /** The layout: number of modules | for each: its short name, elements as in its values. */
  private skipKeyMetadata(): undefined {
    const { input } = this;
    if (this.isValkey)
      throw new MalformedValue(
        'hash slots were being migrated to the source server: retry after the migration has finished',
      );
    for (let remaining = readLength(input); remaining > 0; remaining--) {
      input.take(KEY_METADATA_NAME_BYTES);
      while (skipElement(input));
    }
  }

  private readPart(): RdbItem {
    const { pendingKey, firstPart } = this;
    if (firstPart !== undefined) {
      this.firstPart = undefined;
      return { kind: 'part', part: firstPart };
    }
    const part = this.nextPart!();
    this.pendingKey = undefined;
    if (part !== undefined && pendingKey === undefined) return { kind: 'part', part };
    if (part !== undefined) {
      this.firstPart = part;
      return pendingKey!;
    }
    this.stage = 'items';
    this.key = undefined;
    return pendingKey === undefined ? { kind: 'valueEnd' } : { kind: 'empty', key: pendingKey.key };
  }

  private readChecksum(): void {
    if (this.version < CHECKSUM_VERSION_MIN) return;
    const stored = this.input.take(CHECKSUM_BYTES);
    const isValid = stored.equals(NO_CHECKSUM) || stored.equals(this.crc.finish());
    if (!isValid) throw new MalformedValue('checksum mismatch');
  }
}

function toExpiryMs(stored: bigint): number | undefined {
  return stored === NO_EXPIRY ? undefined : Math.min(Number(stored), KEY_EXPIRY_MS_MAX);
}

function throwUnknownOpcode(code: number): never {
  throw new MalformedValue(`unknown opcode ${code}`);
}

export function formatKey(key: Buffer): string {
  return JSON.stringify(key.toString('utf8', 0, KEY_DISPLAY_BYTES));
}
