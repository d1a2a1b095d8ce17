/**
 * Binary encoding helpers: a growable writer and a bounds-checked reader for Talus' binary formats (the
 * binlog, the wire protocol, log entries and keys).
 *
 * Integers are big-endian where sort order matters. Elsewhere they are unsigned LEB128 varints of up to 2^53
 * - 1.
 */
import { plural } from './plural.js';
export class FormatError extends Error {
  override readonly name = 'FormatError';
}

/**
 * Returns the same number, represented as a V8 small integer (Smi) if it fits.
 *
 * V8 represents the result of a computation with large numbers as a double, regardless of its value. Examples
 * are a counter assembled from two halves, and an id decoded from protobuf. Storing a double in a field that
 * has only held Smis changes the layout of all objects of that shape, and deoptimizes the code that uses
 * them. A single such index can deoptimize most of the program.
 */
export function toSmi(value: number): number {
  const integer = value | 0;
  return integer === value ? integer : value;
}

/** Combines the high and low 32 bits of a 64-bit number. */
export function joinUint64(high: number, low: number): number {
  return high === 0 ? low : high * 4294967296 + low;
}

/** Encodes a number as four big-endian bytes. */
export function u32(value: number): Buffer {
  const out = Buffer.allocUnsafe(4);
  out.writeUInt32BE(value);
  return out;
}

export function varintBytes(value: number): number {
  return value <= 0xffffffff ? varint32Bytes(value) : 4 + varint32Bytes(value / 2 ** 28);
}

export function varint32Bytes(value: number): number {
  return Math.ceil((32 - Math.clz32(value | 1)) / 7);
}

/** Writes an unsigned 32-bit integer as a varint, which must fit. Returns the offset after it. */
export function writeVarint32(value: number, out: Uint8Array, start: number): number {
  let at = start;
  let rest = value;
  for (; rest >= 128; rest >>>= 7) out[at++] = rest | 128;
  out[at] = rest;
  return at + 1;
}

/** A small buffer that is kept, such as an argument of a blocked command, pins a whole slab of Node.js' pool. */
const POOL_SLAB_BYTES = 8192;

/** Must be called at the start of each thread that serves requests. */
export function configureBuffers(): void {
  Buffer.poolSize = POOL_SLAB_BYTES;
  // Node.js defines the global `Buffer` with a getter, which V8 calls on every use.
  Object.defineProperty(globalThis, 'Buffer', { value: Buffer, writable: true });
}

/** The class of the buffers that `subarray` returns. */
const BufferView = (
  Buffer as unknown as Record<symbol, new (...view: [ArrayBufferLike, number, number]) => Buffer>
)[Symbol.species]!;

/** Like `subarray`, which takes longer to validate its arguments. The range must be within the buffer. */
export function sliceOf(bytes: Uint8Array, offset: number, length = bytes.length - offset): Buffer {
  return new BufferView(bytes.buffer, bytes.byteOffset + offset, length);
}

/** Cuts many slices from one buffer. Each takes a third of the time of `subarray`, which has to ask for the memory. */
export class Slicer {
  private readonly memory: ArrayBufferLike;
  private readonly start: number;

  constructor(readonly bytes: Buffer) {
    this.memory = bytes.buffer;
    this.start = bytes.byteOffset;
  }

  /** The range must be within the buffer. */
  slice(offset: number, length: number): Buffer {
    return new BufferView(this.memory, this.start + offset, length);
  }
}

/** Text up to this length is copied in a loop, which is faster than a call into Node.js' native code. */
const SHORT_TEXT_BYTES = 32;

export class ByteWriter {
  private buffer: Buffer;
  private slicer: Slicer | undefined;
  private used = 0;

  constructor(capacityBytes = 256) {
    this.buffer = Buffer.allocUnsafe(capacityBytes);
  }

  get length(): number {
    return this.used;
  }

  u8(value: number): this {
    this.reserve(1);
    this.buffer[this.used++] = value;
    return this;
  }

  u16(value: number): this {
    this.reserve(2);
    this.used = this.buffer.writeUInt16BE(value, this.used);
    return this;
  }

  u32(value: number): this {
    this.reserve(4);
    this.used = this.buffer.writeUInt32BE(value, this.used);
    return this;
  }

  /**
   * Writes a non-negative safe integer as eight big-endian bytes, so that byte order matches numeric order.
   */
  u64(value: number): this {
    this.u32(Math.floor(value / 4294967296));
    return this.u32(value % 4294967296);
  }

