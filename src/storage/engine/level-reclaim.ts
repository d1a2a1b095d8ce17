/**
 * Disk space reclamation for LevelDB: chooses the key ranges to compact in order to free the space of deleted
 * rows.
 *
 * LevelDB frees a deleted row only when a compaction merges the deletion with the row, and only new writes
 * cause such compactions. Until then, the row takes up space and every scan has to skip it. The engine
 * therefore remembers where rows were deleted, and compacts those ranges in slices.
 *
 * A *pass* is one sweep over the span of deleted keys under one key prefix. A *slice* is the part of a pass
 * that a single `compactRange` call handles.
 *
 * The ranges are saved in a file, so that a restart does not forget them. It is only a hint, so it is not synced, and
 * is ignored if it cannot be read or written.
 */
import { readFile, rename, writeFile } from 'node:fs/promises';
import { ByteReader, ByteWriter } from '../../util/bytes.js';
import type { EngineRange } from './engine.js';

/**
 * Keys that share their first four bytes and the top two bits of the fifth are tracked as one range. That
 * prefix identifies the records, the pages or the remaining rows of one replica (docs/internals/key-layout.md).
 */
function prefixOf(key: Buffer): number {
  return key.length < 5 ? 0 : key.readUInt32BE() * 4 + (key[4]! >> 6);
}

/** The prefix of the pass that covers the entire database. */
const EVERYTHING = -1;
/**
 * A range is worth compacting once it has at least `rowsMin` deleted rows, and no more than `bytesPerRow` of
 * data for each. This limits the bytes that are rewritten for each deletion. The limits are more generous once
 * the deletions have stopped, because waiting would then not make the compaction any more effective.
 */
const WHILE_DELETING = { rowsMin: 100_000, bytesPerRow: 256 };
const AFTER_DELETING = { rowsMin: 5000, bytesPerRow: 1024 };
const PREFIXES_MAX = 4096;
/** The file is written once there are this many new deletions for each prefix. Fewer are not worth a compaction. */
const UNSAVED_ROWS_PER_PREFIX = 256;
/** The weight of a deletion halves each time this much is written. */
const HALF_LIFE_BYTES = 256 * 1024 * 1024;
/** Writes wait while a slice is compacted, so a slice should take about a second. */
const SLICE_BYTES = 32 * 1024 * 1024;
/** The search for the end of a slice considers this many leading bytes of the keys. */
const SEARCHED_KEY_BYTES = 48;

/** A key range that includes both of its ends, as in `compactRange`. */
export interface KeySpan {
  first: Buffer;
  last: Buffer;
}

interface Deletions {
  /** The number of deleted rows, with old deletions counting less. The heaviest prefix is compacted first. */
  weight: number;
  /** The number of deleted rows that no pass covers yet, now and at the previous `startWorthwhilePasses`. */
  recentRows: number;
  reviewedRows: number;
  /** Spans the deletions that no pass covers yet. */
  recent: KeySpan | undefined;
  /** The remainder of the current pass. Later deletions do not extend it, so every pass ends. */
  pass: KeySpan | undefined;
}

type SizeEstimator = (range: EngineRange) => Promise<number>;

export class DeletedRanges {
  private readonly prefixes = new Map<number, Deletions>();
  private writtenBytes = 0;
  private unsavedRows = 0;

  constructor(private readonly path: string) {}

  async load(): Promise<void> {
    try {
      const input = new ByteReader(await readFile(this.path));
      const span = (): KeySpan | undefined =>
        input.u8() === 0 ? undefined : { first: input.bytes(), last: input.bytes() };
      while (input.remaining > 0) {
        const [prefix, weight, recentRows] = [input.varint() + EVERYTHING, input.varint(), input.varint()];
        const [recent, pass] = [span(), span()];
        if (recent ?? pass)
          this.prefixes.set(prefix, { weight, recentRows, reviewedRows: recentRows, recent, pass });
      }
    } catch {
      this.prefixes.clear();
    }
  }

  get isSaveDue(): boolean {
    return this.unsavedRows > UNSAVED_ROWS_PER_PREFIX * this.prefixes.size;
  }

  async save(): Promise<void> {
    this.unsavedRows = 0;
    const out = new ByteWriter();
    for (const [prefix, { weight, recentRows, recent, pass }] of this.prefixes) {
      out
        .varint(prefix - EVERYTHING)
        .varint(Math.ceil(weight))
        .varint(recentRows);
      for (const span of [recent, pass]) {
        if (span === undefined) out.u8(0);
        else out.u8(1).bytes(span.first).bytes(span.last);
      }
    }
    const temporary = `${this.path}.new`;
    await writeFile(temporary, out.finish())
      .then(() => rename(temporary, this.path))
      .catch(() => {});
  }

