/**
 * LZF, with which Redis packs strings: runs of bytes as they are, and references to bytes that came before.
 *
 *   000nnnnn                      n + 1 bytes follow
 *   nnnddddd dddddddd             n + 2 bytes again from d + 1 before, 0 < n < 7
 *   111ddddd nnnnnnnn dddddddd    n + 9 bytes again
 */
import { MalformedValue } from './input.js';

/** Three packed bytes stand for at most 264. */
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
    // Byte by byte: the reference may reach into what it is just writing.
    for (const end = to + count; to < end; ) out[to++] = out[reference++]!;
  }
  if (to !== length) throw corruptData();
  return out;
}

function corruptData(): MalformedValue {
  return new MalformedValue('an LZF string does not decompress to its declared length');
}
