/**
 * Scalable Bloom filters, bit-for-bit compatible with RedisBloom. A filter is a chain of *links*. Each link
 * is a plain Bloom filter with `expansion` times the capacity of the previous link and half its error rate. A
 * lookup checks all links, and an insert goes into the last one.
 *
 * A value consists of a header, which is also the first chunk that BF.SCANDUMP returns, followed by the bit
 * arrays of the links. All numbers are little-endian.
 *
 * - header: u64 elements | u32 link count | u32 options | u32 expansion | links
 * - link: u64 bytes | u64 bits | u64 elements | f64 error rate | f64 bits per element | u32 hashes | u64
 *   capacity | u8 log2(bits), or 0
 */
import type { EditableSparseBytes, SparseBytes } from '../../slot/model/txn.js';
import { murmur32, murmur64 } from '../util/murmur.js';
import type { Word64 } from '../util/word64.js';
import { logarithm } from './logarithm.js';
import { mod64 } from './mod64.js';
import { filterBytesMax } from './size-limits.js';

/**
 * RedisBloom's option bits. `exactBits` means that a link's size is not rounded up to a power of two,
 * `wideHash` selects 64-bit hashes instead of 32-bit ones, and `fixed` marks a filter that never adds a link
 * (NONSCALING).
 */
const OPTIONS = { exactBits: 1, isLog: 2, wideHash: 4, fixed: 8 } as const;
const ALL_OPTIONS = 15;
const HEADER_BYTES = 20;
const LINK_BYTES = 53;
/** The byte offset of each field within an encoded link. */
const LINK_OFFSETS = {
  bytes: 0,
  bits: 8,
  size: 16,
  error: 24,
  bitsPerElement: 32,
  hashes: 40,
  capacity: 44,
  log: 52,
} as const;

/** These constants must match Redis' values exactly, although they are not the closest doubles. */
const LN2 = 693147180559945e-15;
const LN2_SQUARED = 0.480453013918201;
/** The factor by which the error rate shrinks from one link to the next. */
const TIGHTENING = 0.5;
const WORD_BITS = 64;
const BYTE_BITS = 8;
const LOG_MAX = 63;

const [SEED_HIGH, SEED_LOW] = [0xc6a4a793, 0x5bd1e995];
const NARROW_SEED = 0x9747b28c;

export interface Link {
  readonly bytes: number;
  readonly bits: number;
  /** The number of elements added to this link. */
  readonly size: number;
  readonly error: number;
  readonly bitsPerElement: number;
  readonly hashes: number;
  readonly capacity: number;
  /** If not 0, bit positions are reduced modulo 2^log instead of modulo `bits`. */
  readonly log: number;
}

/** The fields needed to locate an element's bits in a link. */
type LinkShape = Pick<Link, 'bytes' | 'bits' | 'hashes' | 'log'>;

export interface BloomOptions {
  readonly capacity: number;
  readonly error: number;
  readonly expansion: number;
  readonly isNonScaling: boolean;
}

/** Returns an empty link, or undefined if it would exceed the size limit. */
function createLink(capacity: number, error: number): Link | undefined {
  const bitsPerElement = Math.abs(logarithm(error) / LN2_SQUARED);
  const minBits = Math.max(1, Math.floor(capacity * bitsPerElement));
  const bytes = Math.ceil(minBits / WORD_BITS) * (WORD_BITS / BYTE_BITS);
  if (bytes > filterBytesMax) return undefined;
  const hashes = Math.ceil(LN2 * bitsPerElement);
  return { bytes, bits: bytes * BYTE_BITS, size: 0, error, bitsPerElement, hashes, capacity, log: 0 };
}

