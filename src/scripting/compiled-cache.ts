/**
 * An LRU cache of compiled scripts and function libraries, keyed by their source code. An evicted entry is
 * recompiled when it is needed again.
 *
 * The compiled form is an `image`, a snapshot of the Lua VM's memory after compilation. The cache is limited
 * by the total size of the sources and images.
 */
import type { MemoryAccount } from '../runtime/memory/account.js';

/** For shorter sources, computing the cache key is faster than looking it up. */
const MEMOIZED_KEY_BYTES_MIN = 1024;

interface CacheEntry {
  readonly image: { readonly bytes: number };
}

export class CompiledCache<Value extends CacheEntry> {
  /** The cached entries, from least to most recently used. */
  private readonly entries = new Map<string, Value>();
  /**
   * Memoized cache keys of long sources. They last as long as the source buffer, which a shard retains for
   * its loaded scripts.
   */
  private readonly cacheKeys = new WeakMap<Buffer, string>();

  constructor(private readonly compile: (source: Buffer) => Value) {}

  get(source: Buffer, account: MemoryAccount): Value {
    const cacheKey = this.toCacheKey(source);
    const cached = this.entries.get(cacheKey);
    if (cached !== undefined) this.entries.delete(cacheKey);
    const value = cached ?? this.compile(source);
    this.entries.set(cacheKey, value);
    if (cached === undefined) this.addAndEvict(cacheKey.length + value.image.bytes, account);
    return value;
  }

  private toCacheKey(source: Buffer): string {
    const cached = source.length < MEMOIZED_KEY_BYTES_MIN ? undefined : this.cacheKeys.get(source);
    const cacheKey = cached ?? source.toString('latin1');
    if (cached === undefined && source.length >= MEMOIZED_KEY_BYTES_MIN) this.cacheKeys.set(source, cacheKey);
    return cacheKey;
  }

  private addAndEvict(bytes: number, account: MemoryAccount): void {
    account.add(bytes);
    for (const [oldest, { image }] of this.entries) {
      if (!account.isOverLimit || this.entries.size === 1) return;
      this.entries.delete(oldest);
      account.add(-oldest.length - image.bytes);
    }
  }
}
