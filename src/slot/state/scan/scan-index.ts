/**
 * The names of a slot's keys that are in memory, so that scans need not read the engine for each page.
 *
 * Invariant: a block knows every key between its bounds as memory and engine together hold it now, also expired ones that are not removed yet.
 * Blocks are loaded where a scan first gets to, and follow each change from then on. They are clean, and a part of the slot's pool: what is
 * evicted is read from the engine again.
 *
 * Keeping blocks up to date slows writes, so all are dropped once there were more changes since the last scan than they hold names.
 */
import { pushAll } from '../../../util/lists.js';
import { ALL_NAMES } from '../../model/position.js';
import type { ScanPosition, Walk } from '../../model/txn.js';
import { type CachedRecord, expiryOf, type KeptRecord, kindOf } from '../pool/cached-record.js';
import type { Pinned } from '../pool/page-pool.js';
import {
  type Found,
  isRankBefore,
  NamesBlock,
  positionOfRank,
  rankOf,
  rankOfFound,
  rankOfPosition,
} from './scan-index-block.js';

export interface FoundPage {
  /** Keys in the order of the walk. */
  readonly rows: readonly Found[];
  /** The position to go on from; undefined at the walk's end. */
  readonly next: ScanPosition | undefined;
}

/** The part of a walk that must be loaded first. */
export interface MissingNames {
  readonly missing: Walk;
}

/** All keys that the engine has between two positions, of which the first is included. */
export interface LoadedNames {
  readonly from: ScanPosition;
  /** Undefined: the slot's end. */
  readonly to: ScanPosition | undefined;
  /** The keys, in their order. */
  readonly rows: readonly Found[];
}

/** A larger block is split. */
const BLOCK_BYTES_MAX = 8192;
/** Blocks are kept up to date for at least this many changes after a scan. */
const CHANGES_MIN = 1000;
/** Estimated bytes of a name in a block: blocks are kept up to date for about as many changes as they hold names. */
const BYTES_A_CHANGE = 32;

/** The name that pins a walk's missing part. Its first character occurs in no key's name and no page's pin. */
export function namesPin({ from, to, isBackwards }: Walk): string {
  return `\u{101}${isBackwards ? `<${to}` : from}`;
}

export class KeyNames {
  /** Sorted. Between two blocks there may be keys that are not in memory. */
  private blocks: NamesBlock[] = [];
  /** Changes since the last scan. */
  private changes = 0;
  /** Index of the block where the last search for blocks to evict ended. */
  private hand = 0;
  bytes = 0;

  constructor(private readonly isByRange: boolean) {}

  read(walk: Walk): FoundPage | MissingNames {
    this.changes = 0;
    return walk.isBackwards ? this.readBackwards(walk) : this.readOn(walk);
  }

  private readOn({ from, to, count, wants }: Walk): FoundPage | MissingNames {
    const rows: Found[] = [];
    const page = { rows, left: count, wants };
    const end = endOf(to);
    let rank = rankOfPosition(from);
    for (let at = this.placeOf(rank); ; at++) {
      const block = this.blocks[at];
      if (block === undefined || isRankBefore(rank, block.from)) {
        const next = block === undefined ? undefined : this.positionOf(block.from);
        return { missing: { from: this.positionOf(rank), to: next, count } };
      }
      block.isUsed = true;
      const next = block.read(rank, end, page);
      if (next !== undefined) return { rows, next };
      if (block.to === undefined || (end !== undefined && !isRankBefore(block.to, end)))
        return { rows, next: undefined };
      rank = block.to;
    }
  }

  /** Reads backwards, in a table by range, where no two keys share a position. */
  private readBackwards({ from, to, count }: Walk): FoundPage | MissingNames {
    const rows: Found[] = [];
    const start = rankOfPosition(from);
    let end = endOf(to);
    for (let at = this.placeBefore(end); ; at--) {
      const block = this.blocks[at];
      if (
        block === undefined ||
        (block.to !== undefined && (end === undefined || isRankBefore(block.to, end)))
      ) {
        const first = block?.to === undefined ? from : this.positionOf(block.to);
        return { missing: { from: first, to: end && this.positionOf(end), count, isBackwards: true } };
      }
      block.isUsed = true;
      const page = { rows: [], left: Number.POSITIVE_INFINITY, wants: undefined };
      block.read(start, end, page);
      for (const row of page.rows.reverse()) {
        if (rows.length === count) return { rows, next: rows.at(-1)!.position };
        rows.push(row);
      }
      if (!isRankBefore(start, block.from)) return { rows, next: undefined };
      end = block.from;
    }
  }

