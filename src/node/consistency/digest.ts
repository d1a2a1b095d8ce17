/**
 * Computes the digest of a range of a replica's data for the consistency check
 * (`node/consistency/checker.ts`), which compares the digests of all replicas. The digest reflects the state
 * at the applied index, although the replica keeps applying entries in the meantime.
 *
 * The data consists of *rows*, the key-value pairs in the storage engine. Each Redis key has one row, its
 * *record*. A large value is stored in additional rows, its *pages*, under a *generation*: an id that
 * distinguishes them from the pages of earlier values of the key. The engine keys of all rows start with the
 * *state id*, a node-local number that identifies this copy of the replica's data.
 *
 * A range starts at a cursor and ends when a byte budget is used up, so identical replicas end at the same
 * row without agreeing on it in advance. Rows are hashed in this order: each record followed by the pages of
 * its value, then the expiry index, then the entries of secondary indexes (*postings*), then the slot's
 * internal records and the key count. A range may end inside a large value.
 *
 * The digest depends only on the Raft log. It excludes everything that may legitimately differ between
 * replicas: state ids, the row with the checkpoint's metadata, garbage collection rows, and pages that no
 * record refers to.
 *
 * Rows are read through a snapshot of the write buffer, and never from the buffer pool. If a checkpoint freezes later
 * changes or the state is replaced before the range is hashed, the result is `skipped`.
 *
 * Replicas that run different releases compare these digests, so any change to the order, the row costs or
 * the hashed bytes requires a new feature level (the cluster-wide version that gates new behavior).
 */
import { createHash } from 'node:crypto';
import { xxh3 } from '@node-rs/xxhash';
import type { RowCursor } from '../../cluster/consistency.js';
import { FAST_DIGEST_LEVEL } from '../../cluster/features.js';
import type { DigestStep } from '../../slot/model/internal-commands.js';
import {
  expiryRange,
  internalRange,
  keyInState,
  keyWithoutState,
  recordRangeEnd,
  stateRange,
} from '../../slot/model/key-encoding.js';
import { generationRange, pageKey, pageNumberOfKey } from '../../slot/model/page-keys.js';
import { INDEX_RECORD, postingRange } from '../../slot/model/secondary-index.js';
import type { Generation } from '../../slot/model/value-body.js';
import {
  type BatchRange,
  type RowReader,
  type RowSource,
  readMerged,
} from '../../slot/state/buffer/merged-cursor.js';
import {
  EXPIRIES,
  INTERNAL,
  PAGES,
  POSTINGS,
  RECORDS,
  type RowKind,
} from '../../slot/state/buffer/row-kinds.js';
import type { BufferSnapshot } from '../../slot/state/buffer/write-buffer.js';
import { generationOf } from '../../slot/state/pool/cached-record.js';
import { decodeRecord, headRulesOutPages } from '../../slot/state/record-codec.js';
import type { SlotState } from '../../slot/state/slot-state.js';
import { isSparse } from '../../slot/state/values/sparse-pages.js';
import { concatenatedBytes } from '../../slot/tree/byte-list.js';
import { decodePage } from '../../slot/tree/page.js';
import { isCorruption } from '../../storage/corruption.js';
import type { Engine, EngineRange, EngineRow } from '../../storage/engine/engine.js';
import { ByteWriter, FormatError } from '../../util/bytes.js';

export interface RangeDigest {
  readonly kind: 'digest';
  /** In hex. */
  readonly hash: string;
  /** The start of the next range, or undefined at the end of the slot. */
  readonly next: RowCursor | undefined;
  readonly rows: number;
  readonly bytes: number;
}

export type DigestResult =
  | RangeDigest
  /** A row failed its checksum or could not be decoded. */
  | { readonly kind: 'unreadable'; readonly reason: string }
  /** The replica has no digest for this log index. It may have one for a later index. */
  | { readonly kind: 'skipped' };

const HASH_BUFFER_BYTES = 64 * 1024;
/**
 * Fixed overhead added to each row's size. Processing a small row takes about as long as hashing this many
 * bytes of a large one.
 */
const ROW_COST_BYTES = 256;
/** The most that is read and hashed at a time. The cursor reads one more row, and each read has a high fixed cost. */
const BATCH_ROWS = { min: 127, max: 999 };
const BATCH_BYTES_MAX = 256 * 1024;

export const SKIPPED = { kind: 'skipped' } as const;

/**
 * Computes the digest of the range that `step` specifies. Must be called between the application of two log
 * entries. Rejects if the engine fails for a reason other than corruption.
 */
export async function digestRange(
  engine: Pick<Engine, 'iterate'>,
  state: SlotState,
  step: DigestStep,
): Promise<DigestResult> {
  const buffer = state.buffer.snapshot();
  const result = await new RangeHasher({ engine, buffer }, state, step)
    .run()
    .catch((error: unknown): DigestResult => {
      if (!isCorruption(error) && !(error instanceof FormatError)) throw error;
      return { kind: 'unreadable', reason: error.message };
    });
  return buffer.isValid() ? result : SKIPPED;
}

/** The check detects accidental corruption, so the hash need not be cryptographic. */
interface Hasher {
  update(bytes: Buffer): Hasher;
  digest(): Buffer | bigint;
}

class RangeHasher {
  private readonly stateId: number;
  private readonly keyCount: number;
  /** False if the slot has never had a secondary index, and therefore has no postings. */
  private readonly hasIndexes: boolean;
  private readonly cursor: RowCursor;
  private readonly hasher: Hasher;
  private readonly hashInput = new ByteWriter(HASH_BUFFER_BYTES);
  private budget: number;
  private rows = 0;
  private bytes = 0;

