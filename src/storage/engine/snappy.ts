/**
 * A Snappy decompressor. LevelDB compresses a table file's index block with Snappy, and the integrity check
 * needs that index to locate the blocks whose checksums it verifies. Invalid input throws `CorruptionError`.
 *
 * A compressed block is a varint with the decompressed length, followed by elements. Each element starts with
 * a tag byte, whose two low bits select a literal (0) or a copy (1, 2 or 3).
 */
import { CorruptionError } from '../corruption.js';

export function decompressSnappy(input: Buffer): Buffer {
  const reader = new SnappyReader(input);
  const out = Buffer.alloc(reader.length());
  let filled = 0;
  while (!reader.atEnd) {
    const tag = reader.number(1);
    if ((tag & 3) === 0) {
      const literal = reader.bytes(literalLength(tag >> 2, reader));
      assertValid(filled + literal.length <= out.length);
      filled += literal.copy(out, filled);
    } else {
      const { length, offset } = readCopyElement(tag, reader);
      assertValid(offset > 0 && offset <= filled && filled + length <= out.length);
      // Copy byte by byte, because the source may overlap the destination.
      for (let i = 0; i < length; i++, filled++) out[filled] = out[filled - offset]!;
    }
  }
  assertValid(filled === out.length);
  return out;
}

function literalLength(size: number, reader: SnappyReader): number {
  return 1 + (size < 60 ? size : reader.number(size - 59));
}

function readCopyElement(
  tag: number,
  reader: SnappyReader,
): { readonly length: number; readonly offset: number } {
  if ((tag & 3) === 1) return { length: 4 + ((tag >> 2) & 7), offset: (tag >> 5) * 256 + reader.number(1) };
  return { length: 1 + (tag >> 2), offset: reader.number((tag & 3) === 2 ? 2 : 4) };
}

/** Larger than any index block. The limit keeps a corrupt length from causing a huge allocation. */
const DECOMPRESSED_BYTES_MAX = 64 * 1024 * 1024;

class SnappyReader {
  private position = 0;

  constructor(private readonly input: Buffer) {}

  get atEnd(): boolean {
    return this.position === this.input.length;
  }

  length(): number {
    let value = 0;
    for (let scale = 1; scale <= 2 ** 28; scale *= 128) {
      const byte = this.number(1);
      value += (byte & 127) * scale;
      if (byte >= 128) continue;
      assertValid(value <= DECOMPRESSED_BYTES_MAX);
      return value;
    }
    throw new CorruptionError('Snappy block has an invalid length prefix');
  }

  /** Reads an unsigned little-endian integer of the given size. */
  number(bytes: number): number {
    assertValid(this.position + bytes <= this.input.length);
    this.position += bytes;
    return this.input.readUIntLE(this.position - bytes, bytes);
  }

  bytes(length: number): Buffer {
    assertValid(this.position + length <= this.input.length);
    this.position += length;
    return this.input.subarray(this.position - length, this.position);
  }
}

function assertValid(isValid: boolean): asserts isValid {
  if (!isValid) throw new CorruptionError('Snappy block is corrupt');
}
