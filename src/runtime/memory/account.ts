/**
 * Hierarchical memory accounting (docs/internals/memory.md).
 *
 * Invariant: an account's usage is never negative, and includes that of its children.
 */
import { invariant } from '../../util/assert.js';

/** Requests and replies up to this size never wait or fail for lack of memory. */
export const SMALL_BYTES = 65_536;
/** An account may use this share of its limit even if its parent is full, so that its siblings cannot starve it. */
const GUARANTEED_SHARE = 1 / 8;
export const OUT_OF_MEMORY_PREFIX = 'OOM not enough memory on the node';

/** Its message is an error reply. */
export class OutOfMemory extends Error {
  override readonly name = 'OutOfMemory';
}

/** Memory that is given up when other accounts need it. */
export interface Cache {
  readonly reclaimableBytes: number;
  shrink(): void;
}

export class MemoryAccount {
  usedBytes = 0;
  peakBytes = 0;
  /** The number of requests that failed, and clients that were disconnected, because the account was full. */
  rejections = 0;
  cache: Cache | undefined;
  readonly children: MemoryAccount[] = [];

  constructor(
    readonly name: string,
    readonly parent?: MemoryAccount,
    public limitBytes = Number.POSITIVE_INFINITY,
  ) {
    parent?.children.push(this);
  }

  get isOverLimit(): boolean {
    return this.usedBytes > this.limitBytes;
  }

  get guaranteedBytes(): number {
    return Number.isFinite(this.limitBytes) ? this.limitBytes * GUARANTEED_SHARE : 0;
  }

  /** Returns whether the bytes fit into this account and its ancestors, once the cache has shrunk. */
  hasRoom(bytes: number): boolean {
    if (this.usedBytes + bytes <= this.guaranteedBytes) return true;
    const fits = this.usedBytes - (this.cache?.reclaimableBytes ?? 0) + bytes <= this.limitBytes;
    return fits && this.parent?.hasRoom(bytes) !== false;
  }

  /** Like `hasRoom`, but a caller that has the account almost to itself may exceed the limits. */
  admits(bytes: number, ownBytes = 0): boolean {
    return this.usedBytes - ownBytes < this.guaranteedBytes || this.hasRoom(bytes);
  }

  /** Records memory that was allocated, or freed if `bytes` is negative. It ignores the limits. */
  add(bytes: number): void {
    this.usedBytes += bytes;
    if (!(this.usedBytes >= 0)) invariant(false, 'memory was released twice', { account: this.name, bytes });
    if (this.usedBytes > this.peakBytes) this.peakBytes = this.usedBytes;
    this.parent?.add(bytes);
    if (bytes > 0 && this.isOverLimit) this.cache?.shrink();
  }

  /** Records the total of an account that has a single owner. */
  set(bytes: number): void {
    this.add(Math.ceil(bytes) - this.usedBytes);
  }

  /** Counts a rejection, and returns the text of its error reply. */
  reject(): string {
    this.rejections++;
    return `${OUT_OF_MEMORY_PREFIX} for ${this.name}; try again later or request less data`;
  }
}

const owners = new FinalizationRegistry<Reservation>((reservation) => reservation.release());

/** The part of an account that one owner holds. */
export class Reservation {
  bytes = 0;

  constructor(readonly account: MemoryAccount) {}

  /** Also releases the reservation when `owner` is garbage collected, for owners that are discarded without notice. */
  tiedTo(owner: object): this {
    owners.register(owner, this);
    return this;
  }

  /** Throws `OutOfMemory` unless the bytes fit, or the reservation stays small. */
  grow(bytes: number): void {
    if (this.bytes + bytes > SMALL_BYTES && !this.account.hasRoom(bytes))
      throw new OutOfMemory(this.account.reject());
    this.resize(this.bytes + bytes);
  }

  /** Ignores the limits. */
  resize(bytes: number): void {
    const change = bytes - this.bytes;
    this.bytes = bytes;
    if (change !== 0) this.account.add(change);
  }

  release(): void {
    this.resize(0);
  }
}
