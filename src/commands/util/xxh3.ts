/**
 * The 64-bit XXH3 hash without a seed, which Redis 8.4 uses as the digest of a string (see
 * github.com/Cyan4973/xxHash, doc/xxhash_spec.md).
 *
 * Inputs of up to 240 bytes need only a few multiplications and use BigInt. Longer inputs can be megabytes,
 * so their eight 64-bit accumulator lanes are each stored as two 32-bit halves.
 */
import { mulHigh } from './word64.js';

const SECRET = Buffer.from(
  'b8fe6c3923a44bbe7c01812cf721ad1cded46de9839097db7240a4a4b7b3671fcb79e64eccc0e578825ad07dccff7221' +
    'b8084674f743248ee03590e6813a264c3c2852bb91c300cb88d0658b1b532ea371644897a20df94e3819ef46a9deacd8' +
    'a8fa763fe39c343ff9dcbbc7c70b4f1d8a51e04bcdb45931c89f7ec9d9787364eac5ac8334d3ebc3c581a0fffa1363eb' +
    '170ddd51b7f0da49d316552629d4689e2b16be587d47a1fc8ff8b8d17ad031ce45cb3a8f95160428afd7fbcabb4b407e',
  'hex',
);

const PRIME32_1 = 0x9e3779b1;
const PRIME32 = [0x9e3779b1n, 0x85ebca77n, 0xc2b2ae3dn] as const;
const PRIME64 = [
  0x9e3779b185ebca87n,
  0xc2b2ae3d27d4eb4fn,
  0x165667b19e3779f9n,
  0x85ebca77c2b2ae63n,
  0x27d4eb2f165667c5n,
] as const;
const AVALANCHE = 0x165667919e3779f9n;
const MIX = 0x9fb21c651e98df25n;

const SHORT_MAX = 240;
const STRIPE_BYTES = 64;
const BLOCK_STRIPES = 16;
const LANES = 8;

const wrap = (value: bigint): bigint => BigInt.asUintN(64, value);
const xorShift = (value: bigint, bits: bigint): bigint => value ^ (value >> bits);
const rotateLeft = (value: bigint, bits: bigint): bigint => wrap(value << bits) | (value >> (64n - bits));
const secretAt = (at: number): bigint => SECRET.readBigUInt64LE(at);

/** Returns the XOR of the two halves of a 128-bit product. */
function multiplyFold(a: bigint, b: bigint): bigint {
  const product = a * b;
  return wrap(product) ^ (product >> 64n);
}

function avalanche(value: bigint): bigint {
  return xorShift(wrap(xorShift(value, 37n) * AVALANCHE), 32n);
}

export function xxh3(bytes: Buffer): bigint {
  const { length } = bytes;
  if (length > SHORT_MAX) return hashLong(bytes);
  if (length > 128) return hashUpTo240(bytes);
  if (length > 16) return hashUpTo128(bytes);
  return hashUpTo16(bytes);
}

function hashUpTo16(bytes: Buffer): bigint {
  const { length } = bytes;
  if (length > 8) {
    const low = bytes.readBigUInt64LE(0) ^ secretAt(24) ^ secretAt(32);
    const high = bytes.readBigUInt64LE(length - 8) ^ secretAt(40) ^ secretAt(48);
    return avalanche(wrap(BigInt(length) + byteSwap(low) + high + multiplyFold(low, high)));
  }
  if (length > 3) {
    const value = BigInt(bytes.readUInt32LE(length - 4)) + (BigInt(bytes.readUInt32LE(0)) << 32n);
    let mixed = value ^ secretAt(8) ^ secretAt(16);
    mixed = wrap((mixed ^ rotateLeft(mixed, 49n) ^ rotateLeft(mixed, 24n)) * MIX);
    mixed = wrap((mixed ^ ((mixed >> 35n) + BigInt(length))) * MIX);
    return xorShift(mixed, 28n);
  }
  if (length === 0) return xxh64Avalanche(secretAt(56) ^ secretAt(64));
  const [first, middle, last] = [bytes[0]!, bytes[length >> 1]!, bytes[length - 1]!];
  const combined = ((first << 16) | (middle << 24) | last | (length << 8)) >>> 0;
  return xxh64Avalanche(BigInt((combined ^ SECRET.readUInt32LE(0) ^ SECRET.readUInt32LE(4)) >>> 0));
}

/** Applies the final avalanche step of XXH64. */
function xxh64Avalanche(value: bigint): bigint {
  const once = xorShift(wrap(xorShift(value, 33n) * PRIME64[1]), 29n);
  return xorShift(wrap(once * PRIME64[2]), 32n);
}

function byteSwap(value: bigint): bigint {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64LE(value);
  return bytes.readBigUInt64BE();
}

function mix16(bytes: Buffer, at: number, secret: number): bigint {
  const low = bytes.readBigUInt64LE(at) ^ secretAt(secret);
  return multiplyFold(low, bytes.readBigUInt64LE(at + 8) ^ secretAt(secret + 8));
}

