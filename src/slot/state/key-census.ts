/**
 * What a split must know about a slot's keys: how many are on each side of the split key, and which are *misplaced*. A
 * renamed key's pages stay at its old position, and must be copied first if that is on the other side.
 *
 * Keys are counted by *bucket*. In a hash-partitioned table, a bucket is a hash slot, so one census serves any split key, and
 * is divided between the halves. In a range-partitioned table, the buckets are the two sides of one split key.
 *
 * The census of an empty state is complete. Any other one is filled by a scan, while the slot keeps serving.
 *
 * Invariant: the census has the current version of exactly the keys that precede `uncounted`.
 */

import { EngineReopened } from '../../storage/engine/reopening-engine.js';
import { borrowRecordKey, nameOfRecordKey, recordRangeEnd, stateIdOf } from '../model/key-encoding.js';
import { isBefore, isByName, type Position } from '../model/position.js';
import { type RowReader, type RowSource, readMerged } from './buffer/merged-cursor.js';
import { RECORDS } from './buffer/row-kinds.js';
import { type CachedRecord, generationOf, hashSlotOf } from './pool/cached-record.js';
import { decodeRecord, headRulesOutPages } from './record-codec.js';

/** The counts are allocated in groups, because most slots own only a few hash slots. */
const GROUP_BUCKETS = 256;
/** The merged cursor reads one more row, so a step takes one read of 1,000 rows. */
export const SCAN_STEP = { count: 999, bytesMax: 512 * 1024 };
const RENAMED_BYTES_MAX = 256 * 1024;
const RENAMED_OVERHEAD_BYTES = 128;

/** A key whose pages are in another bucket. */
interface RenamedKey {
  readonly name: string;
  readonly bucket: number;
  readonly pagesBucket: number;
}

/** The bucket is all that the census needs to know about any other key. */
export type CountedKey = RenamedKey | number;

export class KeyCensus {
  /** Empty unless a split is being prepared. */
  readonly misplaced = new Set<string>();
  keys = 0;
  /** Needs rows that were read with `headsOnly: 'ifEnough'`. */
  readonly reader: RowReader<CachedRecord, CountedKey> = {
    kind: RECORDS,
    stored: (row, value) => this.describeRow(row, value),
    buffered: (cached) => this.describeRecord(cached),
  };
  private readonly groups: (Uint32Array | undefined)[] = [];
  private readonly renamed = new Map<string, RenamedKey>();
  private renamedBytes = 0;
  private splitKey: Position | undefined;

  /** `uncounted` is the engine key at which the scan continues. */
  constructor(private uncounted?: Buffer) {}

  get isComplete(): boolean {
    return this.uncounted === undefined;
  }

  /** True if the census takes too much memory to be kept for a later split. */
  get isOversized(): boolean {
    return this.renamedBytes > RENAMED_BYTES_MAX && this.splitKey === undefined;
  }

  /** The number of keys that the new slot would get. */
  get movingKeys(): number {
    let keys = 0;
    for (const [bucket, count] of this.counts()) if (this.isMoving(bucket)) keys += count;
    return keys;
  }

  /** Sets the first position that would move. In a range-partitioned table, this must happen once, before the scan. */
  setSplitKey(splitKey: Position | undefined): void {
    this.splitKey = splitKey;
    this.misplaced.clear();
    for (const key of this.renamed.values()) this.checkPlacement(key);
  }

  /** Counts the next keys, and returns their number. The state must not have been replaced. */
  async scanStep(state: RowSource): Promise<number> {
    const from = this.uncounted!;
    const range = {
      from,
      to: recordRangeEnd(stateIdOf(from)),
      ...SCAN_STEP,
      headsOnly: 'ifEnough' as const,
    };
    try {
      return (
        (await readMerged(state, this.reader, range, (keys, next) => this.addBatch(from, keys, next))) ?? 0
      );
    } catch (error) {
      if (error instanceof EngineReopened) return 0;
      throw error;
    }
  }

  continuesAt(row: Buffer): boolean {
    return this.uncounted?.equals(row) === true;
  }

