/**
 * The output buffer for encoded replies. It appends to a growing slab, and returns each finished batch as a
 * slice of that slab.
 *
 * A batch belongs to the caller that took it, and a socket may still be sending it, so the used part of a
 * slab is never overwritten. The rest of the slab serves later batches. One writer may be shared by all
 * connections of a process, provided that each takes its batch before another starts writing.
 */
import { sliceOf, writeLatin1 } from '../util/bytes.js';

const SLAB_BYTES = 65_536;
/** Up to this size, copying in a loop is faster than calling into the runtime. */
const SHORT_COPY_BYTES = 16;
const SHORT_TEXT_LENGTH = 64;
const CR = 13;
const LF = 10;
const ZERO = 48;
/** Numbers up to this value are written digit by digit, without creating a string. */
const SMALL_NUMBER_MAX = 999_999_999;

/** The output interface of the encoder. */
export type ReplySink = Pick<ReplyWriter, 'byte' | 'crlf' | 'header' | 'latin1' | 'raw' | 'text'>;

export class ReplyWriter {
  private slab: Buffer;
  private start = 0;
  private end = 0;
  private readonly slabBytes: number;

  constructor(slabBytes = SLAB_BYTES) {
    this.slabBytes = slabBytes;
    this.slab = Buffer.allocUnsafeSlow(slabBytes);
  }

  /** Bytes written since the last `take`. */
  get length(): number {
    return this.end - this.start;
  }

  /** Returns the current batch and starts a new one. */
  take(): Buffer {
    const batch = sliceOf(this.slab, this.start, this.length);
    this.start = this.end;
    return batch;
  }

  byte(value: number): void {
    this.reserve(1);
    this.slab[this.end++] = value;
  }

  crlf(): void {
    this.reserve(2);
    this.slab[this.end++] = CR;
    this.slab[this.end++] = LF;
  }

  /** Writes `<marker><count>\r\n`. `count` must be a safe integer. */
  header(marker: number, count: number): void {
    this.reserve(32);
    this.slab[this.end++] = marker;
    if (count >= 0 && count <= SMALL_NUMBER_MAX) this.digits(count);
    else this.text(String(count));
    this.slab[this.end++] = CR;
    this.slab[this.end++] = LF;
  }

  /** Writes text as UTF-8. */
  text(text: string): void {
    const { length } = text;
    this.reserve(length * 3 + 2);
    if (length <= SHORT_TEXT_LENGTH && this.asciiText(text)) return;
    this.end += this.slab.write(text, this.end);
  }

  /** Writes text with one byte per character. */
  latin1(text: string): void {
    const { length } = text;
    this.reserve(length + 2);
    const { slab, end } = this;
    if (length > SHORT_TEXT_LENGTH) writeLatin1(text, slab, end);
    else for (let at = 0; at < length; at++) slab[end + at] = text.charCodeAt(at);
    this.end = end + length;
  }

  raw(bytes: Uint8Array): void {
    const { length } = bytes;
    this.reserve(length + 2);
    if (length <= SHORT_COPY_BYTES) {
      const { slab, end } = this;
      for (let at = 0; at < length; at++) slab[end + at] = bytes[at]!;
    } else {
      this.slab.set(bytes, this.end);
    }
    this.end += length;
  }

  /** Writes ASCII text. Returns false, without advancing, if a character is not ASCII. */
  private asciiText(text: string): boolean {
    const { slab, end } = this;
    for (let at = 0; at < text.length; at++) {
      const code = text.charCodeAt(at);
      if (code > 127) return false;
      slab[end + at] = code;
    }
    this.end = end + text.length;
    return true;
  }

  private digits(value: number): void {
    let scale = 1;
    while (scale * 10 <= value) scale *= 10;
    let remainder = value;
    while (scale >= 1) {
      const digit = (remainder / scale) | 0;
      this.slab[this.end++] = ZERO + digit;
      remainder -= digit * scale;
      scale /= 10;
    }
  }

  private reserve(count: number): void {
    if (this.end + count > this.slab.length) this.grow(count);
  }

  /** Moves the unfinished batch to a new slab, because the old slab may still be in use by a socket. */
  private grow(count: number): void {
    const pending = this.end - this.start;
    const needed = pending + count;
    const slab = Buffer.allocUnsafeSlow(needed <= this.slabBytes / 2 ? this.slabBytes : needed * 2);
    this.slab.copy(slab, 0, this.start, this.end);
    this.slab = slab;
    this.start = 0;
    this.end = pending;
  }
}
