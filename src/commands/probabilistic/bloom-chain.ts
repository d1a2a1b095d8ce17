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
import { remainderOf } from './mod64.js';
import { filterBytesMax } from './size-limits.js';

const OPTIONS = { exactBits: 1, isLog: 2, wideHash: 4, fixed: 8 } as const;
const ALL_OPTIONS = 15;
const HEAD_BYTES = 20;
const LINK_BYTES = 53;
/** Where a link has what. */
const AT = {
  bytes: 0,
  bits: 8,
  size: 16,
  error: 24,
  bitsEach: 32,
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
  readonly bitsEach: number;
  readonly hashes: number;
  readonly capacity: number;
  readonly log: number;
}

/** What it takes to find an element's bits in a link. */
type Shape = Pick<Link, 'bytes' | 'bits' | 'hashes' | 'log'>;

export interface Plan {
  readonly capacity: number;
  readonly error: number;
  readonly growth: number;
  readonly isFixed: boolean;
}

/** undefined: it would be too large. */
function linkFor(capacity: number, error: number): Link | undefined {
  const bitsEach = Math.abs(logarithm(error) / LN2_SQUARED);
  const wanted = Math.max(1, Math.floor(capacity * bitsEach));
  const bytes = Math.ceil(wanted / WORD_BITS) * (WORD_BITS / BYTE_BITS);
  if (bytes > filterBytesMax) return undefined;
  const hashes = Math.ceil(LN2 * bitsEach);
  return { bytes, bits: bytes * BYTE_BITS, size: 0, error, bitsEach, hashes, capacity, log: 0 };
}

function encodeLink(link: Link): Buffer {
  const out = Buffer.alloc(LINK_BYTES);
  for (const name of ['bytes', 'bits', 'size', 'capacity'] as const) writeCount(out, AT[name], link[name]);
  out.writeDoubleLE(link.error, AT.error);
  out.writeDoubleLE(link.bitsEach, AT.bitsEach);
  out.writeUInt32LE(link.hashes, AT.hashes);
  out[AT.log] = link.log;
  return out;
}

function readCount(bytes: Buffer, at: number): number {
  return read32(bytes, at) + read32(bytes, at + 4) * 4294967296;
}

/** Without the checks of `readUInt32LE`, which took a tenth of the time of BF.ADD. `isSoundHead` has checked the length. */
function read32(bytes: Buffer, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
}

function writeCount(bytes: Buffer, at: number, value: number): void {
  bytes.writeUInt32LE(value % 4294967296, at);
  bytes.writeUInt32LE(Math.floor(value / 4294967296), at + 4);
}

/** undefined: the first link would be too large. */
export function headFor({ capacity, error, growth, isFixed }: Plan): Buffer | undefined {
  const link = linkFor(capacity, isFixed ? error : error * TIGHTENING);
  if (link === undefined) return undefined;
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeUInt32LE(1, 8);
  head.writeUInt32LE(OPTIONS.exactBits | OPTIONS.wideHash | (isFixed ? OPTIONS.fixed : 0), 12);
  head.writeUInt32LE(growth, 16);
  return Buffer.concat([head, encodeLink(link)]);
}

export function headOfParts(size: number, options: number, growth: number, links: readonly Link[]): Buffer {
  const head = Buffer.alloc(HEAD_BYTES);
  writeCount(head, 0, size);
  [links.length, options, growth].forEach((value, i) => void head.writeUInt32LE(value >>> 0, 8 + 4 * i));
  return Buffer.concat([head, ...links.map(encodeLink)]);
}

/** What Redis' own checks say of a head that comes from elsewhere, and that the filter isn't too large. */
export function isSoundHead(head: Buffer): boolean {
  if (head.length <= HEAD_BYTES || (head.length - HEAD_BYTES) % LINK_BYTES !== 0) return false;
  const chain = new BloomHead(head);
  if (head.length !== HEAD_BYTES + chain.count * LINK_BYTES) return false;
  const { links } = chain;
  const sizes = links.reduce((sum, { size }) => sum + size, 0);
  return (
    links.every(isSoundLink) &&
    chain.bytes <= filterBytesMax &&
    (chain.options & ~ALL_OPTIONS) === 0 &&
    chain.size === sizes
  );
}

