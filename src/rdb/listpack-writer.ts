/** Writes a listpack, the layout that compact-encodings.ts reads. Numbers take one, five or nine bytes: Redis knows more sizes, and reads all. */
import { ByteWriter } from '../util/bytes.js';
import { backLengthBytes } from './compact-encodings.js';

const UNCOUNTED = 0xffff;
const HEAD_BYTES = 6;
const END = 0xff;

export class ListpackWriter {
  private readonly elements = new ByteWriter();
  /** Elements so far. */
  count = 0;

  text(bytes: Buffer): void {
    const { length } = bytes;
    if (length < 0x40) this.add([0x80 | length], bytes);
    else if (length < 0x1000) this.add([0xe0 | (length >> 8), length & 0xff], bytes);
    else this.add([0xf0, ...littleEndian(BigInt(length), 4)], bytes);
  }

  number(value: bigint): void {
    if (value >= 0n && value < 0x80n) this.add([Number(value)]);
    else if (value === BigInt.asIntN(32, value)) this.add([0xf3, ...littleEndian(value, 4)]);
    else this.add([0xf4, ...littleEndian(value, 8)]);
  }

  finish(): Buffer {
    const elements = this.elements.finish();
    const head = Buffer.allocUnsafe(HEAD_BYTES);
    head.writeUInt32LE(HEAD_BYTES + elements.length + 1, 0);
    head.writeUInt16LE(Math.min(this.count, UNCOUNTED), 4);
    return Buffer.concat([head, elements, Buffer.of(END)]);
  }

  private add(head: readonly number[], bytes: Buffer = NOTHING): void {
    for (const byte of head) this.elements.u8(byte);
    if (bytes.length > 0) this.elements.raw(bytes);
    this.backLength(head.length + bytes.length);
    this.count++;
  }

  /** Writes an element's length behind it, for readers that come from the end: seven bits in each byte, all but the first marked. */
  private backLength(length: number): void {
    if (length < 0x80) {
      this.elements.u8(length);
      return;
    }
    for (let at = backLengthBytes(length) - 1, mark = 0; at >= 0; at--, mark = 0x80) {
      this.elements.u8(mark | (Math.floor(length / 128 ** at) % 128));
    }
  }
}

const NOTHING = Buffer.alloc(0);

function littleEndian(value: bigint, bytes: number): number[] {
  return Array.from({ length: bytes }, (_, at) => Number((value >> BigInt(8 * at)) & 0xffn));
}