function encodeLink(link: Link): Buffer {
  const out = Buffer.alloc(LINK_BYTES);
  for (const name of ['bytes', 'bits', 'size', 'capacity'] as const)
    writeUint64(out, LINK_OFFSETS[name], link[name]);
  out.writeDoubleLE(link.error, LINK_OFFSETS.error);
  out.writeDoubleLE(link.bitsPerElement, LINK_OFFSETS.bitsPerElement);
  out.writeUInt32LE(link.hashes, LINK_OFFSETS.hashes);
  out[LINK_OFFSETS.log] = link.log;
  return out;
}

function readUint64(bytes: Buffer, at: number): number {
  return read32(bytes, at) + read32(bytes, at + 4) * 4294967296;
}

/**
 * Reads a little-endian u32 without the bounds checks of `readUInt32LE`, which took 10% of the time of
 * BF.ADD. `isValidBloomHeader` has already checked the length.
 */
function read32(bytes: Buffer, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
}

function writeUint64(bytes: Buffer, at: number, value: number): void {
  bytes.writeUInt32LE(value % 4294967296, at);
  bytes.writeUInt32LE(Math.floor(value / 4294967296), at + 4);
}

/** Returns the header of a new filter, or undefined if its first link would exceed the size limit. */
export function createBloomHeader({
  capacity,
  error,
  expansion,
  isNonScaling,
}: BloomOptions): Buffer | undefined {
  const link = createLink(capacity, isNonScaling ? error : error * TIGHTENING);
  if (link === undefined) return undefined;
  const head = Buffer.alloc(HEADER_BYTES);
  head.writeUInt32LE(1, 8);
  head.writeUInt32LE(OPTIONS.exactBits | OPTIONS.wideHash | (isNonScaling ? OPTIONS.fixed : 0), 12);
  head.writeUInt32LE(expansion, 16);
  return Buffer.concat([head, encodeLink(link)]);
}

export function encodeBloomHeader(
  size: number,
  options: number,
  expansion: number,
  links: readonly Link[],
): Buffer {
  const head = Buffer.alloc(HEADER_BYTES);
  writeUint64(head, 0, size);
  [links.length, options, expansion].forEach((value, i) => void head.writeUInt32LE(value >>> 0, 8 + 4 * i));
  return Buffer.concat([head, ...links.map(encodeLink)]);
}

/** Validates a header from an external source. Applies Redis' own checks and the size limit. */
export function isValidBloomHeader(head: Buffer): boolean {
  if (head.length <= HEADER_BYTES || (head.length - HEADER_BYTES) % LINK_BYTES !== 0) return false;
  const chain = new BloomHeader(head);
  if (head.length !== HEADER_BYTES + chain.linkCount * LINK_BYTES) return false;
  const { links } = chain;
  const sizes = links.reduce((sum, { size }) => sum + size, 0);
  return (
    links.every(isValidLink) &&
    chain.bytes <= filterBytesMax &&
    (chain.options & ~ALL_OPTIONS) === 0 &&
    chain.size === sizes
  );
}

export function isValidLink({ error, log, bits, bytes, hashes, bitsPerElement }: Link): boolean {
  return (
    error > 0 &&
    error < 1 &&
    log <= LOG_MAX &&
    (log === 0 || bits >= 2 ** log) &&
    bits > 0 &&
    bits === bytes * BYTE_BITS &&
    hashes === Math.ceil(LN2 * bitsPerElement)
  );
}

export class BloomHeader {
  constructor(readonly head: Buffer) {}

  get size(): number {
    return readUint64(this.head, 0);
  }

  get linkCount(): number {
    return read32(this.head, 8);
  }

  get options(): number {
    return this.head.readUInt32LE(12);
  }

  get expansion(): number {
    return this.head.readUInt32LE(16);
  }

  get isNonScaling(): boolean {
    return (this.options & OPTIONS.fixed) !== 0;
  }

  get hasWideHash(): boolean {
    return (this.options & OPTIONS.wideHash) !== 0;
  }

  get links(): readonly Link[] {
    return Array.from({ length: this.linkCount }, (_, i) => this.linkAt(i));
  }