  /** Takes a batch of the merged cursor, unless another scan has been faster. Returns the number of keys taken. */
  addBatch(from: Buffer, keys: readonly CountedKey[], next: Buffer | undefined): number {
    if (!this.continuesAt(from)) return 0;
    for (const key of keys) this.add(key);
    this.uncounted = next;
    return keys.length;
  }

  onKeyChanged(before: CachedRecord | undefined, after: CachedRecord): void {
    const existed = before?.record !== undefined;
    const exists = after.record !== undefined;
    if (existed && exists && generationOf(before.record) === generationOf(after.record)) return;
    if (!this.isCounted(after.name)) return;
    if (existed) this.remove(after);
    if (exists) this.add(this.describeRecord(after));
  }

  /** Returns the censuses of the hash slots before `at`, and of the others. This one must be complete. */
  divide(at: number): readonly [KeyCensus, KeyCensus] {
    const halves = [new KeyCensus(), new KeyCensus()] as const;
    for (const [bucket, count] of this.counts()) halves[bucket < at ? 0 : 1].count(bucket, count);
    for (const key of this.renamed.values()) halves[key.bucket < at ? 0 : 1].addRenamed(key);
    return halves;
  }

  private get isByRange(): boolean {
    return typeof this.splitKey === 'string';
  }

  private isCounted(name: string): boolean {
    const { uncounted } = this;
    return (
      uncounted === undefined ||
      borrowRecordKey(stateIdOf(uncounted), name, this.isByRange).compare(uncounted) < 0
    );
  }

  private describeRow(row: Buffer, value: Buffer): CountedKey {
    const bucket = this.bucketOf(this.isByRange ? nameOfRecordKey(row) : row.readUInt16BE(4));
    const generation = headRulesOutPages(value) ? undefined : generationOf(decodeRecord(value));
    return generation ? this.describe(nameOfRecordKey(row), bucket, generation.originPosition) : bucket;
  }

  private describeRecord(cached: CachedRecord): CountedKey {
    const bucket = this.bucketOfRecord(cached);
    const generation = generationOf(cached.record);
    return generation ? this.describe(cached.name, bucket, generation.originPosition) : bucket;
  }

  private describe(name: string, bucket: number, originPosition: Position): CountedKey {
    const pagesBucket = this.bucketOf(originPosition);
    return pagesBucket === bucket ? bucket : { name, bucket, pagesBucket };
  }

  private add(key: CountedKey): void {
    if (typeof key === 'number') return this.count(key, 1);
    this.count(key.bucket, 1);
    this.addRenamed(key);
  }

  private addRenamed(key: RenamedKey): void {
    this.renamed.set(key.name, key);
    this.renamedBytes += RENAMED_OVERHEAD_BYTES + key.name.length;
    this.checkPlacement(key);
  }

  private remove(cached: CachedRecord): void {
    this.count(this.bucketOfRecord(cached), -1);
    if (this.renamed.size === 0 || !this.renamed.delete(cached.name)) return;
    this.renamedBytes -= RENAMED_OVERHEAD_BYTES + cached.name.length;
    this.misplaced.delete(cached.name);
  }

  private checkPlacement({ name, bucket, pagesBucket }: RenamedKey): void {
    if (this.isMoving(bucket) !== this.isMoving(pagesBucket)) this.misplaced.add(name);
  }

  private count(bucket: number, keys: number): void {
    const group = Math.floor(bucket / GROUP_BUCKETS);
    this.groups[group] ??= new Uint32Array(GROUP_BUCKETS);
    this.groups[group][bucket % GROUP_BUCKETS]! += keys;
    this.keys += keys;
  }

  private *counts(): Iterable<readonly [bucket: number, keys: number]> {
    for (const [group, counts] of this.groups.entries())
      for (let at = 0; counts !== undefined && at < GROUP_BUCKETS; at++)
        if (counts[at]! > 0) yield [group * GROUP_BUCKETS + at, counts[at]!];
  }

  private isMoving(bucket: number): boolean {
    return this.splitKey !== undefined && bucket >= this.bucketOf(this.splitKey);
  }

  private bucketOfRecord(cached: CachedRecord): number {
    return this.bucketOf(this.isByRange ? cached.name : hashSlotOf(cached));
  }

  private bucketOf(position: Position): number {
    return isByName(position) ? Number(!isBefore(position, this.splitKey!)) : position;
  }
}
