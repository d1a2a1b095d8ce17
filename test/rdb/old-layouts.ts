/**
 * Encodes values in the formats of Redis 2.2 to 6.2, which current versions no longer write. Tests use them
 * to check the readers of those formats.
 */

import { writeLength, writeString } from '../../src/rdb/strings.js';
import { ByteWriter } from '../../src/util/bytes.js';

export type Elements = readonly Buffer[];

/** Encodes a value of the given RDB type. For hashes and sorted sets, the elements come in pairs. */
export function encodeLegacyValue(type: number, elements: Elements): Buffer {
  const out = new ByteWriter().u8(type);
  switch (type) {
    case 1:
      writeLength(out, elements.length);
      for (const element of elements) writeString(out, element);
      break;
    case 3:
      writeLength(out, elements.length / 2);
      elements.forEach((element, at) => {
        if (at % 2 === 0) writeString(out, element);
        else writeTextScore(out, element.toString());
      });
      break;
    case 9:
      writeString(out, zipmap(elements));
      break;
    case 14:
      writeNodes(out, elements);
      break;
    default:
      writeString(out, ziplist(elements));
  }
  return out.finish();
}

const ODD_SCORES = ['nan', 'inf', '-inf'];

function writeTextScore(out: ByteWriter, score: string): void {
  const odd = ODD_SCORES.indexOf(score);
  if (odd >= 0) out.u8(253 + odd);
  else out.u8(score.length).raw(Buffer.from(score));
}

function writeNodes(out: ByteWriter, elements: Elements): void {
  const half = Math.ceil(elements.length / 2);
  const nodes = [elements.slice(0, half), elements.slice(half)].filter((part) => part.length > 0);
  writeLength(out, nodes.length);
  for (const part of nodes) writeString(out, ziplist(part));
}

function ziplist(elements: Elements): Buffer {
  const entries: Buffer[] = [];
  let previous = 0;
  for (const element of elements) {
    const before = previous < 254 ? Buffer.from([previous]) : littleEndian(5, 254 + previous * 256);
    const entry = Buffer.concat([before, ziplistElement(element)]);
    entries.push(entry);
    previous = entry.length;
  }
  const body = Buffer.concat(entries);
  const tail = 10 + body.length - previous;
  const head = [littleEndian(4, 11 + body.length), littleEndian(4, tail), littleEndian(2, elements.length)];
  return Buffer.concat([...head, body, Buffer.from([255])]);
}

function ziplistElement(element: Buffer): Buffer {
  const text = element.toString('latin1');
  if (/^(0|-?[1-9]\d{0,18})$/.test(text) && BigInt.asIntN(64, BigInt(text)) === BigInt(text)) {
    return ziplistInteger(BigInt(text));
  }
  const { length } = element;
  const head =
    length < 64
      ? [length]
      : length < 16384
        ? [0x40 | (length >> 8), length & 255]
        : [0x80, 0, ...u24(length)];
  return Buffer.concat([Buffer.from(head), element]);
}

function u24(value: number): number[] {
  return [value >> 16, (value >> 8) & 255, value & 255];
}

function ziplistInteger(value: bigint): Buffer {
  if (value >= 0n && value <= 12n) return Buffer.from([0xf1 + Number(value)]);
  const sizes = [
    [1, 0xfe],
    [2, 0xc0],
    [3, 0xf0],
    [4, 0xd0],
    [8, 0xe0],
  ] as const;
  const [bytes, first] = sizes.find(([size]) => BigInt.asIntN(size * 8, value) === value)!;
  const out = Buffer.alloc(9);
  out.writeBigInt64LE(value, 1);
  out[0] = first;
  return out.subarray(0, 1 + bytes);
}

/** Encodes a zipmap, with three unused bytes after each value. */
function zipmap(elements: Elements): Buffer {
  const entries = elements.flatMap((element, at) => {
    const length =
      element.length < 254 ? Buffer.from([element.length]) : littleEndian(5, 254 + element.length * 256);
    return at % 2 === 0 ? [length, element] : [length, Buffer.from([3]), element, Buffer.alloc(3, 255)];
  });
  const count = Math.min(254, elements.length / 2);
  return Buffer.concat([Buffer.from([count]), ...entries, Buffer.from([255])]);
}

function littleEndian(bytes: number, value: number): Buffer {
  const out = Buffer.alloc(bytes);
  out.writeUIntLE(value, 0, bytes);
  return out;
}