  /** The total size of the bit arrays of all links. */
  get bytes(): number {
    let bytes = 0;
    for (let i = 0; i < this.linkCount; i++)
      bytes += readUint64(this.head, linkOffset(i) + LINK_OFFSETS.bytes);
    return bytes;
  }

  get capacity(): number {
    return this.links.reduce((sum, { capacity }) => sum + capacity, 0);
  }

  linkAt(i: number): Link {
    const { head } = this;
    const at = linkOffset(i);
    return {
      bytes: readUint64(head, at + LINK_OFFSETS.bytes),
      bits: readUint64(head, at + LINK_OFFSETS.bits),
      size: readUint64(head, at + LINK_OFFSETS.size),
      error: head.readDoubleLE(at + LINK_OFFSETS.error),
      bitsPerElement: head.readDoubleLE(at + LINK_OFFSETS.bitsPerElement),
      hashes: head.readUInt32LE(at + LINK_OFFSETS.hashes),
      capacity: readUint64(head, at + LINK_OFFSETS.capacity),
      log: head[at + LINK_OFFSETS.log]!,
    };
  }

  shapeAt(i: number): LinkShape {
    const { head } = this;
    const at = linkOffset(i);
    const bytes = readUint64(head, at + LINK_OFFSETS.bytes);
    return {
      bytes,
      bits: bytes * BYTE_BITS,
      hashes: read32(head, at + LINK_OFFSETS.hashes),
      log: head[at + LINK_OFFSETS.log]!,
    };
  }

  get isFull(): boolean {
    const at = linkOffset(this.linkCount - 1);
    return readUint64(this.head, at + LINK_OFFSETS.size) >= readUint64(this.head, at + LINK_OFFSETS.capacity);
  }

  /** Returns a header that counts one more element in the last link. */
  withAddedElement(): BloomHeader {
    const head = Buffer.from(this.head);
    const at = linkOffset(this.linkCount - 1) + LINK_OFFSETS.size;
    writeUint64(head, 0, this.size + 1);
    writeUint64(head, at, readUint64(head, at) + 1);
    return new BloomHeader(head);
  }

  /** Returns a header with one more link, or undefined if the filter would exceed the size limit. */
  withAddedLink(): BloomHeader | undefined {
    const last = this.linkAt(this.linkCount - 1);
    const link = createLink(last.capacity * this.expansion, last.error * TIGHTENING);
    if (link === undefined || this.bytes + link.bytes > filterBytesMax) return undefined;
    const head = Buffer.concat([this.head, encodeLink(link)]);
    head.writeUInt32LE(this.linkCount + 1, 8);
    return new BloomHeader(head);
  }
}

function linkOffset(link: number): number {
  return HEADER_BYTES + link * LINK_BYTES;
}

interface Hashes {
  readonly first: Word64;
  readonly second: Word64;
}

function hashElement(element: Buffer, isWide: boolean): Hashes {
  if (isWide) {
    const first = murmur64(element, SEED_HIGH, SEED_LOW);
    return { first, second: murmur64(element, first.high, first.low) };
  }
  const first = murmur32(element, NARROW_SEED);
  return {
    first: { high: 0, low: first } as Word64,
    second: { high: 0, low: murmur32(element, first) } as Word64,
  };
}

/**
 * Iterates over the bit positions of an element: `first + n * second` modulo 2^64, and then modulo the number
 * of bits. Positions are computed lazily, because most links don't contain the element and fail on one of the
 * first bits.
 */
class BitPositions {
  position: number;
  private readonly divisor: number;
  private high: number;
  private low: number;
  private step: number | undefined;
  /** 2^64 modulo `divisor`: the correction to apply when the sum overflows 64 bits. */
  private overflow: number | undefined;

  constructor(
    { bits, log }: LinkShape,
    private readonly hashes: Hashes,
  ) {
    const { high, low } = hashes.first;
    this.high = high >>> 0;
    this.low = low >>> 0;
    this.divisor = log > 0 ? 2 ** log : bits;
    this.position = mod64(high, low, this.divisor);
  }

