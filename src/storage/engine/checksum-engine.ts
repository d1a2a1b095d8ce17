/**
 * An engine whose rows can't rot unseen: behind each value stand four bytes, its CRC32C started from a hash of its key, looked at
 * whenever the row is read. Over any Engine, and an Engine itself; who uses it sees the values as they were written.
 *
 * - The key is covered too: a row that turns up under another key doesn't hold.
 * - A row that is missing shows nothing here. That none is, is level-check.ts' to know.
 * - A row that does not hold is a DamageError that names its key. Other rows are not concerned.
 * - The rows' format has a number, in a row of its own, written before any other. A newer one is refused, an older one too.
 */
import { crc32c } from '@node-rs/crc32';
import { u32 } from '../../util/bytes.js';
import { CorruptionError } from '../corruption.js';
import type {
  Engine,
  EngineBatch,
  EngineIterator,
  EngineRange,
  EngineWrite,
  ReclaimScope,
  WriteOptions,
} from './engine.js';

const CHECKSUM_BYTES = 4;
/** Version of the rows' format (docs/key-layout.md). Rows of version 1 had no checksum. */
export const ROWS_VERSION = 2;
/** The same, but that states may have rows under other states' ids (slot/engine/range-mapped-engine.ts): earlier programs would miss them. */
const RANGE_MAPPED_ROWS_VERSION = 3;
/** In the node's own area of the keys, which this layer knows nothing else of. */
const VERSION_KEY = Buffer.from([0, 0, 0, 0, 0xff, 0, 0, 0, 0]);
/** With the first of such rows. */
export const RANGE_MAPPED_VERSION_ROW: EngineWrite = {
  kind: 'put',
  key: VERSION_KEY,
  value: u32(RANGE_MAPPED_ROWS_VERSION),
};

/** Rejects with what the operator must know when the rows are not of this program's version. */
export async function openChecksumEngine(engine: Engine): Promise<Engine> {
  const checksumEngine = withChecksums(engine);
  const stored = await checksumEngine.get(VERSION_KEY);
  if (stored !== undefined) {
    const version = stored.readUInt32BE();
    if (version !== ROWS_VERSION && version !== RANGE_MAPPED_ROWS_VERSION)
      throw unsupportedVersionError(version);
    return checksumEngine;
  }
  const rows = engine.iterate({ from: Buffer.from([0]), to: Buffer.alloc(6, 0xff) });
  const [first] = await rows.next(1);
  await rows.close();
  if (first !== undefined) throw unsupportedVersionError(1);
  await checksumEngine.write([{ kind: 'put', key: VERSION_KEY, value: u32(ROWS_VERSION) }], { sync: true });
  return checksumEngine;
}

/** Whatever version they are of. */
export function withChecksums(engine: Engine): Engine {
  return new ChecksumEngine(engine);
}

function unsupportedVersionError(found: number): Error {
  const writer = found > RANGE_MAPPED_ROWS_VERSION ? 'a newer version of Talus' : 'an older version of Talus';
  return new Error(
    `the storage engine has row format ${found}, written by ${writer}; this version supports only formats ${ROWS_VERSION} and ${RANGE_MAPPED_ROWS_VERSION}`,
  );
}

class ChecksumEngine implements Engine {
  constructor(private readonly engine: Engine) {}

  async get(key: Buffer): Promise<Buffer | undefined> {
    const stored = await this.engine.get(key);
    return stored && verifyChecksum(key, stored);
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

  stopWaiting(): void {
    this.engine.stopWaiting?.();
  }

  close(): Promise<void> {
    return this.engine.close();
  }
}

const EMPTY_BUFFER = Buffer.alloc(0);

/** FNV-1a: no two keys that differ in one byte share it. Keys are short, and a second native call would cost more than this. */
function hashKey(key: Buffer): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key[i]!, 0x01000193);
  return hash >>> 0;
}

/** Each row is sealed when it is walked over: all of a large batch in one stretch would hold up the event loop. */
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
  const bytes = Buffer.allocUnsafe(value.length + CHECKSUM_BYTES);
  value.copy(bytes);
  bytes.writeUInt32BE(crc32c(value, hashKey(key)), value.length);
  return bytes;
}

/** The value of a row as the engine below holds it; it aliases the sealed one. Throws a DamageError where the seal does not hold. */
export function verifyChecksum(key: Buffer, stored: Buffer): Buffer {
  const value = stored.subarray(0, Math.max(0, stored.length - CHECKSUM_BYTES));
  const isValid =
    stored.length >= CHECKSUM_BYTES && crc32c(value, hashKey(key)) === stored.readUInt32BE(value.length);
  if (!isValid)
    throw new CorruptionError(
      `storage engine: checksum mismatch for key ${key.subarray(0, 64).toString('hex')}`,
    );
  return value;
}