  varint(value: number): this {
    if (!Number.isSafeInteger(value) || value < 0)
      throw new FormatError(`cannot encode ${value} as a varint`);
    this.reserve(8);
    let remaining = value;
    while (remaining >= 128) {
      this.buffer[this.used++] = (remaining & 127) | 128;
      remaining = remaining <= 0x7fffffff ? remaining >> 7 : Math.floor(remaining / 128);
    }
    this.buffer[this.used++] = remaining;
    return this;
  }

  /** Like `varint`, for a value that is known to be an unsigned 32-bit integer. */
  varint32(value: number): this {
    if (this.used + 5 > this.buffer.length) this.reserve(5);
    this.used = writeVarint32(value, this.buffer, this.used);
    return this;
  }

  /** Writes the length as a varint, followed by the bytes. */
  bytes(value: Uint8Array): this {
    this.reserve(varint32Bytes(value.length) + value.length);
    const start = writeVarint32(value.length, this.buffer, this.used);
    this.buffer.set(value, start);
    this.used = start + value.length;
    return this;
  }

  /** Writes a length-prefixed UTF-8 string. */
  text(value: string): this {
    return this.bytes(Buffer.from(value));
  }

  /** Like `bytes`, but for a Latin-1 string (one character per byte). */
  latin1(value: string): this {
    return this.varint(value.length).rawLatin1(value);
  }

  /** Like `raw`, but for a Latin-1 string (one character per byte). */
  rawLatin1(value: string): this {
    this.reserve(value.length);
    const { buffer, used } = this;
    if (value.length > SHORT_TEXT_BYTES) writeLatin1(value, buffer, used);
    else for (let at = 0; at < value.length; at++) buffer[used + at] = value.charCodeAt(at);
    this.used += value.length;
    return this;
  }

  raw(value: Uint8Array): this {
    this.reserve(value.length);
    this.buffer.set(value, this.used);
    this.used += value.length;
    return this;
  }

  /** Like `raw`, for a part of a buffer. */
  range(bytes: Uint8Array, from: number, to: number): this {
    if (to - from > SHORT_TEXT_BYTES) return this.raw(sliceOf(bytes, from, to - from));
    this.reserve(to - from);
    const { buffer, used } = this;
    for (let at = from; at < to; at++) buffer[used + at - from] = bytes[at]!;
    this.used += to - from;
    return this;
  }

  /** Appends the bytes written so far to another writer, and starts over. */
  moveTo(other: ByteWriter): void {
    other.range(this.buffer, 0, this.used);
    this.used = 0;
  }

  /** Returns the bytes written so far. The writer must not be used afterward. */
  finish(): Buffer {
    return sliceOf(this.buffer, 0, this.used);
  }

  /** Returns the bytes written so far, and starts over. They are valid until the next write. */
  take(): Buffer {
    if (this.slicer?.bytes !== this.buffer) this.slicer = new Slicer(this.buffer);
    const bytes = this.slicer.slice(0, this.used);
    this.used = 0;
    return bytes;
  }

  private reserve(count: number): void {
    if (this.used + count <= this.buffer.length) return;
    const grown = Buffer.allocUnsafe(Math.max(this.buffer.length * 2, this.used + count));
    this.buffer.copy(grown, 0, 0, this.used);
    this.buffer = grown;
  }
}

/**
 * A bounds-checked reader. Reading past the end or reading a malformed varint throws a `FormatError`.
 * Returned buffers share memory with the input.
 */
export class ByteReader {
  private readonly buffer: Buffer;
  private slicer: Slicer | undefined;
  position: number;

  constructor(bytes: Uint8Array, position = 0) {
    this.buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    this.position = position;
  }

  get remaining(): number {
    return this.buffer.length - this.position;
  }

  u8(): number {
    this.ensureAvailable(1);
    return this.buffer[this.position++]!;
  }

  u16(): number {
    this.ensureAvailable(2);
    this.position += 2;
    return this.buffer.readUInt16BE(this.position - 2);
  }

  u32(): number {
    this.ensureAvailable(4);
    this.position += 4;
    return this.buffer.readUInt32BE(this.position - 4);
  }

  u64(): number {
    const high = this.u32();
    const value = joinUint64(high, this.u32());
    if (!Number.isSafeInteger(value)) throw new FormatError('u64 exceeds the safe integer range (2^53 - 1)');
    return value;
  }

  varint(): number {
    let value = 0;
    let scale = 1;
    for (let count = 0; count < 8; count++) {
      const byte = this.u8();
      value += (byte & 127) * scale;
      if (byte < 128) {
        if (!Number.isSafeInteger(value)) break;
        return value;
      }
      scale *= 128;
    }
    throw new FormatError('varint exceeds the safe integer range (2^53 - 1)');
  }

  bytes(): Buffer {
    return this.raw(this.varint());
  }

