/**
 * A Bloom filter of the keys that are in LevelDB's memtables, and thus not yet in its table files. It is in shared memory:
 * the thread that writes to the database changes it, and any thread may query it.
 *
 * LevelDB has at most two memtables, so the filter has two *generations*. A key sets one bit in each word of a block, and
 * the corresponding blocks of both generations share a line of the CPU's cache.
 */

const BLOCK_WORDS = 8;
const LINE_WORDS = 2 * BLOCK_WORDS;
const LINE_BYTES = 4 * LINE_WORDS;
/** A row of a memtable takes at least 50 bytes, so a generation has at least 25 bits for each. */
const BYTES_PER_MEMTABLE_BYTE = 1 / 8;
/** Odd multipliers, each of which derives a bit from the hash. */
const SALTS = Int32Array.of(
  0x7feb352d,
  0x846ca68b,
  0x85ebca6b,
  0xc2b2ae35,
  0x27d4eb2f,
  0x165667b1,
  0x2c1b3c6d,
  0x297a2d39,
);

export class RecentKeys {
  private readonly words: Int32Array;
  /** The offset of the generation that receives new keys, within each line. */
  private current = 0;

  constructor(readonly memory: SharedArrayBuffer) {
    this.words = new Int32Array(memory);
  }

  static forMemtable(bytes: number): RecentKeys {
    const lines = Math.ceil((bytes * BYTES_PER_MEMTABLE_BYTE) / LINE_BYTES);
    return new RecentKeys(new SharedArrayBuffer(lines * LINE_BYTES));
  }

  /** `hash` is the key's `filterHashOf`. */
  mayContain(hash: number): boolean {
    const line = this.lineOf(hash);
    return this.blockHas(line, hash) || this.blockHas(line + BLOCK_WORDS, hash);
  }

  add(hash: number): void {
    const block = this.lineOf(hash) + this.current;
    for (let word = 0; word < BLOCK_WORDS; word++) this.words[block + word]! |= bitOf(hash, word);
  }

  /** Makes the current generation the older one. */
  rotate(): void {
    this.current ^= BLOCK_WORDS;
  }

  clearOlder(): void {
    const { words } = this;
    for (let block = this.current ^ BLOCK_WORDS; block < words.length; block += LINE_WORDS)
      for (let word = 0; word < BLOCK_WORDS; word++) words[block + word] = 0;
  }

  /** Makes the filter match every key. */
  saturate(): void {
    this.words.fill(-1);
  }

  private lineOf(hash: number): number {
    return ((Math.imul(hash, 0x9e3779b1) >>> 1) * 2 ** -31 * this.words.length) & -LINE_WORDS;
  }

  private blockHas(block: number, hash: number): boolean {
    for (let word = 0; word < BLOCK_WORDS; word++)
      if ((this.words[block + word]! & bitOf(hash, word)) === 0) return false;
    return true;
  }
}

function bitOf(hash: number, word: number): number {
  return 1 << (Math.imul(hash, SALTS[word]!) >>> 27);
}