export function isSoundLink({ error, log, bits, bytes, hashes, bitsEach }: Link): boolean {
  return (
    error > 0 &&
    error < 1 &&
    log <= LOG_MAX &&
    (log === 0 || bits >= 2 ** log) &&
    bits > 0 &&
    bits === bytes * BYTE_BITS &&
    hashes === Math.ceil(LN2 * bitsEach)
  );
}

export class BloomHead {
  constructor(readonly head: Buffer) {}

  get size(): number {
    return readCount(this.head, 0);
  }

  get count(): number {
    return read32(this.head, 8);
  }

  get options(): number {
    return this.head.readUInt32LE(12);
  }

  get growth(): number {
    return this.head.readUInt32LE(16);
  }

  get isFixed(): boolean {
    return (this.options & OPTIONS.fixed) !== 0;
  }

  get hasWideHash(): boolean {
    return (this.options & OPTIONS.wideHash) !== 0;
  }

  get links(): readonly Link[] {
    return Array.from({ length: this.count }, (_, i) => this.linkAt(i));
  }

  /** Bytes of all links' bits together. */
  get bytes(): number {
    let bytes = 0;
    for (let i = 0; i < this.count; i++) bytes += readCount(this.head, startOf(i) + AT.bytes);
    return bytes;
  }

  get capacity(): number {
    return this.links.reduce((sum, { capacity }) => sum + capacity, 0);
  }

  linkAt(i: number): Link {
    const { head } = this;
    const at = startOf(i);
    return {
      bytes: readCount(head, at + AT.bytes),
      bits: readCount(head, at + AT.bits),
      size: readCount(head, at + AT.size),
      error: head.readDoubleLE(at + AT.error),
      bitsEach: head.readDoubleLE(at + AT.bitsEach),
      hashes: head.readUInt32LE(at + AT.hashes),
      capacity: readCount(head, at + AT.capacity),
      log: head[at + AT.log]!,
    };
  }

  shapeAt(i: number): Shape {
    const { head } = this;
    const at = startOf(i);
    const bytes = readCount(head, at + AT.bytes);
    return { bytes, bits: bytes * BYTE_BITS, hashes: read32(head, at + AT.hashes), log: head[at + AT.log]! };
  }

  get isFull(): boolean {
    const at = startOf(this.count - 1);
    return readCount(this.head, at + AT.size) >= readCount(this.head, at + AT.capacity);
  }

  /** One element more in the last link. */
  withOneMore(): BloomHead {
    const head = Buffer.from(this.head);
    const at = startOf(this.count - 1) + AT.size;
    writeCount(head, 0, this.size + 1);
    writeCount(head, at, readCount(head, at) + 1);
    return new BloomHead(head);
  }

  /** undefined: it would be too large. */
  withOneLinkMore(): BloomHead | undefined {
    const last = this.linkAt(this.count - 1);
    const link = linkFor(last.capacity * this.growth, last.error * TIGHTENING);
    if (link === undefined || this.bytes + link.bytes > filterBytesMax) return undefined;
    const head = Buffer.concat([this.head, encodeLink(link)]);
    head.writeUInt32LE(this.count + 1, 8);
    return new BloomHead(head);
  }
}

function startOf(link: number): number {
  return HEAD_BYTES + link * LINK_BYTES;
}

interface Hashes {
  readonly first: Word64;
  readonly second: Word64;
}

