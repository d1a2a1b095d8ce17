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
import { u32 } from '../../util/bytes.js';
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
import { PackedBatch, Slabs } from './packed-batch.js';
import { appendChecksums, verifyChecksum } from './row-checksum.js';
import { getNow } from './rows.js';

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

export function isVersionKey(key: Buffer): boolean {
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

  async write(batch: EngineBatch, options: WriteOptions): Promise<void> {
    const rows = new Slabs();
    appendChecksums(PackedBatch.from(batch), rows);
    await this.engine.write(new PackedBatch(rows.contents()), options);
    rows.release();
  }

  iterate(range: EngineRange): EngineIterator {
    const rows = this.engine.iterate(range);
    const value = range.keysOnly ? () => EMPTY_BUFFER : verifyChecksum;
    return {
      next: async (count) => (await rows.next(count)).map((row) => [row[0], value(row[0], row[1])] as const),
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