  next(): void {
    const { divisor } = this;
    const { high, low } = this.hashes.second;
    this.step ??= mod64(high, low, divisor);
    this.low += low >>> 0;
    const carry = this.low > 0xffffffff ? 1 : 0;
    if (carry > 0) this.low -= 4294967296;
    this.high += (high >>> 0) + carry;
    let position = this.position + this.step;
    if (this.high > 0xffffffff) {
      this.high -= 4294967296;
      this.overflow ??= (mod64(0xffffffff, 0xffffffff, divisor) + 1) % divisor;
      position -= this.overflow;
    }
    if (position >= divisor) position -= divisor;
    else if (position < 0) position += divisor;
    this.position = position;
  }
}

/** Returns the offsets of the bytes that hold an element's bits, in a link that starts at offset `from`. */
function byteOffsets(link: LinkShape, from: number, hashes: Hashes): number[] {
  const positions = new BitPositions(link, hashes);
  const offsets: number[] = [];
  for (let remaining = link.hashes; remaining > 0; remaining--, positions.next())
    offsets.push(byteOffset(positions, from));
  return offsets;
}

function byteOffset({ position }: BitPositions, from: number): number {
  return from + Math.floor(position / BYTE_BITS);
}

/** Returns whether all of an element's bits are set in a link that starts at offset `from`. */
function linkContains(link: LinkShape, from: number, bytes: SparseBytes, hashes: Hashes): boolean {
  bytes.expect(() => byteOffsets(link, from, hashes));
  const positions = new BitPositions(link, hashes);
  for (let remaining = link.hashes; remaining > 0; remaining--, positions.next())
    if ((bytes.at(byteOffset(positions, from)) & (1 << (positions.position & 7))) === 0) return false;
  return true;
}

/** Checks the links from last to first, because the last link holds the most elements. */
function anyLinkContains(chain: BloomHeader, bytes: SparseBytes, hashes: Hashes): boolean {
  let from = chain.bytes;
  for (let i = chain.linkCount - 1; i >= 0; i--) {
    const link = chain.shapeAt(i);
    from -= link.bytes;
    if (linkContains(link, from, bytes, hashes)) return true;
  }
  return false;
}

export function bloomContains(chain: BloomHeader, bytes: SparseBytes, element: Buffer): boolean {
  return anyLinkContains(chain, bytes, hashElement(element, chain.hasWideHash));
}

export type AddResult = { readonly chain: BloomHeader; readonly isNew: boolean } | 'full' | 'too large';

/** Adds an element by modifying `bytes`. The caller must save the bytes together with the returned header. */
export function addToBloom(chain: BloomHeader, bytes: EditableSparseBytes, element: Buffer): AddResult {
  const hashes = hashElement(element, chain.hasWideHash);
  if (anyLinkContains(chain, bytes, hashes)) return { chain, isNew: false };
  const { isFull } = chain;
  if (isFull && chain.isNonScaling) return 'full';
  const expanded = isFull ? chain.withAddedLink() : chain;
  if (expanded === undefined) return 'too large';
  setBits(expanded, bytes, hashes);
  return { chain: expanded.withAddedElement(), isNew: true };
}

/** Sets an element's bits in the last link. */
function setBits(chain: BloomHeader, bytes: EditableSparseBytes, hashes: Hashes): void {
  const link = chain.shapeAt(chain.linkCount - 1);
  const from = chain.bytes - link.bytes;
  bytes.expect(() => byteOffsets(link, from, hashes));
  const positions = new BitPositions(link, hashes);
  for (let remaining = link.hashes; remaining > 0; remaining--, positions.next()) {
    const at = byteOffset(positions, from);
    const byte = bytes.at(at);
    const bit = 1 << (positions.position & 7);
    // Up to half of the bits are already set. Skipping them avoids dirtying their pages.
    if ((byte & bit) === 0) bytes.set(at, byte | bit);
  }
}
