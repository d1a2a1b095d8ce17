/**
 * A Bloom filter of a slot's keys that are not in the buffer pool. A key that is neither cached nor in
 * the filter does not exist, so inserting a new key needs no read from the storage engine.
 *
 * The filter grows by adding stages, each larger than the last (a scalable Bloom filter). A key sets eight bits
 * within one 32-byte block of a stage, so a lookup costs one cache miss per stage. Keys are given by their `hashName`.
 */
import { mix } from './name-hash.js';

const BLOCK_WORDS = 8;
const BLOCK_BYTES = 4 * BLOCK_WORDS;
/** This gives 0.03% of false positives per stage. Each costs a lookup in the storage engine. */
const BITS_PER_KEY = 20;
/** A stage that has no room for a successor is filled further, to about 1% of false positives. */
const BITS_PER_KEY_MIN = 10;
/** Each stage costs a cache miss, so the first one takes this share of the limit, within these bounds. */
const FIRST_STAGE = { share: 1 / 13, bytesMin: 32 * 1024, bytesMax: 2 * 1024 * 1024 };
const GROWTH = 3;
const RULED_OUT_CELLS = 4096;
const scratchBits = new Int32Array(RULED_OUT_CELLS);
const scratchBlocks = new Int32Array(RULED_OUT_CELLS);
const scratchWords = new Int32Array(RULED_OUT_CELLS);
const scratchMatches = new Int32Array(RULED_OUT_CELLS);

export class KeyFilter {
  private readonly stages: Int32Array[] = [];
  /** The number of keys that still fit into the last stage. */
  private room = 0;
  private isOverfilled = false;
  /** A direct-mapped cache of hashes that `ruleOut` has not found, and that have not been added since. */
  private ruledOut: Int32Array | undefined;
  bytes = 0;
  /** The halves of a split slot keep sharing its filter, because the keys of one are only false positives to the other. */
  readonly users = new Set<{ readonly policy: { readonly filterBytesMax: number } }>();

  /** Returns a filter with room for at least 1.5 times these keys, or undefined if it would exceed `bytesMax`. */
  static forKeys(keys: number, bytesMax: number): KeyFilter | undefined {
    if (BLOCK_BYTES + (1.5 * keys * BITS_PER_KEY_MIN) / 8 > bytesMax) return undefined;
    const filter = new KeyFilter();
    filter.addStage(Math.min(bytesMax, BLOCK_BYTES + (2 * keys * BITS_PER_KEY) / 8));
    return filter;
  }

  get isFull(): boolean {
    return this.room === 0;
  }

  /** Returns false, without adding the key, if the filter would have to grow beyond `bytesMax`. `isNew` saves a lookup. */
  add(hash: number, bytesMax: number, isNew = false): boolean {
    if (this.isRuledOut(hash)) this.ruledOut![hash & (RULED_OUT_CELLS - 1)] = 0;
    if (!isNew && this.mayContain(hash)) return true;
    if (this.isFull && !this.grow(bytesMax)) return false;
    this.room--;
    const stage = this.stages[this.stages.length - 1]!;
    const block = blockOf(stage, hash);
    setBits(stage, block, mix(hash));
    setBits(stage, block + BLOCK_WORDS / 2, mix(mix(hash)));
    return true;
  }

  mayContain(hash: number): boolean {
    if (this.isRuledOut(hash)) return false;
    const { stages } = this;
    const bits = mix(hash);
    // The last stages have most of the keys.
    for (let at = stages.length - 1; at >= 0; at--) {
      const stage = stages[at]!;
      const block = blockOf(stage, hash);
      // Half a block nearly always decides. The branch is thus predictable, and the CPU fetches all blocks at once.
      if (hasBits(stage, block, bits) && hasBits(stage, block + BLOCK_WORDS / 2, mix(bits))) return true;
    }
    return false;
  }

  /** Prepares the next lookups of these keys. In one short loop for each stage, their CPU cache misses overlap. */
  ruleOut(hashes: Int32Array): void {
    if (this.bytes <= FIRST_STAGE.bytesMin) return;
    this.ruledOut ??= new Int32Array(RULED_OUT_CELLS);
    const count = Math.min(hashes.length, RULED_OUT_CELLS);
    for (let at = 0; at < count; at++) scratchBits[at] = mix(hashes[at]!);
    scratchMatches.fill(0, 0, count);
    for (const stage of this.stages) matchAll(stage, hashes, count);
    for (let at = 0; at < count; at++)
      if (scratchMatches[at] === 0) this.ruledOut[hashes[at]! & (RULED_OUT_CELLS - 1)] = hashes[at]!;
  }

  private isRuledOut(hash: number): boolean {
    return this.ruledOut !== undefined && this.ruledOut[hash & (RULED_OUT_CELLS - 1)] === hash;
  }

  private grow(bytesMax: number): boolean {
    const lastBytes = this.stages.at(-1)?.byteLength ?? 0;
    const shareBytes = Number.isFinite(bytesMax)
      ? Math.min(FIRST_STAGE.bytesMax, FIRST_STAGE.share * bytesMax)
      : 0;
    const bytes = Math.min(
      Math.max(FIRST_STAGE.bytesMin, shareBytes, GROWTH * lastBytes),
      bytesMax - this.bytes,
    );
    if (bytes < Math.max(BLOCK_BYTES, lastBytes / 2)) {
      if (this.isOverfilled || lastBytes === 0) return false;
      this.isOverfilled = true;
      this.room = Math.floor((8 * lastBytes) / BITS_PER_KEY_MIN - (8 * lastBytes) / BITS_PER_KEY);
      return true;
    }
    this.addStage(bytes);
    return true;
  }

  private addStage(bytes: number): void {
    this.isOverfilled = false;
    const stage = new Int32Array(Math.floor(bytes / BLOCK_BYTES) * BLOCK_WORDS);
    this.stages.push(stage);
    this.bytes += stage.byteLength;
    this.room = Math.floor((8 * stage.byteLength) / BITS_PER_KEY);
  }
}

/** Marks the hashes that may be in a stage in `scratchMatches`. */
function matchAll(stage: Int32Array, hashes: Int32Array, count: number): void {
  for (let at = 0; at < count; at++) scratchBlocks[at] = blockOf(stage, hashes[at]!);
  // This loop only brings the blocks into the CPU's cache. The shorter it is, the more misses overlap.
  for (let at = 0; at < count; at++) scratchWords[at] = stage[scratchBlocks[at]!]!;
  for (let at = 0; at < count; at++)
    scratchMatches[at]! |= hasBits(stage, scratchBlocks[at]!, scratchBits[at]!);
}

function blockOf(stage: Int32Array, hash: number): number {
  return ((hash >>> 1) * 2 ** -31 * stage.length) & -BLOCK_WORDS;
}

function setBits(stage: Int32Array, at: number, bits: number): void {
  for (let word = 0; word < BLOCK_WORDS / 2; word++) stage[at + word]! |= 1 << (bits >> (8 * word));
}

/** Returns 1 if each of four words has its bit. Each byte of `bits` selects one, because a shift uses its count modulo 32. */
function hasBits(stage: Int32Array, at: number, bits: number): number {
  const low = (stage[at]! >> bits) & (stage[at + 1]! >> (bits >> 8));
  const high = (stage[at + 2]! >> (bits >> 16)) & (stage[at + 3]! >> (bits >> 24));
  return low & high & 1;
}
