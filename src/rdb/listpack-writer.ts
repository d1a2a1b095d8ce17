/**
 * Encoder for listpacks, the counterpart of the decoder in `compact-encodings.ts`. Integers are written in
 * one, five or nine bytes. Redis has more sizes, but accepts any of them.
 */
import { ByteWriter } from '../util/bytes.js';
import { backLengthBytes } from './compact-encodings.js';

const UNKNOWN_COUNT = 0xffff;
const HEADER_BYTES = 6;
const END = 0xff;

export class ListpackWriter {
  private readonly elements = new ByteWriter();
  /** The number of elements added so far. */
  count = 0;

  addString(bytes: Buffer): void {
    const { length } = bytes;
    if (length < 0x40) this.add([0x80 | length], bytes);
    else if (length < 0x1000) this.add([0xe0 | (length >> 8), length & 0xff], bytes);
    else this.add([0xf0, ...littleEndian(BigInt(length), 4)], bytes);
  }

  addInteger(value: bigint): void {
    if (value >= 0n && value < 0x80n) this.add([Number(value)]);
    else if (value === BigInt.asIntN(32, value)) this.add([0xf3, ...littleEndian(value, 4)]);
    else this.add([0xf4, ...littleEndian(value, 8)]);
  }

  finish(): Buffer {
    const elements = this.elements.finish();
    const header = Buffer.allocUnsafe(HEADER_BYTES);
    header.writeUInt32LE(HEADER_BYTES + elements.length + 1, 0);
    header.writeUInt16LE(Math.min(this.count, UNKNOWN_COUNT), 4);
    return Buffer.concat([header, elements, Buffer.of(END)]);
  }

  private add(header: readonly number[], bytes: Buffer = EMPTY): void {
    for (const byte of header) this.elements.u8(byte);
    if (bytes.length > 0) this.elements.raw(bytes);
    this.writeBackLength(header.length + bytes.length);
    this.count++;
  }

  /**
   * Writes an element's length after the element, for backward traversal. Each byte holds seven bits, and all
   * bytes but the first have the high bit set.
   */
  private writeBackLength(length: number): void {
    if (length < 0x80) {
      this.elements.u8(length);
      return;
    }
    for (let at = backLengthBytes(length) - 1, continuationBit = 0; at >= 0; at--, continuationBit = 0x80) {
      this.elements.u8(continuationBit | (Math.floor(length / 128 ** at) % 128));
    }
  }
}

const EMPTY = Buffer.alloc(0);

function littleEndian(value: bigint, bytes: number): number[] {
  return Array.from({ length: bytes }, (_, at) => Number((value >> BigInt(8 * at)) & 0xffn));
}