  constructor(
    private readonly source: RowSource & { readonly buffer: BufferSnapshot },
    state: SlotState,
    { from, bytes, featureLevel }: DigestStep,
  ) {
    this.hasher = featureLevel >= FAST_DIGEST_LEVEL ? xxh3.Xxh3.withSeed() : createHash('sha256');
    this.stateId = state.stateId;
    this.keyCount = state.keys;
    this.hasIndexes = state.internal.get(INDEX_RECORD) !== undefined;
    this.cursor = from;
    this.budget = bytes;
  }

  async run(): Promise<RangeDigest> {
    const { stateId } = this;
    const records = { from: stateRange(stateId).from, to: recordRangeEnd(stateId) };
    const next =
      (await this.hashArea(records, RECORDS, (value) =>
        headRulesOutPages(value) ? undefined : generationOf(decodeRecord(value)),
      )) ??
      (await this.hashArea(expiryRange(stateId), EXPIRIES)) ??
      (this.hasIndexes ? await this.hashArea(postingRange(stateId), POSTINGS) : undefined) ??
      (await this.hashArea(internalRange(stateId), INTERNAL));
    if (next === undefined) this.hashInput.varint(this.keyCount);
    const digest = this.hasher.update(this.hashInput.finish()).digest();
    const hash = typeof digest === 'bigint' ? digest.toString(16).padStart(16, '0') : digest.toString('hex');
    return { kind: 'digest', hash, next, rows: this.rows, bytes: this.bytes };
  }

  /**
   * Hashes the rows of one key area (records, expiry index, postings or internal records).
   * `findGeneration` is passed for records, and returns the generation
   * of a large value so that its pages are hashed too. Returns the cursor at which the budget ran out, or
   * undefined if the end of the area was reached.
   */
  private async hashArea(
    area: EngineRange,
    kind: RowKind<object>,
    findGeneration?: (value: Buffer) => Generation | undefined,
  ): Promise<RowCursor | undefined> {
    const resumeKey = keyInState(this.stateId, this.cursor.row);
    if (resumeKey.compare(area.to) >= 0) return undefined;
    const from = resumeKey.compare(area.from) > 0 ? resumeKey : area.from;
    let isFirst = true;
    for await (const batch of this.batches(kind, { from, to: area.to })) {
      for (const [key, value] of batch) {
        // The previous range ended at the cursor's row. That row is read again for its remaining pages, but
        // is not charged to the budget, so that every range makes progress.
        const isResumed = isFirst && key.equals(resumeKey);
        isFirst = false;
        this.hash(key, value);
        if (!isResumed && !this.consumeBudget(key, value)) return { row: keyWithoutState(key), page: 0 };
        const generation = findGeneration?.(value);
        const page = generation && (await this.hashPages(generation, isResumed ? this.cursor.page : 0));
        if (page !== undefined) return { row: keyWithoutState(key), page };
      }
    }
    return undefined;
  }

  /** Hashes the pages of a large value. If the budget runs out, returns the page at which to resume. */
  private async hashPages(generation: Generation, firstPage: number): Promise<number | undefined> {
    const { stateId } = this;
    const range = { ...generationRange(stateId, generation), from: pageKey(stateId, generation, firstPage) };
    for await (const batch of this.batches(PAGES, range)) {
      for (const [key, encoded] of batch) {
        const page = pageNumberOfKey(key);
        const value = canonicalPage(page, encoded);
        this.hash(key, value);
        if (!this.consumeBudget(key, value)) return page + 1;
      }
    }
    return undefined;
  }

  private async *batches(kind: RowKind<object>, range: EngineRange): AsyncGenerator<readonly EngineRow[]> {
    const reader: RowReader<object, EngineRow> = {
      kind,
      stored: (key, value) => [key, value],
      buffered: (row, key) => [key, kind.value(row)],
    };
    for (let from: Buffer | undefined = range.from; from !== undefined && this.source.buffer.isValid();) {
      // Rows beyond the budget would be read in vain.
      const rowsLeft =
        this.rows === 0 ? 0 : Math.ceil(this.budget / (ROW_COST_BYTES + this.bytes / this.rows));
      const count = Math.min(BATCH_ROWS.max, Math.max(BATCH_ROWS.min, rowsLeft));
      const limited: BatchRange = { ...range, from, count, bytesMax: Math.min(BATCH_BYTES_MAX, this.budget) };
      const batch = await readMerged(this.source, reader, limited, (rows, next) => {
        from = next;
        return rows;
      });
      if (batch !== undefined) yield batch;
    }
  }

  private hash(key: Buffer, value: Buffer): void {
    this.hashInput.bytes(keyWithoutState(key)).bytes(value);
    if (this.hashInput.length < 0.8 * HASH_BUFFER_BYTES) return;
    this.hasher.update(this.hashInput.take());
  }

  /** Charges a row to the budget. Returns false once the budget is used up. */
  private consumeBudget(key: Buffer, value: Buffer): boolean {
    this.rows++;
    this.bytes += key.length + value.length;
    this.budget -= ROW_COST_BYTES + key.length + value.length;
    return this.budget > 0;
  }
}

/**
 * Returns the bytes to hash for a page, which is a row that holds part of a large value. In a sparse page,
 * missing bytes read as zeros, so trailing zeros do not change the meaning and are dropped.
 */
function canonicalPage(page: number, encoded: Buffer): Buffer {
  const content = isSparse(page) ? decodePage(encoded) : undefined;
  if (content?.kind !== 'leaf') return encoded;
  const bytes = concatenatedBytes(content.strings);
  let end = bytes.length;
  while (end > 0 && bytes[end - 1] === 0) end--;
  return bytes.subarray(0, end);
}
