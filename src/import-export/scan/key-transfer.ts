/** Copies keys from the source of a scan import to one table, and compares them with their copies. */

import { toLatin1 } from '../../util/bytes.js';
import { AdaptiveBatch, type BatchLimits } from '../client/adaptive-batch.js';
import type { Argv } from '../client/command-encoding.js';
import { replyNumber } from '../client/reply-accessors.js';
import { type ImportTarget, MARKER_PREFIX } from '../target/import-target.js';
import { pieceBytes, pieceCommands } from './piece.js';
import { KeyNotImportable, type ReadConnection } from './read-connection.js';
import { ValueDigest } from './value-digest.js';
import { findReader, NO_TYPE, readExpiry, readType, requireReader } from './value-reader.js';

export interface KeyTransferDeps {
  /** Returns the connection to the source server that owns the key. */
  sourceOf(key: Buffer): ReadConnection;
  readonly target: ImportTarget;
  readonly targetReader: ReadConnection;
  readonly table: string;
  /** The size of the largest string or argument that the target accepts. */
  readonly argBytesMax: number;
}

export interface TypedKey {
  readonly key: Buffer;
  /** The type of the key in the source. */
  readonly type: string;
}

export interface SkippedKey extends TypedKey {
  readonly reason: string;
}

export interface Comparison {
  /** The number of keys that exist in the source and are equal in the target. */
  readonly equal: number;
  readonly different: readonly TypedKey[];
  readonly skipped: readonly SkippedKey[];
}

/** Counts the bytes that a batch of keys has read. */
interface Meter {
  bytes: number;
}

interface KeySummary {
  readonly digest: string;
  readonly expireAtMs: number | undefined;
}

/** The number of keys of one type that are read concurrently. Each holds one piece in memory at a time. */
const KEY_LIMITS: BatchLimits = { first: 4, min: 1, max: 256, bytes: 16 * 1024 * 1024 };
const LARGE_PIECE_KEY_LIMITS: BatchLimits = { ...KEY_LIMITS, first: 1, max: 32 };
/** The error allowed in an expiry time that was derived from PTTL. Pika rounds it to seconds. */
const TTL_TOLERANCE_MS = 2000;

export function isMarkerKey(key: Buffer): boolean {
  return key.toString('latin1', 0, MARKER_PREFIX.length) === MARKER_PREFIX;
}

export class KeyTransfer {
  private readonly batches = new Map<string, AdaptiveBatch>();

  constructor(private readonly deps: KeyTransferDeps) {}

  /** Queues the writes that replace the keys in the target. Returns the keys that cannot be imported. */
  copy(keys: readonly Buffer[]): Promise<readonly SkippedKey[]> {
    return this.forEachKey(keys, (typed, meter) => this.copyKey(typed, meter));
  }

  /** Compares the types, values and expiries of the keys. The target must have applied their writes. */
  async compare(keys: readonly Buffer[]): Promise<Comparison> {
    let equal = 0;
    const different: TypedKey[] = [];
    const skipped = await this.forEachKey(keys, async (typed, meter) => {
      if (!(await this.isEqual(typed, meter))) different.push(typed);
      else if (typed.type !== NO_TYPE) equal += 1;
    });
    return { equal, different, skipped };
  }

  write(argv: Argv): Promise<void> {
    return this.deps.target.add({ database: this.deps.table, argv });
  }

  /** Visits the keys concurrently, in batches of one type. Returns the keys for which `visit` failed. */
  private async forEachKey(
    keys: readonly Buffer[],
    visit: (typed: TypedKey, meter: Meter) => Promise<void>,
  ): Promise<readonly SkippedKey[]> {
    // SCAN may return a key twice, and the writes of two concurrent copies must not be interleaved.
    const distinct = [...new Map(keys.map((key) => [toLatin1(key), key])).values()];
    const typedKeys = await Promise.all(
      distinct.map(async (key) => ({
        key,
        type: isMarkerKey(key) ? 'reserved' : await readType(this.deps.sourceOf(key), key),
      })),
    );
    const skipped: SkippedKey[] = [];
    const visitOrSkip = (typed: TypedKey, meter: Meter): Promise<void> =>
      visit(typed, meter).catch((error: Error) => {
        if (!(error instanceof KeyNotImportable)) throw error;
        skipped.push({ ...typed, reason: error.message });
      });
    const visitAll = async (type: string, ofType: readonly TypedKey[]): Promise<void> => {
      const batch = this.batchFor(type);
      for (let at = 0; at < ofType.length;) {
        const some = ofType.slice(at, at + batch.size);
        const meter = { bytes: 0 };
        await Promise.all(some.map((typed) => visitOrSkip(typed, meter)));
        batch.record(some.length, meter.bytes);
        at += some.length;
      }
    };
    await Promise.all(
      [...Map.groupBy(typedKeys, ({ type }) => type)].map(([type, ofType]) => visitAll(type, ofType)),
    );
    return skipped;
  }

