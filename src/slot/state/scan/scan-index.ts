/**
 * The scan index: an in-memory cache of a slot's key names in scan order, so that SCAN and related commands
 * need not read the storage engine for every page.
 *
 * Scan order is the order of *positions*. A key's position is a number made of its hashes, which several keys
 * may share, or its name in a range-partitioned table (one that is sorted by key). A *sort key* is a position
 * as bytes, followed by the name if the position is a hash.
 *
 * The index consists of blocks, which are loaded when a scan first reaches their range and are updated on
 * every change from then on. Blocks are clean data in the slot's buffer pool, so they can be evicted and
 * reloaded from the engine.
 *
 * Invariant: a block contains every key in its range according to the current state (memory and engine
 * combined), including expired keys that have not been removed yet.
 *
 * Maintaining the blocks slows down writes. All blocks are therefore dropped once the number of changes since
 * the last scan exceeds the number of keys that they hold.
 */
import { partitionPoint, pushAll } from '../../../util/lists.js';
import { ALL_NAMES } from '../../model/position.js';
import type { ScanPosition, ScanRange } from '../../model/txn.js';
import { type CachedRecord, type CompactRecord, expiryOf, recordKind } from '../pool/cached-record.js';
import type { PinSet } from '../pool/page-pool.js';
import {
  isSortKeyBefore,
  positionOfSortKey,
  type ScanEntry,
  ScanIndexBlock,
  sortKeyOfEntry,
  sortKeyOfPosition,
  sortKeyOfRecord,
} from './scan-index-block.js';

export interface ScanIndexPage {
  /** The keys in scan order. */
  readonly rows: readonly ScanEntry[];
  /** The position at which to continue, or undefined at the end of the range. */
  readonly next: ScanPosition | undefined;
}

/** The part of a scan range that must be loaded first. */
export interface MissingRange {
  readonly missing: ScanRange;
}

/** All keys in the range [from, to). */
export interface LoadedRange {
  readonly from: ScanPosition;
  /** Undefined means the end of the slot. */
  readonly to: ScanPosition | undefined;
  /** The keys in ascending order. */
  readonly rows: readonly ScanEntry[];
}

/** Larger blocks are split. */
const BLOCK_BYTES_MAX = 8192;
/** Blocks are maintained for at least this many changes after a scan. */
const CHANGES_MIN = 1000;
/** Estimated size of one key in a block. Used to estimate how many keys the blocks hold. */
const BYTES_PER_KEY = 32;

/**
 * Returns the name under which a waiting scan pins the blocks that are loaded for it, so that they are not
 * evicted before it restarts. Its first character cannot occur in the pin name of a key or a page.
 */
export function scanPinName({ from, to, isBackwards }: ScanRange): string {
  return `\u{101}${isBackwards ? `<${to}` : from}`;
}

export class ScanIndex {
  /** Sorted by range. There may be gaps between blocks, whose keys are not in memory. */
  private blocks: ScanIndexBlock[] = [];
  /** Number of changes since the last scan. */
  private changes = 0;
  /** The hand of the clock eviction algorithm: the block index at which the last eviction stopped. */
  private clockHand = 0;
  bytes = 0;

  constructor(private readonly isByRange: boolean) {}

  read(scanRange: ScanRange): ScanIndexPage | MissingRange {
    this.changes = 0;
    return scanRange.isBackwards ? this.readBackwards(scanRange) : this.readForward(scanRange);
  }

  private readForward({ from, to, count, filter }: ScanRange): ScanIndexPage | MissingRange {
    const rows: ScanEntry[] = [];
    const page = { rows, remaining: count, filter };
    const end = endSortKey(to);
    let sortKey = sortKeyOfPosition(from);
    for (let at = this.blockIndexAt(sortKey); ; at++) {
      const block = this.blocks[at];
      if (block === undefined || isSortKeyBefore(sortKey, block.from)) {
        const next = block === undefined ? undefined : this.positionOf(block.from);
        return { missing: { from: this.positionOf(sortKey), to: next, count } };
      }
      block.wasRecentlyUsed = true;
      const next = block.read(sortKey, end, page);
      if (next !== undefined) return { rows, next };
      if (block.to === undefined || (end !== undefined && !isSortKeyBefore(block.to, end)))
        return { rows, next: undefined };
      sortKey = block.to;
    }
  }

  /** Reads backward. Used only in range-partitioned tables, where no two keys share a position. */
  private readBackwards({ from, to, count }: ScanRange): ScanIndexPage | MissingRange {
    const rows: ScanEntry[] = [];
    const start = sortKeyOfPosition(from);
    let end = endSortKey(to);
    for (let at = this.blockIndexBefore(end); ; at--) {
      const block = this.blocks[at];
      if (
        block === undefined ||
        (block.to !== undefined && (end === undefined || isSortKeyBefore(block.to, end)))
      ) {
        const first = block?.to === undefined ? from : this.positionOf(block.to);
        return { missing: { from: first, to: end && this.positionOf(end), count, isBackwards: true } };
      }
      block.wasRecentlyUsed = true;
      const page = { rows: [], remaining: Number.POSITIVE_INFINITY, filter: undefined };
      block.read(start, end, page);
      for (const row of page.rows.reverse()) {
        if (rows.length === count) return { rows, next: rows.at(-1)!.position };
        rows.push(row);
      }
      if (!isSortKeyBefore(start, block.from)) return { rows, next: undefined };
      end = block.from;
    }
  }