function hashesOf(element: Buffer, isWide: boolean): Hashes {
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
class PlaceWalk {
  place: number;
  private readonly divisor: number;
  private high: number;
  private low: number;
  private step: number | undefined;
  /** What is lost of a sum beyond 64 bits. */
  private lost: number | undefined;

  constructor(
    { bits, log }: Shape,
    private readonly hashes: Hashes,
  ) {
    const { high, low } = hashes.first;
    this.high = high >>> 0;
    this.low = low >>> 0;
    this.divisor = log > 0 ? 2 ** log : bits;
    this.place = remainderOf(high, low, this.divisor);
  }

  next(): void {
    const { divisor } = this;
    const { high, low } = this.hashes.second;
    this.step ??= remainderOf(high, low, divisor);
    this.low += low >>> 0;
    const carry = this.low > 0xffffffff ? 1 : 0;
    if (carry > 0) this.low -= 4294967296;
    this.high += (high >>> 0) + carry;
    let place = this.place + this.step;
    if (this.high > 0xffffffff) {
      this.high -= 4294967296;
      this.lost ??= (remainderOf(0xffffffff, 0xffffffff, divisor) + 1) % divisor;
      place -= this.lost;
    }
    if (place >= divisor) place -= divisor;
    else if (place < 0) place += divisor;
    this.place = place;
  }
}

/** The bytes of the run that an element's bits in a link lie in. */
function bytesFor(link: Shape, from: number, hashes: Hashes): number[] {
  const walk = new PlaceWalk(link, hashes);
  const places: number[] = [];
  for (let left = link.hashes; left > 0; left--, walk.next()) places.push(byteOf(walk, from));
  return places;
}

function byteOf({ place }: PlaceWalk, from: number): number {
  return from + Math.floor(place / BYTE_BITS);
}

/** Whether an element is in a link that begins at `from`. */
function isIn(link: Shape, from: number, bytes: SparseBytes, hashes: Hashes): boolean {
  const walk = new PlaceWalk(link, hashes);
  for (let left = link.hashes; left > 0; left--, walk.next())
    if ((bytes.at(byteOf(walk, from)) & (1 << (walk.place & 7))) === 0) return false;
  return true;
}

/** Begins with the last link, as most elements are there. */
function isInAny(chain: BloomHead, bytes: SparseBytes, hashes: Hashes): boolean {
  const { isLoaded } = bytes;
  let from = chain.bytes;
  for (let i = chain.count - 1; i >= 0; i--) {
    const link = chain.shapeAt(i);
    from -= link.bytes;
    if (!isLoaded) bytes.prefetch(bytesFor(link, from, hashes));
    if (isIn(link, from, bytes, hashes)) return true;
  }
  return false;
}

export function holds(chain: BloomHead, bytes: SparseBytes, element: Buffer): boolean {
  return isInAny(chain, bytes, hashesOf(element, chain.hasWideHash));
}

export type Added = { readonly chain: BloomHead; readonly isNew: boolean } | 'full' | 'too large';

/** Changes `bytes`, which is for the caller to save with the head that this answers. */
export function addTo(chain: BloomHead, bytes: EditableSparseBytes, element: Buffer): Added {
  const hashes = hashesOf(element, chain.hasWideHash);
  if (isInAny(chain, bytes, hashes)) return { chain, isNew: false };
  const { isFull } = chain;
  if (isFull && chain.isFixed) return 'full';
  const roomy = isFull ? chain.withOneLinkMore() : chain;
  if (roomy === undefined) return 'too large';
  setBits(roomy, bytes, hashes);
  return { chain: roomy.withOneMore(), isNew: true };
}

/** In the last link. */
function setBits(chain: BloomHead, bytes: EditableSparseBytes, hashes: Hashes): void {
  const link = chain.shapeAt(chain.count - 1);
  const from = chain.bytes - link.bytes;
  const walk = new PlaceWalk(link, hashes);
  for (let left = link.hashes; left > 0; left--, walk.next()) {
    const at = byteOf(walk, from);
    const byte = bytes.at(at);
    const bit = 1 << (walk.place & 7);
    // Up to half of the bits are set already, and their pages need not be written.
    if ((byte & bit) === 0) bytes.set(at, byte | bit);
  }
}
