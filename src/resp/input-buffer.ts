/**
 * Bytes that arrive in pieces of any size, taken out as lines and as runs of a known length. The
 * request parser and the reply decoder read from it.
 *
 * Invariants:
 * - What comes out does not depend on how the input was cut.
 * - No byte is scanned twice and each is copied at most about twice, also when they come one by one.
 * - Memory grows with the bytes received (to four times as much), never with a length that was only announced.
 * - A run that was handed out is never written to again. A line is valid until the next call only.
 * - Chunks fed are kept by reference: the caller must not write to them again.
 */
const CR = 13;
const LF = 10;
const ZERO = 48;
const EMPTY = Buffer.alloc(0);
const LINE_INITIAL_BYTES = 64;
/** A run up to this size is allocated at once; a larger one grows with what has really come. */
const BLOB_INITIAL_BYTES = 65_536;
/** A run grows by this factor: of a run of 64 MB a third is copied once more, and no copy takes long. */
const BLOB_GROWTH_FACTOR = 4;
/** Longer numbers are left to `takeLine`. */
const SMALL_LENGTH_DIGITS_MAX = 9;
/** CR and LF behind every run. */
const TRAILER_BYTES = 2;

export class InputBuffer {
  private chunk: Buffer = EMPTY;
  private position = 0;
  private readonly queuedChunks: Buffer[] = [];
  private queuedBytes = 0;
  /** Bytes to drop before the next one is looked at. */
  private skip = 0;
  /** The beginning of a line whose end has not come; reused from line to line. */
  private line: Buffer = EMPTY;
  private lineUsed = 0;
  /** A run that is being filled: `0 <= runFilled <= run.length <= its announced length`. */
  private blob: Buffer | undefined;
  private blobFilled = 0;
  private trailerBytesRead = 0;
  /** Whether the last run was followed by CR LF. Redis doesn't check; a decoder does. */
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

  /** Received and not yet taken, unfinished lines and runs included. */
  get bufferedBytes(): number {
    return this.chunk.length - this.position + this.queuedBytes + this.lineUsed + this.blobFilled;
  }

  /** The next byte, or -1 when there is none. */
  peek(): number {
    return this.seekNextByte() ? this.chunk[this.position]! : -1;
  }

  /**
   * Fast path for `<marker><digits>\r\n` that lies whole in the chunk. Takes it and returns the number, or
   * takes nothing and returns -1: the caller then uses `takeLine`, which gives the same answer slowly.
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
   * The bytes before `terminator`, which is taken too. A line that ends in CR takes the byte behind it unseen,
   * as Redis does. `long` as soon as more than `bytesMax` came without the terminator.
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

  /** `length` bytes and the two behind them; undefined until all have come. */
  takeBlob(length: number): Buffer | undefined {
    if (this.skip !== 0) this.seekNextByte();
    const start = this.position;
    const end = start + length;
    if (this.blob === undefined && this.skip === 0 && end + TRAILER_BYTES <= this.chunk.length) {
      this.position = end + TRAILER_BYTES;
      this.blobEndedWithCrlf = this.chunk[end] === CR && this.chunk[end + 1] === LF;
      return this.chunk.subarray(start, end);
    }
    return this.gatherBlob(length);
  }

  /** Drops everything: nothing more will be taken. */
  clear(): void {
    this.chunk = EMPTY;
    this.position = 0;
    this.queuedChunks.length = 0;
    this.queuedBytes = 0;
    this.line = EMPTY;
    this.lineUsed = 0;
    this.blob = undefined;
    this.blobFilled = 0;
  }

  /** Puts the position on a byte; false when all are taken. */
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

  /** True when the trailer is complete. */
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