  add(loaded: LoadedRange, pin: string): void {
    // Another command may have loaded part of the range in the meantime.
    let from = sortKeyOfPosition(loaded.from);
    let to = endSortKey(loaded.to);
    let at = this.blockIndexAt(from);
    for (
      let block = this.blocks[at];
      block !== undefined && !isSortKeyBefore(from, block.from);
      block = this.blocks[++at]
    ) {
      if (block.to === undefined) return;
      from = block.to;
    }
    const next = this.blocks[at]?.from;
    if (next !== undefined && (to === undefined || isSortKeyBefore(next, to))) to = next;
    if (to !== undefined && !isSortKeyBefore(from, to)) return;
    const blocks = this.buildBlocks(loaded.rows, from, to, pin);
    pushAll(this.blocks, [...blocks, ...this.blocks.splice(at)]);
    for (const { costBytes } of blocks) this.bytes += costBytes;
  }

  private buildBlocks(
    rows: readonly ScanEntry[],
    from: Buffer,
    to: Buffer | undefined,
    pin: string,
  ): ScanIndexBlock[] {
    let block = new ScanIndexBlock(this.isByRange, from, to, pin);
    const blocks = [block];
    let previous: ScanPosition | undefined;
    for (const row of rows) {
      const sortKey = sortKeyOfEntry(row);
      if (isSortKeyBefore(sortKey, from) || (to !== undefined && !isSortKeyBefore(sortKey, to))) continue;
      if (block.length >= BLOCK_BYTES_MAX / 2 && row.position !== previous) {
        block.to = sortKeyOfPosition(row.position);
        block = new ScanIndexBlock(this.isByRange, block.to, to, pin);
        blocks.push(block);
      }
      block.append(sortKey, row.kind, row.expireAtMs);
      previous = row.position;
    }
    return blocks;
  }

  /** Updates the index for a changed key. `previous` is the key's previous cached record. */
  onKeyChanged(cached: CachedRecord, previous: CachedRecord | undefined): void {
    if (this.blocks.length === 0 || hasSameScanEntry(previous?.record, cached.record)) return;
    if (++this.changes > Math.max(CHANGES_MIN, this.bytes / BYTES_PER_KEY)) this.clear();
    else this.put(cached);
  }

  clear(): void {
    this.blocks = [];
    this.bytes = 0;
  }

  /**
   * Evicts blocks until at most `bytes` remain. A block that was read since the hand last passed it gets a
   * second chance.
   */
  evict(bytes: number, pinned: PinSet): void {
    const dropped = new Set<ScanIndexBlock>();
    for (let stepsLeft = 2 * this.blocks.length; stepsLeft > 0 && this.bytes > bytes; stepsLeft--) {
      const block = this.blocks[this.clockHand++ % this.blocks.length]!;
      const shouldKeep = block.wasRecentlyUsed || pinned.has(block.pin);
      block.wasRecentlyUsed = false;
      if (shouldKeep || dropped.has(block)) continue;
      dropped.add(block);
      this.bytes -= block.costBytes;
    }
    if (dropped.size > 0) this.blocks = this.blocks.filter((block) => !dropped.has(block));
  }

  private put(cached: CachedRecord): void {
    const sortKey = sortKeyOfRecord(cached, this.isByRange);
    const at = this.blockIndexAt(sortKey);
    const block = this.blocks[at];
    if (block === undefined || isSortKeyBefore(sortKey, block.from)) return;
    this.bytes -= block.costBytes;
    block.put(sortKey, cached.record);
    this.bytes += block.costBytes;
    const rightBlock = block.length > BLOCK_BYTES_MAX ? block.split() : undefined;
    if (rightBlock === undefined) return;
    this.blocks.splice(at + 1, 0, rightBlock);
    this.bytes += rightBlock.costBytes;
  }

  /** Returns the index of the block that contains the sort key, or else of the next block. */
  private blockIndexAt(sortKey: Buffer): number {
    return partitionPoint(this.blocks.length, (at) => {
      const { to } = this.blocks[at]!;
      return to !== undefined && !isSortKeyBefore(sortKey, to);
    });
  }

  /** Returns the index of the last block that starts before the sort key. */
  private blockIndexBefore(sortKey: Buffer | undefined): number {
    if (sortKey === undefined) return this.blocks.length - 1;
    const at = this.blockIndexAt(sortKey);
    const block = this.blocks[at];
    return block !== undefined && isSortKeyBefore(block.from, sortKey) ? at : at - 1;
  }

  private positionOf(sortKey: Buffer): ScanPosition {
    return positionOfSortKey(sortKey, this.isByRange);
  }
}

function endSortKey(to: ScanPosition | undefined): Buffer | undefined {
  return to === undefined || to === ALL_NAMES.to ? undefined : sortKeyOfPosition(to);
}

/** Returns true if a scan would return the same entry for both records. */
function hasSameScanEntry(a: CompactRecord | undefined, b: CompactRecord | undefined): boolean {
  if (typeof a === 'string' && typeof b === 'string') return true;
  if (a === undefined || b === undefined) return a === b;
  return recordKind(a) === recordKind(b) && expiryOf(a) === expiryOf(b);
}
