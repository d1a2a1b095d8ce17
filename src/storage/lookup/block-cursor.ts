/**
 * Reads the entries of a block in a LevelDB table (`block_builder.cc`), without allocating anything for each.
 *
 *   block  entries | u32 offset of each restart | u32 number of restarts
 *   entry  varints: bytes shared with the previous key, other key bytes, value bytes | other key bytes | value
 *
 * A *restart* is an entry that shares nothing. A key ends with a *tag* of eight bytes: its type, and its sequence number.
 * The versions of a key are sorted from the newest to the oldest.
 */
import { CorruptionError } from '../corruption.js';
import { readUint32 } from '../engine/level-format.js';
import { compareWithKey } from './sorted-keys.js';

const TAG_BYTES = 8;
const TYPE_DELETION = 0;
const KEY_BYTES_KEPT = 1024;
/** For a value of up to this size, such as a pointer, a loop is faster than a native call. */
const SHORT_VALUE_BYTES = 64;

export class BlockCursor {
  /** Holds the current entry's key at its start. */
  key = Buffer.allocUnsafeSlow(KEY_BYTES_KEPT);
  /** The length of the key without its tag. */
  keyBytes = 0;

  isDeletion = false;
  private block: Buffer = this.key;
  private sharedBytes = 0;
  private valueStart = 0;
  private valueEnd = 0;
  private entriesEnd = 0;
  private restarts = 0;
  private position = 0;

  /** Moves to before the first entry of a block whose checksum has been verified. */
  open(block: Buffer, length = block.length): this {
    this.block = block;
    this.restarts = readUint32(block, length - 4);
    this.entriesEnd = length - 4 - 4 * this.restarts;
    if (!(this.entriesEnd >= 0)) throw new CorruptionError('block is truncated');
    if (this.key.length > KEY_BYTES_KEPT) this.key = Buffer.allocUnsafeSlow(KEY_BYTES_KEPT);
    this.valueEnd = 0;
    return this;
  }

  /** Moves to the next entry, or returns false if there is none. */
  next(): boolean {
    if (!this.advance()) return false;
    const { block, sharedBytes } = this;
    const length = this.keyBytes + TAG_BYTES;
    if (length > this.key.length) this.key = Buffer.concat([this.key], length);
    const { key } = this;
    const start = this.valueStart - length;
    for (let at = sharedBytes; at < length; at++) key[at] = block[start + at]!;
    this.isDeletion = key[this.keyBytes] === TYPE_DELETION;
    return true;
  }

  /**
   * Moves to the newest version of a key, or returns false if the block has none. It does not assemble `key`, because
   * an entry that shares the byte at which its predecessor differs from the wanted key needs no comparison.
   */
  find(wanted: Buffer): boolean {
    const { block } = this;
    this.seekRestart(wanted);
    // The previous key, with its tag, has `matched` bytes in common with the wanted one, and then has `nextByte`.
    for (let matched = 0, nextByte = 0; this.advance();) {
      const { keyBytes, sharedBytes } = this;
      if (sharedBytes <= matched) {
        const start = this.valueStart - TAG_BYTES - keyBytes;
        const limit = Math.min(keyBytes + TAG_BYTES, wanted.length);
        for (matched = sharedBytes; matched < limit && block[start + matched] === wanted[matched];) matched++;
        nextByte = block[start + matched]!;
      }
      const isPrefix = matched >= Math.min(keyBytes, wanted.length);
      const order = isPrefix ? keyBytes - wanted.length : nextByte - wanted[matched]!;
      if (order < 0) continue;
      this.isDeletion = nextByte === TYPE_DELETION;
      return order === 0;
    }
    return false;
  }

  /** Moves to before the last restart whose key is less than the wanted one, or before the first. */
  private seekRestart(wanted: Buffer): void {
    const { block, entriesEnd } = this;
    let low = 0;
    for (let high = this.restarts - 1; low < high;) {
      const middle = (low + high + 1) >> 1;
      this.position = readUint32(block, entriesEnd + 4 * middle) + 1;
      const length = this.varint();
      this.varint();
      if (compareWithKey(block, this.position, this.position + length - TAG_BYTES, wanted) < 0) low = middle;
      else high = middle - 1;
    }
    this.valueEnd = readUint32(block, entriesEnd + 4 * low);
  }

  /** Like `next`, without assembling the key. */
  private advance(): boolean {
    if (this.valueEnd >= this.entriesEnd) return false;
    this.position = this.valueEnd;
    this.sharedBytes = this.varint();
    const otherBytes = this.varint();
    const valueBytes = this.varint();
    this.keyBytes = this.sharedBytes + otherBytes - TAG_BYTES;
    this.valueStart = this.position + otherBytes;
    this.valueEnd = this.valueStart + valueBytes;
    if (!(this.valueEnd <= this.entriesEnd && this.keyBytes >= 0))
      throw new CorruptionError('block has an invalid entry');
    return true;
  }

  get valueBytes(): number {
    return this.valueEnd - this.valueStart;
  }

  copyKey(): Buffer {
    return copyOf(this.key, 0, this.keyBytes);
  }

  copyValue(): Buffer {
    return copyOf(this.block, this.valueStart, this.valueBytes);
  }

  /** Returns the next of the varints of which the current entry's value consists. */
  takeVarint(): number {
    this.position = this.valueStart;
    const value = this.varint();
    this.valueStart = this.position;
    return value;
  }

  private varint(): number {
    const { block } = this;
    let byte = block[this.position++]!;
    let value = byte & 127;
    for (let scale = 128; byte >= 128; scale *= 128) {
      byte = block[this.position++]!;
      value += (byte & 127) * scale;
    }
    return value;
  }
}

function copyOf(bytes: Buffer, start: number, length: number): Buffer {
  const copy = Buffer.allocUnsafe(length);
  if (length > SHORT_VALUE_BYTES) bytes.copy(copy, 0, start, start + length);
  else for (let at = 0; at < length; at++) copy[at] = bytes[start + at]!;
  return copy;
}
