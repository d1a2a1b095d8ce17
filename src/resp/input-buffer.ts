/**
 * An input buffer that accepts chunks of any size and returns lines and blobs (byte strings of a known
 * length). The request parser and the reply decoder both read from it.
 *
 * Invariants:
 * - The output does not depend on how the input is split into chunks.
 * - No byte is scanned twice, and each byte is copied at most about twice, even if the bytes arrive one at a
 *   time.
 * - Memory grows with the bytes received (up to four times their size), never with a length that was only
 *   declared.
 * - A returned blob is never modified. A returned line is valid only until the next call.
 * - Chunks are kept by reference, so the caller must not modify them.
 */
import { Slicer } from '../util/bytes.js';

const CR = 13;
const LF = 10;
const ZERO = 48;
const EMPTY = Buffer.alloc(0);
const LINE_INITIAL_BYTES = 64;
/** A blob up to this size is allocated at once. A larger one grows as its bytes arrive. */
const BLOB_INITIAL_BYTES = 65_536;
/**
 * Growth factor for blobs. For a 64 MB blob, a third is copied a second time, and no single copy takes long.
 */
const BLOB_GROWTH_FACTOR = 4;
/** Longer numbers are left to `takeLine`. */
const SMALL_LENGTH_DIGITS_MAX = 9;
/** Length of the CRLF after every blob. */
const TRAILER_BYTES = 2;

export class InputBuffer {
  private chunk: Buffer = EMPTY;
  private slicer: Slicer | undefined;
  private position = 0;
  private readonly queuedChunks: Buffer[] = [];
  private queuedBytes = 0;
  /** Number of bytes to skip before reading the next one. */
  private skip = 0;
  /** The start of an incomplete line. The buffer is reused between lines. */
  private line: Buffer = EMPTY;
  private lineUsed = 0;
  /** The blob that is being filled. Invariant: `0 <= blobFilled <= blob.length <= declared length`. */
  private blob: Buffer | undefined;
  private blobFilled = 0;
  private trailerBytesRead = 0;
  /**
   * Whether the last blob was followed by CRLF. The reply decoder checks this; the request parser, like
   * Redis, does not.
   */
  blobEndedWithCrlf = true;

  feed(chunk: Buffer): void {
    if (chunk.length === 0) return;
    if (this.position >= this.chunk.length && this.queuedChunks.length === 0) {
      this.chunk = chunk;
      this.position = 0;
    } else {
      this.queuedChunks.push(chunk);
      this.queuedBytes += chunk.length;
    }
  }

  /** Bytes received but not yet consumed, including incomplete lines and blobs. */
  get bufferedBytes(): number {
    return this.chunk.length - this.position + this.queuedBytes + this.lineUsed + this.blobFilled;
  }

  /** Returns the next byte without consuming it, or -1 if there is none. */
  peek(): number {
    return this.seekNextByte() ? this.chunk[this.position]! : -1;
  }

  /**
   * Fast path for a `<marker><digits>\r\n` that is entirely within the current chunk. Consumes it and returns
   * the number. Otherwise consumes nothing and returns -1, and the caller falls back to the slower
   * `takeLine`.
   */
  takeSmallLength(marker: number): number {
    if (this.skip !== 0) this.seekNextByte();
    const chunk = this.chunk;
    const start = this.position;
    if (this.lineUsed !== 0 || this.skip !== 0 || chunk[start] !== marker) return -1;
    const first = start + 1;
    const limit = first + SMALL_LENGTH_DIGITS_MAX;
    let value = 0;
    for (let at = first; at < limit; at++) {
      const byte = chunk[at];
      if (byte === undefined) return -1;
      const digit = byte - ZERO;
      if (digit >= 0 && digit <= 9) {
        value = value * 10 + digit;
        continue;
      }
      if (byte !== CR || chunk[at + 1] !== LF || at === first) return -1;
      if (chunk[first] === ZERO && at !== first + 1) return -1;
      this.position = at + 2;
      return value;
    }
    return -1;
  }

  /**
   * Consumes a line and its terminator, and returns the line. If the terminator is CR, the following byte is
   * skipped without being checked, as in Redis. Returns `more` if the line is incomplete, and `long` as soon
   * as it exceeds `bytesMax`.
   */
  takeLine(terminator: typeof CR | typeof LF, bytesMax: number): Buffer | 'more' | 'long' {
    while (this.seekNextByte()) {
      const end = this.chunk.indexOf(terminator, this.position);
      const stop = end === -1 ? this.chunk.length : end;
      if (this.lineUsed + stop - this.position > bytesMax) return 'long';
      if (end !== -1) return this.finishLine(end, terminator);
      this.appendToLine(stop);
      this.position = stop;
    }
    return 'more';
  }

