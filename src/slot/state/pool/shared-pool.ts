/**
 * Divides the node's buffer pool (the memory for clean records and pages) among its slots.
 *
 * Each slot is guaranteed an equal share, and may also borrow what the other slots do not use, so a single
 * large collection can fill most of the pool. When other slots need the memory, the slots above their share
 * give it back. While the pool is full, the admission policy (`slot/state/pool/doorkeeper.ts`) applies to all
 * slots, even those below their share.
 *
 * Invariant: the pool's account is the sum of the usage that the members last reported. The pool gets what the
 * node's other accounts leave free, up to `poolBytes`.
 *
 * Dirty data has a separate limit (see `Checkpointer`), and `slot/state/slot-state.ts` chooses which records
 * to evict.
 */

import type { Cache } from '../../../runtime/memory/account.js';
import { MemoryTree } from '../../../runtime/memory/tree.js';
import { Doorkeeper } from './doorkeeper.js';
import { InlineReads } from './inline-reads.js';
import type { CachePolicy } from './record-cache.js';

/**
 * The fraction of the pool that is kept free for new loads while slots above their share give memory back.
 * Those slots are asked again only after this much more has been loaded; until then they are either still
 * evicting or unable to.
 */
const RESERVE_RATIO = 1 / 64;

/** From this usage on, the pool admits only keys that have missed before. Eviction never goes below it. */
const FULL_RATIO = 0.85;
/** The fraction of a slot's share, including what it has borrowed, that its key filter may use. */
const FILTER_RATIO = 0.25;
/** The fraction of `poolBytes` that other accounts cannot take. */
const FLOOR_RATIO = 0.25;

/** The engine's indexes take up to this fraction of `poolBytes` from the pool, so that memory does not grow with the data. */
const TABLE_INDEXES_RATIO = 0.5;

export class SharedPool implements Cache {
  readonly inlineReads: InlineReads;
  /** The size of the pages that the running commands of all slots have loaded. */
  pinnedBytes = 0;
  private readonly doorkeeper = new Doorkeeper();
  private readonly members = new Set<PoolMember>();
  /** Slots above their share are not asked to shrink again until the excess reaches this value. */
  private nextShrinkAtBytes = 0;

  /** `poolBytes` can change at run time. Any excess is evicted on the next load. */
  constructor(
    private readonly settings: { readonly poolBytes: number; readonly inlineReadMicros?: number },
    private readonly memory = new MemoryTree(),
  ) {
    memory.root.cache = this;
    this.inlineReads = new InlineReads(settings);
  }

  private get heldBytes(): number {
    return this.memory.pool.usedBytes;
  }

  private get bytesMax(): number {
    const { poolBytes } = this.settings;
    const { limitBytes, usedBytes } = this.memory.root;
    const ownBytes =
      poolBytes -
      this.memory.searchCache.usedBytes -
      Math.min(this.memory.tableIndexes.usedBytes, TABLE_INDEXES_RATIO * poolBytes);
    return Math.max(FLOOR_RATIO * poolBytes, Math.min(ownBytes, limitBytes - usedBytes + this.heldBytes));
  }

  private get excessBytes(): number {
    return this.heldBytes - this.bytesMax * (1 - RESERVE_RATIO);
  }

  get isFullyPinned(): boolean {
    return this.pinnedBytes > this.bytesMax;
  }

  get reclaimableBytes(): number {
    return Math.max(0, this.heldBytes - FLOOR_RATIO * this.settings.poolBytes);
  }

  filterBytesMaxOf({ heldBytes }: PoolMember): number {
    const { poolBytes } = this.settings;
    return FILTER_RATIO * Math.min(poolBytes, Math.max(poolBytes / this.members.size, heldBytes));
  }

  get shareBytes(): number {
    return this.bytesMax / Math.max(1, this.members.size);
  }

  /**
   * Adds a slot to the pool. `shrink` is called when other slots need memory that this slot holds beyond its
   * share.
   */
  join(shrink: () => void): PoolMember {
    const member = new PoolMember(this, shrink);
    this.members.add(member);
    return member;
  }

  /** Called when a key enters the pool. Returns true if it should stay there after it has been used. */
  admits(name: string): boolean {
    return (
      this.heldBytes < FULL_RATIO * this.memory.pool.limitBytes ||
      this.doorkeeper.isRepeatedMiss(name, this.settings.poolBytes)
    );
  }

  leave(member: PoolMember): void {
    if (this.members.delete(member)) this.memory.pool.add(-member.heldBytes);
  }

  /** Records how many bytes a member holds, and returns how many it may hold. */
  reportUsage(member: PoolMember, heldBytes: number): number {
    if (!this.members.has(member)) return heldBytes;
    const change = Math.max(0, Math.ceil(heldBytes)) - member.heldBytes;
    member.heldBytes += change;
    this.memory.pool.add(change);
    this.memory.pool.limitBytes = this.bytesMax;
    const excess = this.excessBytes;
    if (excess <= 0) {
      this.nextShrinkAtBytes = 0;
      return heldBytes;
    }
    const { shareBytes } = this;
    if (heldBytes > shareBytes) return Math.max(shareBytes, heldBytes - excess);
    this.shrink();
    return heldBytes;
  }

  shrink(): void {
    const { excessBytes, shareBytes } = this;
    if (excessBytes < this.nextShrinkAtBytes) return;
    this.nextShrinkAtBytes = excessBytes + this.bytesMax * RESERVE_RATIO;
    for (const member of this.members) if (member.heldBytes > shareBytes) member.shrink();
  }
}

/** One slot's membership in the pool. */
export class PoolMember implements CachePolicy {
  /** The usage that this member last reported. */
  heldBytes = 0;

  constructor(
    private readonly pool: SharedPool,
    readonly shrink: () => void,
  ) {}

  get shareBytes(): number {
    return this.pool.shareBytes;
  }

  get filterBytesMax(): number {
    return this.pool.filterBytesMaxOf(this);
  }

  admits(name: string): boolean {
    return this.pool.admits(name);
  }

  reportUsage(heldBytes: number): number {
    return this.pool.reportUsage(this, heldBytes);
  }

  leave(): void {
    this.pool.leave(this);
  }
}
