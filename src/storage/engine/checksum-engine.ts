/**
 * An `Engine` wrapper that adds a checksum to every value, so that silent data corruption is detected on
 * read. It appends a four-byte CRC32C, seeded with a hash of the key, and verifies and strips it on every
 * read. Callers see the values as they wrote them.
 *
 * - The checksum covers the key, so a value that turns up under a different key fails verification.
 * - A missing row cannot be detected here. `storage/engine/level-check.ts` guards against lost data.
 * - A mismatch throws a `CorruptionError` that names the key. Other rows are unaffected.
 * - The format version is stored in a row of its own, which is written before any other. Both newer and older
 *   formats are rejected.
 */
import { crc32c } from '@node-rs/crc32';
import { allocateShortLived, u32 } from '../../util/bytes.js';
import { CorruptionError } from '../corruption.js';
import {
  EMPTY_ENGINE_STATS,
  type Engine,
  type EngineBatch,
  type EngineIterator,
  type EngineRange,
  type EngineStats,
  type EngineWrite,
  type InlineRead,
  NOT_READY,
  type ReclaimScope,
  type WriteOptions,
} from './engine.js';
import { getNow } from './rows.js';

const CHECKSUM_BYTES = 4;
/** Version of the row format (docs/internals/key-layout.md). Rows of version 1 had no checksum. */
export const ROWS_VERSION = 2;
/**
 * The same as version 2, except that rows may be *range-mapped*: after a shard is split or merged, a
 * replica's rows may stay under the key prefix of the replica that wrote them
 * (`slot/engine/range-mapped-engine.ts`). Earlier releases would not find those rows.
 */
const RANGE_MAPPED_ROWS_VERSION = 3;
/** The same as version 3, except that rows may point into the value log (`storage/values/tree-rows.ts`). */
const LEGACY_LOG_ROWS_VERSION = 4;
/** The same as version 4, except that the value log may have blocks and pointers of feature level 8. */
const VALUE_LOG_ROWS_VERSION = 5;
/**
 * The key of the format version. It is in the key range reserved for the node, which this layer does not
 * otherwise use.
 */
const VERSION_KEY = Buffer.from([0, 0, 0, 0, 0xff, 0, 0, 0, 0]);
/** Raises the format version. Must be written in the same batch as the first range-mapped rows. */
export const RANGE_MAPPED_VERSION_ROW: EngineWrite = {
  kind: 'put',
  key: VERSION_KEY,
  value: u32(RANGE_MAPPED_ROWS_VERSION),
};

/** Raises the format version. Must be written in the same batch as the first pointers. */
export const VALUE_LOG_VERSION_ROW: EngineWrite = {
  kind: 'put',
  key: VERSION_KEY,
  value: u32(VALUE_LOG_ROWS_VERSION),
};

export function isVersionRow({ key }: EngineWrite): boolean {
  return key.length === VERSION_KEY.length && key.equals(VERSION_KEY);
}

/** Returns the row with the engine's format version, if that version has a value log. */
export async function readLogVersionRow(engine: Engine): Promise<EngineWrite | undefined> {
  const version = (await engine.get(VERSION_KEY))?.readUInt32BE();
  if (version === LEGACY_LOG_ROWS_VERSION) return { kind: 'put', key: VERSION_KEY, value: u32(version) };
  return version === VALUE_LOG_ROWS_VERSION ? VALUE_LOG_VERSION_ROW : undefined;
}

/**
 * Wraps an engine with checksums, and writes the format version if the engine is empty. Rejects with a
 * message for the operator if the existing format is unsupported.
 */
export async function openChecksumEngine(engine: Engine): Promise<Engine> {
  const checksumEngine = withChecksums(engine);
  const stored = await checksumEngine.get(VERSION_KEY);
  if (stored !== undefined) {
    const version = stored.readUInt32BE();
    if (version < ROWS_VERSION || version > VALUE_LOG_ROWS_VERSION) throw unsupportedVersionError(version);
    return checksumEngine;
  }
  const rows = engine.iterate({ from: Buffer.from([0]), to: Buffer.alloc(6, 0xff) });
  const [first] = await rows.next(1);
  await rows.close();
  if (first !== undefined) throw unsupportedVersionError(1);
  await checksumEngine.write([{ kind: 'put', key: VERSION_KEY, value: u32(ROWS_VERSION) }], { sync: true });
  return checksumEngine;
}

/** Wraps an engine with checksums, without checking its format version. */
export function withChecksums(engine: Engine): Engine {
  return new ChecksumEngine(engine);
}