  /**
   * Consumes `length` bytes and the two that follow, and returns the former. Returns undefined until all of
   * them have arrived.
   */
  takeBlob(length: number): Buffer | undefined {
    if (this.skip !== 0) this.seekNextByte();
    const start = this.position;
    const end = start + length;
    if (this.blob === undefined && this.skip === 0 && end + TRAILER_BYTES <= this.chunk.length) {
      this.position = end + TRAILER_BYTES;
      this.blobEndedWithCrlf = this.chunk[end] === CR && this.chunk[end + 1] === LF;
      if (this.slicer?.bytes !== this.chunk) this.slicer = new Slicer(this.chunk);
      return this.slicer.slice(start, length);
    }
    return this.gatherBlob(length);
  }

  /** Discards all buffered input. Nothing may be read afterwards. */
  clear(): void {
    this.chunk = EMPTY;
    this.slicer = undefined;
    this.position = 0;
    this.queuedChunks.length = 0;
    this.queuedBytes = 0;
    this.line = EMPTY;
    this.lineUsed = 0;
    this.blob = undefined;
    this.blobFilled = 0;
  }

  /** Advances to the next unread byte. Returns false if there is none. */
  private seekNextByte(): boolean {
    for (;;) {
      const remaining = this.chunk.length - this.position;
      if (remaining > this.skip) {
        this.position += this.skip;
        this.skip = 0;
        return true;
      }
      this.skip -= remaining;
      const next = this.queuedChunks.shift();
      this.chunk = next ?? EMPTY;
      this.slicer = undefined;
      this.position = 0;
      if (next === undefined) return false;
      this.queuedBytes -= next.length;
    }
  }

  private finishLine(end: number, terminator: number): Buffer {
    let line = this.chunk.subarray(this.position, end);
    if (this.lineUsed > 0) {
      this.appendToLine(end);
      line = this.line.subarray(0, this.lineUsed);
      this.lineUsed = 0;
    }
    this.position = end + 1;
    if (terminator === CR) this.skip = 1;
    return line;
  }

  private appendToLine(stop: number): void {
    const needed = this.lineUsed + stop - this.position;
    if (needed > this.line.length) {
      const grown = Buffer.allocUnsafeSlow(Math.max(LINE_INITIAL_BYTES, this.line.length * 2, needed));
      this.line.copy(grown, 0, 0, this.lineUsed);
      this.line = grown;
    }
    this.chunk.copy(this.line, this.lineUsed, this.position, stop);
    this.lineUsed = needed;
  }

  private gatherBlob(length: number): Buffer | undefined {
    this.blob ??= Buffer.allocUnsafe(Math.min(length, BLOB_INITIAL_BYTES));
    while (this.seekNextByte()) {
      if (this.blobFilled < length) this.fillBlob(length);
      else if (this.takeTrailerByte()) return this.finishBlob();
    }
    return undefined;
  }

  private fillBlob(length: number): void {
    let blob = this.blob!;
    const filled = this.blobFilled;
    const count = Math.min(length - filled, this.chunk.length - this.position);
    if (filled + count > blob.length) {
      blob = Buffer.allocUnsafe(Math.min(length, Math.max(blob.length * BLOB_GROWTH_FACTOR, filled + count)));
      this.blob!.copy(blob, 0, 0, filled);
      this.blob = blob;
    }
    this.chunk.copy(blob, filled, this.position, this.position + count);
    this.blobFilled = filled + count;
    this.position += count;
  }

  /** Consumes one byte of the trailer. Returns true once the trailer is complete. */
  private takeTrailerByte(): boolean {
    const expected = this.trailerBytesRead === 0 ? CR : LF;
    const isExpected = this.chunk[this.position++] === expected;
    this.blobEndedWithCrlf = this.trailerBytesRead === 0 ? isExpected : this.blobEndedWithCrlf && isExpected;
    this.trailerBytesRead += 1;
    return this.trailerBytesRead === TRAILER_BYTES;
  }

  private finishBlob(): Buffer {
    const blob = this.blob!;
    this.blob = undefined;
    this.blobFilled = 0;
    this.trailerBytesRead = 0;
    return blob;
  }
}