  /** Records the deletion of a key. */
  add(key: Buffer): void {
    const deletions = this.getOrCreateDeletions(prefixOf(key));
    this.unsavedRows++;
    deletions.weight++;
    deletions.recentRows++;
    // One prefix may have many deletions although the average is low.
    if (deletions.recentRows === AFTER_DELETING.rowsMin) this.unsavedRows = Number.POSITIVE_INFINITY;
    const { recent } = deletions;
    if (recent === undefined) deletions.recent = { first: Buffer.from(key), last: Buffer.from(key) };
    else if (Buffer.compare(key, recent.last) > 0) recent.last = Buffer.from(key);
    else if (Buffer.compare(key, recent.first) < 0) recent.first = Buffer.from(key);
  }

  /** Records that the span may hold deletions from before the database was opened. It is compacted last. */
  addUnknown(span: KeySpan): void {
    this.getOrCreateDeletions(EVERYTHING).recent = span;
  }

  /**
   * Lowers the priority of old deletions as data is written, because LevelDB's own compactions then deal with
   * some of them.
   */
  countWritten(bytes: number): void {
    this.writtenBytes += bytes;
    if (this.writtenBytes < HALF_LIFE_BYTES) return;
    this.writtenBytes = 0;
    for (const deletions of this.prefixes.values()) deletions.weight /= 2;
  }

  get hasPasses(): boolean {
    return [...this.prefixes.values()].some(({ pass }) => pass !== undefined);
  }

  /** True until the spans from `addUnknown` have been compacted. */
  get hasUnknown(): boolean {
    return this.prefixes.has(EVERYTHING);
  }

  /** Schedules a pass over each prefix that has new deletions and no pass yet. */
  startPasses(): void {
    for (const deletions of this.prefixes.values()) startPass(deletions);
  }

  /** Like `startPasses`, but only where a large share of the rows has been deleted. Called periodically. */
  async startWorthwhilePasses(approximateSize: SizeEstimator): Promise<void> {
    for (const deletions of [...this.prefixes.values()]) {
      const { recent, recentRows, reviewedRows } = deletions;
      deletions.reviewedRows = recentRows;
      const { rowsMin, bytesPerRow } = recentRows === reviewedRows ? AFTER_DELETING : WHILE_DELETING;
      if (recent === undefined || recentRows < rowsMin) continue;
      const bytes = await approximateSize({ from: recent.first, to: recent.last });
      if (bytes <= recentRows * bytesPerRow) startPass(deletions);
    }
  }

  /** Removes the next slice from the scheduled passes and returns it. There must be a pass. */
  async takeSlice(approximateSize: SizeEstimator): Promise<KeySpan> {
    const [heaviest] = [...this.prefixes]
      .filter(([, { pass }]) => pass !== undefined)
      .sort(([, a], [, b]) => b.weight - a.weight);
    const [prefix, deletions] = heaviest!;
    const pass = deletions.pass!;
    const slice = { first: pass.first, last: await findSliceEnd(pass, approximateSize) };
    if (!slice.last.equals(pass.last)) pass.first = slice.last;
    else if (deletions.recent === undefined) this.prefixes.delete(prefix);
    else {
      deletions.pass = undefined;
      if (prefix === EVERYTHING) startPass(deletions);
    }
    return slice;
  }

  private getOrCreateDeletions(prefix: number): Deletions {
    let deletions = this.prefixes.get(prefix);
    if (deletions !== undefined) return deletions;
    if (this.prefixes.size >= PREFIXES_MAX) this.forgetLighterHalf();
    deletions = { weight: 0, recentRows: 0, reviewedRows: 0, recent: undefined, pass: undefined };
    this.prefixes.set(prefix, deletions);
    return deletions;
  }

  private forgetLighterHalf(): void {
    const byWeight = [...this.prefixes].sort(([, a], [, b]) => a.weight - b.weight);
    for (const [prefix] of byWeight.slice(0, PREFIXES_MAX / 2)) this.prefixes.delete(prefix);
  }
}

function startPass(deletions: Deletions): void {
  if (deletions.pass !== undefined) return;
  deletions.pass = deletions.recent;
  deletions.recent = undefined;
  deletions.recentRows = 0;
}

/**
 * Uses binary search to find an end key such that the range from `first` holds between half of `SLICE_BYTES`
 * and all of it.
 */
async function findSliceEnd({ first, last }: KeySpan, approximateSize: SizeEstimator): Promise<Buffer> {
  let end = last;
  if ((await approximateSize({ from: first, to: end })) <= SLICE_BYTES) return end;
  let [low, high] = [toNumber(first), toNumber(last)];
  while (high - low > 1n) {
    const middle = (low + high) / 2n;
    const key = Buffer.from(middle.toString(16).padStart(2 * SEARCHED_KEY_BYTES, '0'), 'hex');
    const bytes = await approximateSize({ from: first, to: key });
    if (bytes < SLICE_BYTES / 2) low = middle;
    else if (bytes <= SLICE_BYTES) return key;
    else [high, end] = [middle, key];
  }
  return end;
}

function toNumber(key: Buffer): bigint {
  return BigInt(`0x${key.toString('hex', 0, SEARCHED_KEY_BYTES).padEnd(2 * SEARCHED_KEY_BYTES, '0')}`);
}
