/**
 * Disk space reclamation for LevelDB: chooses the key ranges to compact in order to free the space of deleted
 * rows.
 *
 * LevelDB frees a deleted row only when a compaction merges the deletion with the row, and only new writes
 * cause such compactions. A full disk accepts no new writes, so the engine remembers where rows were deleted
 * and compacts those ranges in slices.
 *
 * A *pass* is one sweep over the span of deleted keys under one key prefix. A *slice* is the part of a pass
 * that a single `compactRange` call handles.
 */
import type { EngineRange } from './engine.js';

/**
 * Keys that share this many leading bytes are tracked as one range. The prefix identifies one replica's data
 * set (docs/internals/key-layout.md).
 */
const PREFIX_BYTES = 4;
const PREFIXES_MAX = 4096;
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
  /** Spans the deletions that no pass covers yet. */
  recent: KeySpan | undefined;
  /** The remainder of the current pass. Later deletions do not extend it, so every pass ends. */
  pass: KeySpan | undefined;
}

type SizeEstimator = (range: EngineRange) => Promise<number>;

export class DeletedRanges {
  private readonly prefixes = new Map<number, Deletions>();
  private writtenBytes = 0;

  /** Records the deletion of a key. */
  add(key: Buffer): void {
    const deletions = this.getOrCreateDeletions(key.length < PREFIX_BYTES ? 0 : key.readUInt32BE());
    deletions.weight++;
    const { recent } = deletions;
    if (recent === undefined) deletions.recent = { first: Buffer.from(key), last: Buffer.from(key) };
    else if (Buffer.compare(key, recent.last) > 0) recent.last = Buffer.from(key);
    else if (Buffer.compare(key, recent.first) < 0) recent.first = Buffer.from(key);
  }

  /** Records that the span may hold deletions from before the database was opened. It is compacted last. */
  addUnknown(span: KeySpan): void {
    this.getOrCreateDeletions(-1).recent = span;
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

  /** Schedules a pass over each prefix that has new deletions and no pass yet. */
  startPasses(): void {
    for (const deletions of this.prefixes.values()) {
      if (deletions.pass !== undefined) continue;
      deletions.pass = deletions.recent;
      deletions.recent = undefined;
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
    else deletions.pass = undefined;
    return slice;
  }

  private getOrCreateDeletions(prefix: number): Deletions {
    let deletions = this.prefixes.get(prefix);
    if (deletions !== undefined) return deletions;
    if (this.prefixes.size >= PREFIXES_MAX) this.forgetLighterHalf();
    deletions = { weight: 0, recent: undefined, pass: undefined };
    this.prefixes.set(prefix, deletions);
    return deletions;
  }

  private forgetLighterHalf(): void {
    const byWeight = [...this.prefixes].sort(([, a], [, b]) => a.weight - b.weight);
    for (const [prefix] of byWeight.slice(0, PREFIXES_MAX / 2)) this.prefixes.delete(prefix);
  }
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
