/**
 * The CRC-64 variant that Redis uses for RDB files and DUMP payloads: Jones polynomial, reflected, initial
 * value 0, no final XOR.
 *
 * The 64-bit state is kept as two 32-bit halves, because BigInt would allocate for every byte. Input is
 * processed eight bytes at a time, with one lookup table per byte position (slicing-by-8).
 */
const POLYNOMIAL = 0x95ac9329ac4bc9b5n;
const SLICE_BYTES = 8;

const { high: HIGH, low: LOW } = buildTables();

/**
 * Builds the lookup tables. Table n starts at index n * 256 and gives the contribution of a byte that is
 * followed by n more bytes.
 */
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

  /** Returns the checksum as eight little-endian bytes, as Redis stores it. */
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
