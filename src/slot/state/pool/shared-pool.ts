/**
 * The memory for clean records and pages, which the slots of a node share.
 *
 * Each slot has an equal share for certain, and beyond it what the others don't use: so a single large collection may fill most
 * of the pool. When others need it, slots above their share give memory back.
 *
 * Invariant: `heldBytes` is the sum of what the members last reported.
 * Left out: what is dirty, which has a bound of its own (slot/checkpoint/checkpointer.ts), and which records are evicted (slot/state/slot-state.ts).
 */

/**
 * The share of the pool that is kept free for new loads while slots above their share give memory back. They are asked again only after
 * this much more was loaded: until then they are still evicting, or can't.
 */
const RESERVE_RATIO = 1 / 64;

export class SharedPool {
  private readonly members = new Set<PoolMember>();
  private heldBytes = 0;
  /** Slots above their share are not asked again to give way until `heldBytes` reaches this. */
  private nextShrinkAtBytes = 0;

  /** `poolBytes` may change: what exceeds it is evicted with the next load. */
  constructor(private readonly settings: { readonly poolBytes: number }) {}

  private get bytesMax(): number {
    return this.settings.poolBytes;
  }

  get shareBytes(): number {
    return this.bytesMax / Math.max(1, this.members.size);
  }

  /** `shrink` is called when other slots need memory that this one holds beyond its share. */
  join(shrink: () => void): PoolMember {
    const member = new PoolMember(this, shrink);
    this.members.add(member);
    return member;
  }

  leave(member: PoolMember): void {
    if (this.members.delete(member)) this.heldBytes -= member.heldBytes;
  }

  /** Notes how much a member holds, and returns how much it may hold. */
  reportUsage(member: PoolMember, heldBytes: number): number {
    if (!this.members.has(member)) return heldBytes;
    this.heldBytes += heldBytes - member.heldBytes;
    member.heldBytes = heldBytes;
    const excess = this.heldBytes - this.bytesMax * (1 - RESERVE_RATIO);
    if (excess <= 0) {
      this.nextShrinkAtBytes = 0;
      return heldBytes;
    }
    const { shareBytes } = this;
    if (heldBytes > shareBytes) return Math.max(shareBytes, heldBytes - excess);
    if (this.heldBytes >= this.nextShrinkAtBytes) this.requestShrink(shareBytes);
    return heldBytes;
  }

  private requestShrink(shareBytes: number): void {
    this.nextShrinkAtBytes = this.heldBytes + this.bytesMax * RESERVE_RATIO;
    for (const member of this.members) if (member.heldBytes > shareBytes) member.shrink();
  }
}

/** One slot's membership in the pool. */
export class PoolMember {
  /** Bytes that it last reported. */
  heldBytes = 0;

  constructor(
    private readonly pool: SharedPool,
    readonly shrink: () => void,
  ) {}

  get shareBytes(): number {
    return this.pool.shareBytes;
  }

  reportUsage(heldBytes: number): number {
    return this.pool.reportUsage(this, heldBytes);
  }

  leave(): void {
    this.pool.leave(this);
  }
}
