/**
 * Decompressor for LZF, which Redis uses to compress strings in RDB data. The input is a sequence of literal
 * runs and back references:
 *
 * - `000nnnnn`: a literal run of n + 1 bytes follows.
 * - `nnnddddd dddddddd`, with 0 < n < 7: copy n + 2 bytes from d + 1 bytes back.
 * - `111ddddd nnnnnnnn dddddddd`: copy n + 9 bytes from d + 1 bytes back.
 */
import { MalformedValue } from './input.js';

/** The maximum compression ratio: three compressed bytes expand to at most 264. */
const EXPANSION_MAX = 88;

export function decompressLzf(compressed: Buffer, length: number): Buffer {
  if (length > compressed.length * EXPANSION_MAX)
    throw new MalformedValue('an LZF string declares an impossible uncompressed length');
  const out = Buffer.allocUnsafe(length);
  let from = 0;
  let to = 0;
  while (from < compressed.length) {
    const control = compressed[from++]!;
    if (control < 32) {
      const end = from + control + 1;
      if (end > compressed.length || to + control + 1 > length) throw corruptData();
      while (from < end) out[to++] = compressed[from++]!;
      continue;
    }
    const count = 2 + (control >> 5 === 7 ? 7 + (compressed[from++] ?? 0) : control >> 5);
    if (from >= compressed.length) throw corruptData();
    let reference = to - ((control & 31) << 8) - compressed[from++]! - 1;
    if (reference < 0 || to + count > length) throw corruptData();
    // Copy one byte at a time, because the source may overlap the bytes being written.
    for (const end = to + count; to < end;) out[to++] = out[reference++]!;
  }
  if (to !== length) throw corruptData();
  return out;
}

function corruptData(): MalformedValue {
  return new MalformedValue('an LZF string does not decompress to its declared length');
}
