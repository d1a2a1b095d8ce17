/**
 * The admission policy of the buffer pool, like the doorkeeper of TinyLFU: once the pool is full, a key stays
 * cached only if it has missed the cache before, and recently. Keys that are used once, as in a bulk load or a
 * scan, therefore do not displace the working set. They also die young, which is cheap for V8's garbage
 * collector.
 *
 * Recent misses are remembered as fingerprints in a table of fixed size, in which new ones overwrite old ones.
 */
import { hashName, mix } from './name-hash.js';

/** The table has one entry for each this many bytes of the pool, which is about one for each cached key. */
const POOL_BYTES_PER_ENTRY = 1024;
const ENTRIES_MIN = 64;

export class Doorkeeper {
  private fingerprints: Int16Array | undefined;

  /** Records a miss, and returns true if the same key has missed recently. */
  isRepeatedMiss(name: string, poolBytes: number): boolean {
    this.fingerprints ??= new Int16Array(Math.max(ENTRIES_MIN, Math.floor(poolBytes / POOL_BYTES_PER_ENTRY)));
    const hash = hashName(name);
    const at = (hash >>> 1) % this.fingerprints.length;
    const fingerprint = (mix(hash) >> 16) | 1;
    const isRepeated = this.fingerprints[at] === fingerprint;
    this.fingerprints[at] = fingerprint;
    return isRepeated;
  }
}
