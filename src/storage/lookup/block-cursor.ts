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
  private block: Buffer = this.key;
  private valueStart = 0;
  private valueEnd = 0;
  private entriesEnd = 0;
  private position = 0;

  /** Moves to before the first entry of a block whose checksum has been verified. */
  open(block: Buffer): this {
    this.block = block;
    this.entriesEnd = block.length - 4 - 4 * readUint32(block, block.length - 4);
    if (!(this.entriesEnd >= 0)) throw new CorruptionError('block is truncated');
    if (this.key.length > KEY_BYTES_KEPT) this.key = Buffer.allocUnsafeSlow(KEY_BYTES_KEPT);
    this.valueEnd = 0;
    return this;
  }

  get isDeletion(): boolean {
    return this.key[this.keyBytes] === TYPE_DELETION;
  }

  /** Moves to the next entry, or returns false if there is none. */
  next(): boolean {
    if (this.valueEnd >= this.entriesEnd) return false;
    const { block } = this;
    this.position = this.valueEnd;
    const sharedBytes = this.varint();
    const length = sharedBytes + this.varint();
    const valueBytes = this.varint();
    const start = this.position - sharedBytes;
    this.valueStart = start + length;
    this.valueEnd = this.valueStart + valueBytes;
    if (!(this.valueEnd <= this.entriesEnd) || length < TAG_BYTES)
      throw new CorruptionError('block has an invalid entry');
    if (length > this.key.length) this.key = Buffer.concat([this.key], length);
    const { key } = this;
    for (let at = sharedBytes; at < length; at++) key[at] = block[start + at]!;
    this.keyBytes = length - TAG_BYTES;
    return true;
  }

  /** Moves to the newest version of a key, or returns false if the block has none. */
  find(key: Buffer): boolean {
    const { block, entriesEnd } = this;
    let low = 0;
    for (let high = readUint32(block, block.length - 4) - 1; low < high; ) {
      const middle = (low + high + 1) >> 1;
      this.position = readUint32(block, entriesEnd + 4 * middle) + 1;
      const length = this.varint();
      this.varint();
      if (compareWithKey(block, this.position, this.position + length - TAG_BYTES, key) < 0) low = middle;
      else high = middle - 1;
    }
    this.valueEnd = readUint32(block, entriesEnd + 4 * low);
    while (this.next()) {
      const order = compareWithKey(this.key, 0, this.keyBytes, key);
      if (order >= 0) return order === 0;
    }
    return false;
  }

  copyValue(): Buffer {
    const { block, valueStart, valueEnd } = this;
    const value = Buffer.allocUnsafe(valueEnd - valueStart);
    if (value.length > SHORT_VALUE_BYTES) block.copy(value, 0, valueStart, valueEnd);
    else for (let at = 0; at < value.length; at++) value[at] = block[valueStart + at]!;
    return value;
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
