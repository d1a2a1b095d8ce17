/**
 * A uniform sample of the keys that a slot may evict. A key belongs to it if its hash is small enough, so the sample
 * does not depend on the order of the keys, and follows writes without reading the disk.
 */
import { hashName } from './access-history.js';
import type { SweptKey } from './key-size.js';

export class KeySample {
  /** The number of keys that may be evicted, sampled or not. */
  population = 0;
  private readonly members = new Map<string, SweptKey>();

  constructor(
    private readonly size: number,
    readonly onlyVolatile: boolean,
  ) {}

  get isComplete(): boolean {
    return this.members.size >= this.population;
  }

  /** True if so many keys were deleted that others must be offered again. */
  get isDepleted(): boolean {
    return 4 * this.members.size < Math.min(this.size, this.population);
  }

  get keys(): readonly SweptKey[] {
    this.prune();
    return [...this.members.values()];
  }

  isEvictable(expireAtMs: number | undefined): boolean {
    return expireAtMs !== undefined || !this.onlyVolatile;
  }

  add(key: SweptKey): void {
    if (this.isEvictable(key.expireAtMs)) this.population++;
    this.offer(key);
  }

  remove(name: string, expireAtMs: number | undefined): void {
    if (this.isEvictable(expireAtMs)) this.population--;
    this.members.delete(name);
  }

  /** Like `add`, for a key that has been counted. */
  offer(key: SweptKey): void {
    if (!this.isEvictable(key.expireAtMs) || !this.selects(key.name)) return;
    if (this.members.size >= 2 * this.size) this.prune();
    if (this.members.size < 2 * this.size) this.members.set(key.name, key);
  }

  clear(): void {
    this.population = 0;
    this.members.clear();
  }

  private prune(): void {
    for (const name of this.members.keys()) if (!this.selects(name)) this.members.delete(name);
  }

  private selects(name: string): boolean {
    return hashName(name) * this.population < this.size * 2 ** 32;
  }
}