  /** Like `bytes`, but returns a Latin-1 string (one character per byte). */
  latin1(): string {
    const length = this.varint();
    this.ensureAvailable(length);
    this.position += length;
    return (this.buffer as Latin1Buffer).latin1Slice(this.position - length, this.position);
  }

  text(): string {
    return this.bytes().toString('utf8');
  }

  raw(length: number): Buffer {
    this.ensureAvailable(length);
    this.position += length;
    this.slicer ??= new Slicer(this.buffer);
    return this.slicer.slice(this.position - length, length);
  }

  /** Throws unless the entire input has been read. */
  end(): void {
    if (this.remaining !== 0)
      throw new FormatError(`${plural(this.remaining, 'unexpected byte')} at the end of the input`);
  }

  private ensureAvailable(count: number): void {
    if (count > this.remaining) {
      throw new FormatError(
        `unexpected end of input: needed ${plural(count, 'byte')} at offset ${this.position}, but only ${this.remaining} left`,
      );
    }
  }
}

/**
 * Copies `bytes` if it is a slice that would keep a much larger buffer alive, such as an entire log entry.
 * The copy is allocated outside Node's buffer pool, where it would pin a slab of otherwise short-lived
 * data.
 */
export function copyIfSmallSlice(bytes: Buffer): Buffer {
  return bytes.buffer.byteLength <= 2 * bytes.length ? bytes : unpooledCopy(bytes);
}

export function unpooledCopy(bytes: Buffer): Buffer {
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  bytes.copy(copy);
  return copy;
}

const SLAB_BYTES = 128 * 1024;
let slab = new ArrayBuffer(0);
let slabUsed = SLAB_BYTES;

/**
 * Like `Buffer.allocUnsafe`, for a buffer that is discarded soon. It shares a larger slab than Node.js'
 * pool, which values of a kilobyte would exhaust after a few calls. A buffer that is kept keeps its slab alive.
 */
export function allocateShortLived(bytes: number): Buffer {
  if (bytes > SLAB_BYTES / 8) return Buffer.allocUnsafeSlow(bytes);
  if (slabUsed + bytes >= SLAB_BYTES) {
    slab = Buffer.allocUnsafeSlow(SLAB_BYTES).buffer as ArrayBuffer;
    slabUsed = 0;
  }
  slabUsed += bytes;
  return new BufferView(slab, slabUsed - bytes, bytes);
}

/** The native methods behind `toString` and `write`, which take as long to check their arguments as to copy a short key. */
interface Latin1Buffer extends Buffer {
  latin1Slice(start: number, end: number): string;
  latin1Write(text: string, offset: number, length: number): number;
}

/** The text must fit. */
export function writeLatin1(text: string, out: Buffer, offset: number): void {
  (out as Latin1Buffer).latin1Write(text, offset, text.length);
}

const NO_BYTES = Buffer.alloc(0);

/**
 * Converts bytes to a Latin-1 string (one character per byte), which is cheaper to compare, hash and store
 * than a `Buffer`.
 */
export function toLatin1(bytes: Buffer): string {
  return toLatin1From(bytes, 0);
}

export function toLatin1From(bytes: Buffer, start: number): string {
  return bytes.length === start ? '' : (bytes as Latin1Buffer).latin1Slice(start, bytes.length);
}

/** Like `Buffer.compare` on parts of two buffers, and faster if they are short. */
export function compareRanges(
  a: Buffer,
  aFrom: number,
  aTo: number,
  b: Buffer,
  bFrom: number,
  bTo: number,
): number {
  for (let n = 0, length = Math.min(aTo - aFrom, bTo - bFrom); n < length; n++) {
    const difference = a[aFrom + n]! - b[bFrom + n]!;
    if (difference !== 0) return difference;
  }
  return aTo - aFrom - (bTo - bFrom);
}

export function latin1Between(bytes: Buffer, start: number, end: number): string {
  return (bytes as Latin1Buffer).latin1Slice(start, end);
}

/** Converts strings and buffers to command arguments, in the form in which clients send them. */
export function toArgs(...values: readonly (string | Buffer)[]): Buffer[] {
  return values.map((arg) => (typeof arg === 'string' ? Buffer.from(arg) : arg));
}

/** Converts a Latin-1 string back to bytes. This is the inverse of `toLatin1`. */
export function fromLatin1(text: string): Buffer {
  if (text.length === 0) return NO_BYTES;
  if (text.length > SHORT_TEXT_BYTES) return Buffer.from(text, 'latin1');
  const bytes = Buffer.allocUnsafe(text.length);
  for (let at = 0; at < text.length; at++) bytes[at] = text.charCodeAt(at);
  return bytes;
}