function unsupportedVersionError(found: number): Error {
  const writer = found > VALUE_LOG_ROWS_VERSION ? 'a newer version of Talus' : 'an older version of Talus';
  return new Error(
    `the storage engine has row format ${found}, written by ${writer}; this version supports only formats ${ROWS_VERSION} to ${VALUE_LOG_ROWS_VERSION}`,
  );
}

class ChecksumEngine implements Engine {
  constructor(private readonly engine: Engine) {}

  async get(key: Buffer): Promise<Buffer | undefined> {
    const stored = await this.engine.get(key);
    return stored && verifyChecksum(key, stored);
  }

  getNow(key: Buffer): InlineRead {
    const stored = getNow(this.engine, key);
    return stored === undefined || stored === NOT_READY ? stored : verifyChecksum(key, stored);
  }

  async getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    const rows = await this.engine.getMany(keys);
    return rows.map((stored, i) => stored && verifyChecksum(keys[i]!, stored));
  }

  write(batch: EngineBatch, options: WriteOptions): Promise<void> {
    return this.engine.write(new ChecksumBatch(batch), options);
  }

  iterate(range: EngineRange): EngineIterator {
    const rows = this.engine.iterate(range);
    const value = range.keysOnly ? () => EMPTY_BUFFER : verifyChecksum;
    return {
      next: async (count) =>
        (await rows.next(count)).map(([key, stored]) => [key, value(key, stored)] as const),
      close: () => rows.close(),
    };
  }

  async approximateSize(range: EngineRange): Promise<number> {
    return (await this.engine.approximateSize?.(range)) ?? 0;
  }

  async reclaimSpace(scope: ReclaimScope): Promise<boolean> {
    return (await this.engine.reclaimSpace?.(scope)) ?? false;
  }

  stats(): EngineStats {
    return this.engine.stats?.() ?? EMPTY_ENGINE_STATS;
  }

  stopWaiting(): void {
    this.engine.stopWaiting?.();
  }

  close(): Promise<void> {
    return this.engine.close();
  }
}

const EMPTY_BUFFER = Buffer.alloc(0);

/**
 * Hashes a key with FNV-1a, under which keys that differ in one byte never collide. Keys are short, so this
 * is cheaper than a second native CRC call.
 */
function hashKey(key: Buffer): number {
  let hash = 0x811c9dc5 | 0;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key[i]!, 0x01000193);
  return hash >>> 0;
}

/** The table of CRC32C, for one byte at a time. */
const CRC_TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  return crc;
});
/** For a value of up to this size, such as a pointer, a loop is faster than a native call. */
const SHORT_VALUE_BYTES = 40;

function checksumOf(key: Buffer, value: Buffer): number {
  if (value.length > SHORT_VALUE_BYTES) return crc32c(value, hashKey(key));
  let crc = ~hashKey(key);
  for (let at = 0; at < value.length; at++) crc = (crc >>> 8) ^ CRC_TABLE[(crc ^ value[at]!) & 0xff]!;
  return ~crc >>> 0;
}

/**
 * Adds the checksums lazily during iteration, because doing so for an entire large batch at once would block
 * the event loop.
 */
class ChecksumBatch implements EngineBatch {
  constructor(private readonly batch: EngineBatch) {}

  *[Symbol.iterator](): Iterator<EngineWrite> {
    for (const write of this.batch) {
      if (write.kind === 'delete') yield write;
      else yield { kind: 'put', key: write.key, value: appendChecksum(write.key, write.value) };
    }
  }
}

function appendChecksum(key: Buffer, value: Buffer): Buffer {
  const bytes = allocateShortLived(value.length + CHECKSUM_BYTES);
  bytes.set(value);
  const checksum = checksumOf(key, value);
  for (let at = 0; at < CHECKSUM_BYTES; at++) bytes[value.length + at] = checksum >>> (24 - 8 * at);
  return bytes;
}

/**
 * Verifies the checksum of a stored value, and returns the value without it. The result aliases `stored`.
 * Throws a `CorruptionError` on a mismatch.
 */
export function verifyChecksum(key: Buffer, stored: Buffer): Buffer {
  const value = stored.subarray(0, Math.max(0, stored.length - CHECKSUM_BYTES));
  const isValid =
    stored.length >= CHECKSUM_BYTES && checksumOf(key, value) === stored.readUInt32BE(value.length);
  if (!isValid)
    throw new CorruptionError(
      `storage engine: checksum mismatch for key ${key.subarray(0, 64).toString('hex')}`,
    );
  return value;
}