  /** Adds loaded names. `unwritten`: records that are newer in memory than in the engine, in any order. */
  add(loaded: LoadedNames, pin: string, unwritten: Iterable<CachedRecord>): void {
    // Another run may have loaded some of it meanwhile.
    let from = rankOfPosition(loaded.from);
    let to = endOf(loaded.to);
    let at = this.placeOf(from);
    for (
      let block = this.blocks[at];
      block !== undefined && !isRankBefore(from, block.from);
      block = this.blocks[++at]
    ) {
      if (block.to === undefined) return;
      from = block.to;
    }
    const next = this.blocks[at]?.from;
    if (next !== undefined && (to === undefined || isRankBefore(next, to))) to = next;
    if (to !== undefined && !isRankBefore(from, to)) return;
    const blocks = this.blocksOf(loaded.rows, from, to, pin);
    pushAll(this.blocks, [...blocks, ...this.blocks.splice(at)]);
    for (const { costBytes } of blocks) this.bytes += costBytes;
    for (const cached of unwritten) this.put(cached);
  }

  private blocksOf(rows: readonly Found[], from: Buffer, to: Buffer | undefined, pin: string): NamesBlock[] {
    let block = new NamesBlock(this.isByRange, from, to, pin);
    const blocks = [block];
    let previous: ScanPosition | undefined;
    for (const row of rows) {
      const rank = rankOfFound(row);
      if (isRankBefore(rank, from) || (to !== undefined && !isRankBefore(rank, to))) continue;
      if (block.length >= BLOCK_BYTES_MAX / 2 && row.position !== previous) {
        block.to = rankOfPosition(row.position);
        block = new NamesBlock(this.isByRange, block.to, to, pin);
        blocks.push(block);
      }
      block.append(rank, row.kind, row.expireAtMs);
      previous = row.position;
    }
    return blocks;
  }

  /** Follows a change. `before` is the key's cached record until now. */
  changed(cached: CachedRecord, before: CachedRecord | undefined): void {
    if (this.blocks.length === 0 || isAlike(before?.record, cached.record)) return;
    if (++this.changes > Math.max(CHANGES_MIN, this.bytes / BYTES_A_CHANGE)) this.forget();
    else this.put(cached);
  }

  forget(): void {
    this.blocks = [];
    this.bytes = 0;
  }

  /** Drops blocks until at most `bytes` are held. Blocks that were read since the last search stay this time. */
  evict(bytes: number, pinned: Pinned): void {
    const dropped = new Set<NamesBlock>();
    for (let looks = 2 * this.blocks.length; looks > 0 && this.bytes > bytes; looks--) {
      const block = this.blocks[this.hand++ % this.blocks.length]!;
      const mayStay = block.isUsed || pinned.has(block.pin);
      block.isUsed = false;
      if (mayStay || dropped.has(block)) continue;
      dropped.add(block);
      this.bytes -= block.costBytes;
    }
    if (dropped.size > 0) this.blocks = this.blocks.filter((block) => !dropped.has(block));
  }

  private put(cached: CachedRecord): void {
    const rank = rankOf(cached, this.isByRange);
    const at = this.placeOf(rank);
    const block = this.blocks[at];
    if (block === undefined || isRankBefore(rank, block.from)) return;
    this.bytes -= block.costBytes;
    block.put(rank, cached.record);
    this.bytes += block.costBytes;
    const other = block.length > BLOCK_BYTES_MAX ? block.split() : undefined;
    if (other === undefined) return;
    this.blocks.splice(at + 1, 0, other);
    this.bytes += other.costBytes;
  }

  /** Index of the block that holds the rank, or else of the next one. */
  private placeOf(rank: Buffer): number {
    let [low, high] = [0, this.blocks.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const { to } = this.blocks[middle]!;
      if (to === undefined || isRankBefore(rank, to)) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  /** Index of the last block that begins before the rank. */
  private placeBefore(rank: Buffer | undefined): number {
    if (rank === undefined) return this.blocks.length - 1;
    const at = this.placeOf(rank);
    const block = this.blocks[at];
    return block !== undefined && isRankBefore(block.from, rank) ? at : at - 1;
  }

  private positionOf(rank: Buffer): ScanPosition {
    return positionOfRank(rank, this.isByRange);
  }
}

function endOf(to: ScanPosition | undefined): Buffer | undefined {
  return to === undefined || to === ALL_NAMES.to ? undefined : rankOfPosition(to);
}

/** Whether a scan returns the same for both records. */
function isAlike(one: KeptRecord | undefined, other: KeptRecord | undefined): boolean {
  if (typeof one === 'string' && typeof other === 'string') return true;
  if (one === undefined || other === undefined) return one === other;
  return kindOf(one) === kindOf(other) && expiryOf(one) === expiryOf(other);
}
