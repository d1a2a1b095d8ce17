/**
 * Bloom filters that grow, bit for bit as Redis has them: a chain of *links*, each a filter of its own for more elements than the one before,
 * and with half its share of errors. An element is in the chain if it is in any link, and is added to the last.
 *
 * A value's head is what BF.SCANDUMP gives first; behind it lie the links' bits, one link after the other. All numbers have their lowest byte first.
 *
 *   head  u64 elements | u32 links | u32 options | u32 growth | links
 *   link  u64 bytes | u64 bits | u64 elements | f64 error | f64 bits an element | u32 hashes | u64 capacity | u8 log2 of the bits, or 0
 */
import type { EditableSparseBytes, SparseBytes } from '../../slot/model/txn.js';
import { murmur32, murmur64 } from '../util/murmur.js';
import type { Word64 } from '../util/word64.js';
import { logarithm } from './logarithm.js';
import { mod64 } from './mod64.js';
import { filterBytesMax } from './size-limits.js';

const OPTIONS = { exactBits: 1, isLog: 2, wideHash: 4, fixed: 8 } as const;
const ALL_OPTIONS = 15;
const HEADER_BYTES = 20;
const LINK_BYTES = 53;
/** Where a link has what. */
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

/** As Redis has them: not the nearest ones. */
const LN2 = 693147180559945e-15;
const LN2_SQUARED = 0.480453013918201;
const TIGHTENING = 0.5;
const WORD_BITS = 64;
const BYTE_BITS = 8;
const LOG_MAX = 63;

const [SEED_HIGH, SEED_LOW] = [0xc6a4a793, 0x5bd1e995];
const NARROW_SEED = 0x9747b28c;

export interface Link {
  readonly bytes: number;
  readonly bits: number;
  readonly size: number;
  readonly error: number;
  readonly bitsPerElement: number;
  readonly hashes: number;
  readonly capacity: number;
  readonly log: number;
}

/** What it takes to find an element's bits in a link. */
type LinkShape = Pick<Link, 'bytes' | 'bits' | 'hashes' | 'log'>;

export interface BloomOptions {
  readonly capacity: number;
  readonly error: number;
  readonly expansion: number;
  readonly isNonScaling: boolean;
}

/** undefined: it would be too large. */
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

/** Without the checks of `readUInt32LE`, which took a tenth of the time of BF.ADD. `isValidBloomHeader` has checked the length. */
function read32(bytes: Buffer, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
}

function writeUint64(bytes: Buffer, at: number, value: number): void {
  bytes.writeUInt32LE(value % 4294967296, at);
  bytes.writeUInt32LE(Math.floor(value / 4294967296), at + 4);
}

/** undefined: the first link would be too large. */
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

/** What Redis' own checks say of a head that comes from elsewhere, and that the filter isn't too large. */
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

  /** Bytes of all links' bits together. */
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

  /** One element more in the last link. */
  withAddedElement(): BloomHeader {
    const head = Buffer.from(this.head);
    const at = linkOffset(this.linkCount - 1) + LINK_OFFSETS.size;
    writeUint64(head, 0, this.size + 1);
    writeUint64(head, at, readUint64(head, at) + 1);
    return new BloomHeader(head);
  }

  /** undefined: it would be too large. */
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
 * The places of an element's bits, one after the other: `first + n * second` in 64 bits, and what is left of it when divided by the number of
 * bits. Most links don't have the element, and lack one of its first bits: the other places are never worked out.
 */
class BitPositions {
  position: number;
  private readonly divisor: number;
  private high: number;
  private low: number;
  private step: number | undefined;
  /** What is lost of a sum beyond 64 bits. */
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

/** The bytes of the run that an element's bits in a link lie in. */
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

/** Whether an element is in a link that begins at `from`. */
function linkContains(link: LinkShape, from: number, bytes: SparseBytes, hashes: Hashes): boolean {
  const positions = new BitPositions(link, hashes);
  for (let remaining = link.hashes; remaining > 0; remaining--, positions.next())
    if ((bytes.at(byteOffset(positions, from)) & (1 << (positions.position & 7))) === 0) return false;
  return true;
}

/** Begins with the last link, as most elements are there. */
function anyLinkContains(chain: BloomHeader, bytes: SparseBytes, hashes: Hashes): boolean {
  const { isLoaded } = bytes;
  let from = chain.bytes;
  for (let i = chain.linkCount - 1; i >= 0; i--) {
    const link = chain.shapeAt(i);
    from -= link.bytes;
    if (!isLoaded) bytes.prefetch(byteOffsets(link, from, hashes));
    if (linkContains(link, from, bytes, hashes)) return true;
  }
  return false;
}

export function bloomContains(chain: BloomHeader, bytes: SparseBytes, element: Buffer): boolean {
  return anyLinkContains(chain, bytes, hashElement(element, chain.hasWideHash));
}

export type AddResult = { readonly chain: BloomHeader; readonly isNew: boolean } | 'full' | 'too large';

/** Changes `bytes`, which is for the caller to save with the head that this answers. */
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

/** In the last link. */
function setBits(chain: BloomHeader, bytes: EditableSparseBytes, hashes: Hashes): void {
  const link = chain.shapeAt(chain.linkCount - 1);
  const from = chain.bytes - link.bytes;
  const positions = new BitPositions(link, hashes);
  for (let remaining = link.hashes; remaining > 0; remaining--, positions.next()) {
    const at = byteOffset(positions, from);
    const byte = bytes.at(at);
    const bit = 1 << (positions.position & 7);
    // Up to half of the bits are set already, and their pages need not be written.
    if ((byte & bit) === 0) bytes.set(at, byte | bit);
  }
}
