/**
 * CRC-64 as Redis computes it (Jones' polynomial, reflected, from 0 on, nothing added at the end).
 *
 * A number of 64 bits is kept as two halves: big integers would make a new object for every byte. Eight bytes are taken at a time, each through a
 * table for its place.
 */
const POLYNOMIAL = 0x95ac9329ac4bc9b5n;
const SLICE_BYTES = 8;

const { high: HIGH, low: LOW } = buildTables();

/** Table n begins at n * 256: it has the effect of a byte that n others follow. */
function buildTables(): { readonly high: Int32Array; readonly low: Int32Array } {
  const high = new Int32Array(SLICE_BYTES * 256);
  const low = new Int32Array(SLICE_BYTES * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = BigInt(byte);
    for (let bit = 0; bit < 8; bit++) crc = crc & 1n ? (crc >> 1n) ^ POLYNOMIAL : crc >> 1n;
    high[byte] = Number(crc >> 32n);
    low[byte] = Number(crc & 0xffffffffn);
  }
  for (let at = 256; at < high.length; at++) {
    const previous = at - 256;
    const next = low[previous]! & 255;
    low[at] = ((low[previous]! >>> 8) | (high[previous]! << 24)) ^ low[next]!;
    high[at] = (high[previous]! >>> 8) ^ high[next]!;
  }
  return { high, low };
}

export class Crc64 {
  private high = 0;
  private low = 0;

  add(bytes: Uint8Array): this {
    const alignedLength = bytes.length - (bytes.length % SLICE_BYTES);
    this.addSlices(bytes, alignedLength);
    for (let at = alignedLength; at < bytes.length; at++) {
      const next = (this.low ^ bytes[at]!) & 255;
      this.low = ((this.low >>> 8) | (this.high << 24)) ^ LOW[next]!;
      this.high = (this.high >>> 8) ^ HIGH[next]!;
    }
    return this;
  }

  /** Eight bytes, the lowest first, as Redis writes it. */
  finish(): Buffer {
    const out = Buffer.allocUnsafe(8);
    out.writeInt32LE(this.low, 0);
    out.writeInt32LE(this.high, 4);
    return out;
  }

  private addSlices(bytes: Uint8Array, to: number): void {
    let { high, low } = this;
    for (let at = 0; at < to; at += SLICE_BYTES) {
      const a = 1792 + ((low ^ bytes[at]!) & 255);
      const b = 1536 + (((low >>> 8) ^ bytes[at + 1]!) & 255);
      const c = 1280 + (((low >>> 16) ^ bytes[at + 2]!) & 255);
      const d = 1024 + ((low >>> 24) ^ bytes[at + 3]!);
      const e = 768 + ((high ^ bytes[at + 4]!) & 255);
      const f = 512 + (((high >>> 8) ^ bytes[at + 5]!) & 255);
      const g = 256 + (((high >>> 16) ^ bytes[at + 6]!) & 255);
      const h = (high >>> 24) ^ bytes[at + 7]!;
      low = LOW[a]! ^ LOW[b]! ^ LOW[c]! ^ LOW[d]! ^ LOW[e]! ^ LOW[f]! ^ LOW[g]! ^ LOW[h]!;
      high = HIGH[a]! ^ HIGH[b]! ^ HIGH[c]! ^ HIGH[d]! ^ HIGH[e]! ^ HIGH[f]! ^ HIGH[g]! ^ HIGH[h]!;
    }
    this.high = high;
    this.low = low;
  }
}
