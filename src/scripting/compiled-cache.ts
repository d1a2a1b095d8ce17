/** Compiled scripts by their text, as many as fit. The least recently used goes first, and is compiled again when needed. */

const CACHE_BYTES_MAX = 33_554_432;
/** For a shorter text the name is made faster than it is looked up. */
const MEMOIZED_KEY_BYTES_MIN = 1024;

interface CacheEntry {
  readonly image: { readonly bytes: number };
}

export class CompiledCache<Value extends CacheEntry> {
  /** Sorted by the last use, the latest last. */
  private readonly entries = new Map<string, Value>();
  private bytes = 0;
  /** Names of long texts, for as long as the texts are in memory: a slot keeps those of its loaded scripts. */
  private readonly cacheKeys = new WeakMap<Buffer, string>();

  constructor(private readonly compile: (source: Buffer) => Value) {}

  get(source: Buffer): Value {
    const cacheKey = this.toCacheKey(source);
    const cached = this.entries.get(cacheKey);
    if (cached !== undefined) this.entries.delete(cacheKey);
    const value = cached ?? this.compile(source);
    this.entries.set(cacheKey, value);
    if (cached === undefined) this.addAndEvict(cacheKey.length + value.image.bytes);
    return value;
  }

  private toCacheKey(source: Buffer): string {
    const cached = source.length < MEMOIZED_KEY_BYTES_MIN ? undefined : this.cacheKeys.get(source);
    const cacheKey = cached ?? source.toString('latin1');
    if (cached === undefined && source.length >= MEMOIZED_KEY_BYTES_MIN) this.cacheKeys.set(source, cacheKey);
    return cacheKey;
  }

  private addAndEvict(bytes: number): void {
    this.bytes += bytes;
    for (const [oldest, { image }] of this.entries) {
      if (this.bytes <= CACHE_BYTES_MAX || this.entries.size === 1) return;
      this.entries.delete(oldest);
      this.bytes -= oldest.length + image.bytes;
    }
  }
}