/** Hashes 17 to 128 bytes by mixing pairs of 16-byte blocks from both ends inward. */
function hashUpTo128(bytes: Buffer): bigint {
  const { length } = bytes;
  let sum = BigInt(length) * PRIME64[0];
  for (let pair = 0; pair * 32 < length; pair++) {
    sum += mix16(bytes, pair * 16, pair * 32);
    sum += mix16(bytes, length - (pair + 1) * 16, pair * 32 + 16);
  }
  return avalanche(wrap(sum));
}

function hashUpTo240(bytes: Buffer): bigint {
  const { length } = bytes;
  let sum = BigInt(length) * PRIME64[0];
  for (let round = 0; round < 8; round++) sum += mix16(bytes, round * 16, round * 16);
  sum = avalanche(wrap(sum));
  for (let round = 8; (round + 1) * 16 <= length; round++) {
    sum += mix16(bytes, round * 16, (round - 8) * 16 + 3);
  }
  return avalanche(wrap(sum + mix16(bytes, length - 16, 119)));
}

/** The offset of the secret's last stripe. */
const SECRET_END = SECRET.length - STRIPE_BYTES;
const SECRET_WORDS = toInt32Array(SECRET);
/** The last stripe of the input uses the secret from seven bytes before `SECRET_END`. */
const LAST_SECRET_WORDS = toInt32Array(SECRET.subarray(SECRET_END - 7));

function toInt32Array(bytes: Buffer): Int32Array {
  return Int32Array.from({ length: bytes.length >> 2 }, (_, at) => bytes.readInt32LE(at * 4));
}

function hashLong(bytes: Buffer): bigint {
  const lanes = new Lanes();
  const { length } = bytes;
  const stripes = Math.floor((length - 1) / STRIPE_BYTES);
  // Copy each block into an aligned array, because a Buffer may start at any byte offset.
  const block = new Int32Array((BLOCK_STRIPES * STRIPE_BYTES) / 4);
  const blockBytes = Buffer.from(block.buffer);
  for (let stripe = 0; stripe < stripes; stripe++) {
    const inBlock = stripe % BLOCK_STRIPES;
    if (inBlock === 0) bytes.copy(blockBytes, 0, stripe * STRIPE_BYTES);
    lanes.add(block, inBlock * 16, SECRET_WORDS, inBlock * 2);
    if (inBlock === BLOCK_STRIPES - 1) lanes.scramble();
  }
  bytes.copy(blockBytes, 0, length - STRIPE_BYTES);
  lanes.add(block, 0, LAST_SECRET_WORDS, 0);
  return lanes.merge(length);
}

class Lanes {
  private readonly low = new Int32Array(LANES);
  private readonly high = new Int32Array(LANES);

  constructor() {
    const initial = [PRIME32[2], ...PRIME64.slice(0, 4), PRIME32[1], PRIME64[4], PRIME32[0]];
    initial.forEach((value, lane) => {
      this.low[lane] = Number(BigInt.asIntN(32, value));
      this.high[lane] = Number(BigInt.asIntN(32, value >> 32n));
    });
  }

  /**
   * Accumulates one stripe. Each lane adds the product of its input halves XORed with the secret, and the
   * adjacent lane adds the raw input.
   */
  add(words: Int32Array, at: number, secret: Int32Array, secretAt: number): void {
    for (let lane = 0; lane < LANES; lane++) {
      const low = words[at + lane * 2]!;
      const high = words[at + lane * 2 + 1]!;
      const keyLow = low ^ secret[secretAt + lane * 2]!;
      const keyHigh = high ^ secret[secretAt + lane * 2 + 1]!;
      this.addToLane(lane ^ 1, high, low);
      this.addToLane(lane, mulHigh(keyLow, keyHigh), Math.imul(keyLow, keyHigh));
    }
  }

  /** Scrambles the accumulators. Called after each block. */
  scramble(): void {
    for (let lane = 0; lane < LANES; lane++) {
      const secretAt = SECRET_END / 4 + lane * 2;
      const high = this.high[lane]!;
      const low = this.low[lane]! ^ (high >>> 15) ^ SECRET_WORDS[secretAt]!;
      const keyed = high ^ SECRET_WORDS[secretAt + 1]!;
      this.low[lane] = Math.imul(low, PRIME32_1);
      this.high[lane] = mulHigh(low, PRIME32_1) + Math.imul(keyed, PRIME32_1);
    }
  }

  merge(length: number): bigint {
    let sum = BigInt(length) * PRIME64[0];
    for (let lane = 0; lane < LANES; lane += 2) {
      const secret = 11 + lane * 8;
      sum += multiplyFold(this.at(lane) ^ secretAt(secret), this.at(lane + 1) ^ secretAt(secret + 8));
    }
    return avalanche(wrap(sum));
  }

  private addToLane(lane: number, high: number, low: number): void {
    const sum = (this.low[lane]! >>> 0) + (low >>> 0);
    this.low[lane] = sum;
    this.high[lane] = this.high[lane]! + high + (sum > 0xffffffff ? 1 : 0);
  }

  private at(lane: number): bigint {
    return (BigInt(this.high[lane]! >>> 0) << 32n) | BigInt(this.low[lane]! >>> 0);
  }
}
