/**
 * Decodes JSON documents from CBOR (RFC 8949), which the newest Redis versions use to serialize them. Talus
 * never writes this format.
 *
 * An array of numbers of one type may be encoded as a typed array (RFC 8746), which is a tag followed by raw
 * bytes. It is decoded as an ordinary array.
 */
import { MalformedValue } from '../../rdb/input.js';
import { FLOAT_TYPES, shortestDouble } from './floats.js';
import { DEPTH_MAX } from './parse.js';
import { type Json, PlainArray, PlainObject } from './values.js';

const MAJOR = { unsigned: 0, negative: 1, bytes: 2, text: 3, array: 4, map: 5, tag: 6 } as const;
const INDEFINITE = 31;
const BREAK = 0xff;

type ReadNumber = (bytes: Buffer, at: number) => bigint | number;

/** The element width and reader for each typed array tag. Redis writes only the little-endian variants. */
const TYPED_ARRAYS: ReadonlyMap<number, readonly [width: number, read: ReadNumber]> = new Map([
  [64, [1, (bytes, at) => BigInt(bytes.readUInt8(at))]],
  [69, [2, (bytes, at) => BigInt(bytes.readUInt16LE(at))]],
  [70, [4, (bytes, at) => BigInt(bytes.readUInt32LE(at))]],
  [71, [8, (bytes, at) => bytes.readBigUInt64LE(at)]],
  [72, [1, (bytes, at) => BigInt(bytes.readInt8(at))]],
  [77, [2, (bytes, at) => BigInt(bytes.readInt16LE(at))]],
  [78, [4, (bytes, at) => BigInt(bytes.readInt32LE(at))]],
  [79, [8, (bytes, at) => bytes.readBigInt64LE(at)]],
  [84, [2, (bytes, at) => shortestDouble(readFloat16(bytes, at, true), FLOAT_TYPES.fp16)]],
  [85, [4, (bytes, at) => shortestDouble(bytes.readFloatLE(at), FLOAT_TYPES.fp32)]],
  [86, [8, (bytes, at) => bytes.readDoubleLE(at)]],
  // bfloat16 (the upper half of a 32-bit float), which uses a nonstandard tag.
  [0x10000, [2, (bytes, at) => shortestDouble(decodeBfloat16(bytes.readUInt16LE(at)), FLOAT_TYPES.bf16)]],
]);

export function decodeCbor(bytes: Buffer): Json {
  const reader = new CborReader(bytes);
  const value = reader.value(0);
  if (reader.at < bytes.length) throw new MalformedValue('trailing bytes after CBOR document');
  return value;
}

class CborReader {
  at = 0;

  constructor(private readonly bytes: Buffer) {}

  value(depth: number): Json {
    if (depth > DEPTH_MAX) throw new MalformedValue('JSON document is nested too deeply');
    const first = this.take(1)[0]!;
    const [major, info] = [first >> 5, first & 31];
    switch (major) {
      case MAJOR.unsigned:
        return this.argument(info);
      case MAJOR.negative:
        return -1n - this.argument(info);
      case MAJOR.text:
        return this.text(info);
      case MAJOR.array:
        return new PlainArray([...this.elements(info, () => this.value(depth + 1))]);
      case MAJOR.map:
        return new PlainObject(
          new Map(this.elements(info, () => [this.name(), this.value(depth + 1)] as const)),
        );
      case MAJOR.tag:
        return this.typedArray(Number(this.argument(info)));
      case MAJOR.bytes:
        throw new MalformedValue('CBOR byte string is not valid in a JSON document');
      default:
        return this.simple(info);
    }
  }

  private simple(info: number): Json {
    switch (info) {
      case 20:
        return false;
      case 21:
        return true;
      case 22:
        return null;
      case 25:
        return requireFinite(readFloat16(this.take(2), 0, false));
      case 26:
        return requireFinite(this.take(4).readFloatBE());
      case 27:
        return requireFinite(this.take(8).readDoubleBE());
      default:
        throw new MalformedValue(`unknown CBOR simple value ${info}`);
    }
  }

  private *elements<Element>(info: number, read: () => Element): Iterable<Element> {
    if (info === INDEFINITE) {
      while (this.bytes[this.at] !== BREAK) yield read();
      this.at++;
      return;
    }
    for (let remaining = this.length(info); remaining > 0; remaining--) yield read();
  }

  private name(): string {
    const first = this.take(1)[0]!;
    if (first >> 5 !== MAJOR.text) throw new MalformedValue('CBOR map key is not a text string');
    return this.text(first & 31);
  }

  private text(info: number): string {
    return this.take(this.length(info)).toString();
  }

  private typedArray(tag: number): Json {
    const [width, read] = TYPED_ARRAYS.get(tag) ?? [];
    const first = this.take(1)[0]!;
    if (width === undefined || read === undefined || first >> 5 !== MAJOR.bytes)
      throw new MalformedValue(`unsupported CBOR tag ${tag}`);
    const bytes = this.take(this.length(first & 31));
    if (bytes.length % width !== 0) throw new MalformedValue('CBOR typed array ends with a partial element');
    return new PlainArray(
      Array.from({ length: bytes.length / width }, (_, i) => {
        const value = read(bytes, i * width);
        return typeof value === 'bigint' ? value : requireFinite(value);
      }),
    );
  }

  private length(info: number): number {
    const length = this.argument(info);
    if (length > this.bytes.length - this.at)
      throw new MalformedValue('CBOR length exceeds the remaining input');
    return Number(length);
  }

  private argument(info: number): bigint {
    if (info < 24) return BigInt(info);
    if (info === 24) return BigInt(this.take(1).readUInt8());
    if (info === 25) return BigInt(this.take(2).readUInt16BE());
    if (info === 26) return BigInt(this.take(4).readUInt32BE());
    if (info === 27) return this.take(8).readBigUInt64BE();
    throw new MalformedValue(`invalid CBOR length encoding ${info}`);
  }

  private take(count: number): Buffer {
    if (count > this.bytes.length - this.at) throw new MalformedValue('unexpected end of CBOR input');
    this.at += count;
    return this.bytes.subarray(this.at - count, this.at);
  }
}

function requireFinite(value: number): number {
  if (!Number.isFinite(value)) throw new MalformedValue('NaN or infinity is not valid in a JSON document');
  return value;
}

function readFloat16({ buffer, byteOffset }: Buffer, at: number, isLittleEndian: boolean): number {
  return new DataView(buffer, byteOffset + at, 2).getFloat16(0, isLittleEndian);
}

function decodeBfloat16(bits: number): number {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt16BE(bits);
  return bytes.readFloatBE();
}
