/**
 * Incremental parser for RDB files, Redis's snapshot format, which a master also sends in a full sync. It
 * performs no I/O, and the input may be split at any byte.
 *
 * - A file consists of `REDIS` or `VALKEY` and the version digits, the items, 0xff, and a checksum. The
 *   checksum is the u64le CRC-64 of all preceding bytes, or 0 if disabled, and exists since version 5.
 * - An item is either an opcode with its operands, or a key: optional expiry and LRU/LFU data, then the type,
 *   name and value.
 *
 * Values are returned in parts, so a collection never has to fit in memory. The parser only buffers the input
 * that it has not read yet, including one incomplete string.
 */

import { isModuleKind } from '../util/data-types.js';
import { Crc64 } from './crc64.js';
import { Input, MalformedValue, ShortInput } from './input.js';
import { MODULE_TYPE, modulePartReader, readModuleId, skipElement } from './module-value.js';
import { readTemplate, type Templates } from './read-hash-template.js';
import { type NextPart, readValueOfType } from './read-value.js';
import { beginSkippingArray } from './skip-array.js';
import { readLength, readString } from './strings.js';
import { KEY_EXPIRY_MS_MAX, type ValuePart } from './value.js';

export type RdbItem =
  /** An auxiliary field (AUX) with information about the server that wrote the file. */
  | { readonly kind: 'aux'; readonly name: Buffer; readonly value: Buffer }
  /** Selects the database for the keys that follow. */
  | { readonly kind: 'database'; readonly number: number }
  /** The source code of a function library. */
  | { readonly kind: 'library'; readonly code: Buffer }
  /** Module data that was skipped. `key` is set if the data was the value of a key. */
  | { readonly kind: 'module'; readonly module: string; readonly key: Buffer | undefined }
  /** An array value (Redis 8.8) that was skipped. */
  | { readonly kind: 'array'; readonly key: Buffer }
  /** An empty collection, which bugs in old Redis versions could leave behind. Redis also skips these. */
  | { readonly kind: 'empty'; readonly key: Buffer }
  /** The start of a key. It is followed by `part` items and then by `valueEnd`. */
  | { readonly kind: 'key'; readonly key: Buffer; readonly expireAtMs: number | undefined }
  | { readonly kind: 'part'; readonly part: ValuePart }
  | { readonly kind: 'valueEnd' }
  | { readonly kind: 'end' };

/** The attributes that precede a key in the file. */
interface KeyAttributes {
  expireAtMs: number | undefined;
}

const EARLY_MODULE_TYPE = 6;
const ARRAY_TYPE = 28;
/** Codes above this are opcodes, not value types. */
const TYPE_MAX = 200;
const TEMPLATE = 242;
/**
 * Metadata that modules attach to a key. In Valkey files, the same opcode describes an ongoing import of hash
 * slots.
 */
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
/**
 * Functions that skip the operands of opcodes that Talus ignores: hash slot sizes (244), LRU idle time (248),
 * LFU frequency (249) and hash table sizes (251).
 */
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

type Stage = 'magic' | 'items' | 'value' | 'skipping' | 'checksum' | 'end';

export class RdbReader {
  private readonly input = new Input();
  private readonly crc = new Crc64();
  private stage: Stage = 'magic';
  private version = 0;
  private attributes: KeyAttributes = { expireAtMs: undefined };
  private nextPart: NextPart | undefined;
  /**
   * The `key` item of the current value. It is held back until the first part shows that the value is not
   * empty.
   */
  private pendingKey: (RdbItem & { kind: 'key' }) | undefined;
  private firstPart: ValuePart | undefined;
  /** The item to return once the current value has been skipped. */
  private skippedItem: RdbItem | undefined;
  private skipElement: () => boolean = () => false;
  private readonly templates: Templates = new Map();
  /** The key whose value is being read, for error messages. */
  private key: Buffer | undefined;
  /** Input that has not been parsed yet. Parsing resumes only after at least `missingBytes` have arrived. */
  private chunks: Buffer[] = [];
  private chunkBytes = 0;
  private missingBytes = 1;

  /** Adds input. The caller must not modify the chunk afterwards. */
  feed(chunk: Buffer): void {
    this.chunks.push(chunk);
    this.chunkBytes += chunk.length;
  }

  /**
   * Returns the next item, or undefined if more input is needed or the file has ended. Throws
   * `MalformedValue` on invalid input.
   */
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

  /** Returns the input that follows the end of the file. Call it only after the `end` item. */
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
      case 'skipping':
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
        return { kind: 'aux', name: readString(input), value: readString(input) };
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
    this.stage = 'skipping';
    this.attributes = { expireAtMs: undefined };
  }

  /**
   * Skips key metadata: the number of modules, then for each a short name and elements in the format of a
   * module value.
   */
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