  private batchFor(type: string): AdaptiveBatch {
    if (!this.batches.has(type))
      this.batches.set(
        type,
        new AdaptiveBatch(findReader(type)?.hasLargePieces ? LARGE_PIECE_KEY_LIMITS : KEY_LIMITS),
      );
    return this.batches.get(type)!;
  }

  /** The first write replaces the key, so copying a key again also repairs a partial copy. */
  private async copyKey({ key, type }: TypedKey, meter: Meter): Promise<void> {
    if (type === NO_TYPE) return this.write(['UNLINK', key]);
    const reader = requireReader(type);
    const source = this.deps.sourceOf(key);
    const expireAtMs = await readExpiry(source, key);
    let hasStarted = false;
    try {
      for await (const piece of reader.read(source, key)) {
        meter.bytes += pieceBytes(piece);
        if (piece.kind === 'bytes') this.checkSize(piece.offset + piece.bytes.length);
        else if (!hasStarted) await this.write(['UNLINK', key]);
        hasStarted = true;
        for (const argv of pieceCommands(key, piece)) {
          for (const arg of argv) if (Buffer.isBuffer(arg)) this.checkSize(arg.length);
          await this.write(argv);
        }
      }
    } catch (error) {
      if (hasStarted && error instanceof KeyNotImportable) await this.write(['UNLINK', key]);
      throw error;
    }
    if (!hasStarted) await this.write(['UNLINK', key]);
    else if (expireAtMs !== undefined) await this.write(['PEXPIREAT', key, expireAtMs]);
  }

  private checkSize(bytes: number): void {
    const { argBytesMax } = this.deps;
    if (bytes > argBytesMax)
      throw new KeyNotImportable(
        `the value or one of its elements exceeds the target's limit of ${argBytesMax} bytes`,
      );
  }

  private async isEqual({ key, type }: TypedKey, meter: Meter): Promise<boolean> {
    const { targetReader } = this.deps;
    if (type === NO_TYPE) return (await readType(targetReader, key)) === NO_TYPE;
    const source = this.deps.sourceOf(key);
    const importedType = requireReader(type).importedAs ?? type;
    // If the key has another type in the target, reading it as the expected type fails.
    const [original, copy] = await Promise.all([
      summarize(source, { key, type }, meter),
      summarize(targetReader, { key, type: importedType }, meter).catch((error: Error) => {
        if (!(error instanceof KeyNotImportable)) throw error;
        return undefined;
      }),
    ]);
    if (copy?.digest !== original.digest) return false;
    if (original.expireAtMs === undefined || copy.expireAtMs === undefined)
      return original.expireAtMs === copy.expireAtMs;
    const toleranceMs = source.traits.hasExpireTime ? 0 : TTL_TOLERANCE_MS;
    return Math.abs(original.expireAtMs - copy.expireAtMs) <= toleranceMs;
  }
}

/** The summary includes the length that the server reports, which reveals a read that has missed elements. */
async function summarize(server: ReadConnection, { key, type }: TypedKey, meter: Meter): Promise<KeySummary> {
  const { read, lengthCommand } = requireReader(type);
  const readDigest = async (): Promise<string> => {
    const digest = new ValueDigest();
    for await (const piece of read(server, key)) {
      meter.bytes += pieceBytes(piece);
      digest.add(piece);
    }
    return digest.finish();
  };
  const [digest, expireAtMs, length] = await Promise.all([
    readDigest(),
    readExpiry(server, key),
    lengthCommand === undefined ? undefined : server.send([lengthCommand, key]),
  ]);
  return { digest: `${digest} ${replyNumber(length)}`, expireAtMs };
}
