/**
 * Large filters as the commands that load them in parts: BF.LOADCHUNK and CF.LOADCHUNK take first what stands here as the head, then any pieces
 * of the bits, each with the place behind it. One word with all of it may be more than a server takes.
 *
 *   Bloom head   u64 elements | u32 filters | u32 options | u32 growth | for each filter: u64 bytes | u64 bits | u64 elements | f64 error |
 *                f64 bits an element | u32 hashes | u64 capacity | u8 log2 of the bits
 *   cuckoo head  u64 elements | u64 buckets | u64 deleted | u64 filters | u16 places in a bucket | u16 moves | u16 growth
 */
import type { ModuleKind } from '../util/module-kinds.js';
import { ElementReader } from './module-element-reader.js';
import type { ModuleElement, Part } from './value.js';

const COMMANDS: Readonly<Partial<Record<ModuleKind, string>>> = {
  'MBbloom--': 'BF.LOADCHUNK',
  MBbloomCF: 'CF.LOADCHUNK',
};
/** The one that both kinds have now; filters of older ones are small. */
const ENCODING = 4;
const PIECE_BYTES = 4 * 1024 * 1024;

type ModulePart = Extract<Part, { kind: 'module' }>;

export interface FilterChunks {
  readonly command: string;
  readonly head: Buffer;
  /** One filter after the other. */
  readonly contents: readonly Buffer[];
}

export function comesInChunks({ module, version }: Pick<ModulePart, 'module' | 'version'>): boolean {
  return COMMANDS[module] !== undefined && version === ENCODING;
}

export function chunksOf({ module, elements }: ModulePart): FilterChunks {
  const reader = new ElementReader(elements);
  const contents: Buffer[] = [];
  const head = module === 'MBbloomCF' ? cuckooHead(reader, contents) : bloomHead(reader, contents);
  reader.end();
  return { command: COMMANDS[module]!, head, contents };
}

/** Each with the place behind it, as LOADCHUNK counts: from 1 on. */
export function* piecesOf(contents: readonly Buffer[]): Generator<readonly [behind: number, piece: Buffer]> {
  let behind = 1;
  for (const content of contents)
    for (let at = 0; at < content.length; at += PIECE_BYTES) {
      const piece = content.subarray(at, at + PIECE_BYTES);
      behind += piece.length;
      yield [behind, piece];
    }
}

function bloomHead(reader: ElementReader, contents: Buffer[]): Buffer {
  const size = reader.integer();
  const count = reader.count();
  const parts = [u64(size), u32(count), u32(reader.count()), u32(reader.count())];
  for (let i = 0; i < count; i++) {
    const [capacity, error, hashes] = [reader.integer(), reader.double(), reader.count()];
    const [bitsEach, bits, log] = [reader.double(), reader.integer(), reader.count()];
    const content = reader.bytes();
    contents.push(content);
    parts.push(u64(BigInt(content.length)), u64(bits), u64(reader.integer()), f64(error), f64(bitsEach));
    parts.push(u32(hashes), u64(capacity), Buffer.of(log));
  }
  return Buffer.concat(parts);
}

function cuckooHead(reader: ElementReader, contents: Buffer[]): Buffer {
  const [filters, buckets, elements, deleted] = [0, 1, 2, 3].map(() => reader.integer());
  const small = [0, 1, 2].map(() => reader.count());
  for (let left = filters!; left > 0n; left--) {
    reader.integer();
    contents.push(reader.bytes());
  }
  const large = [elements, buckets, deleted, filters].map((value) => u64(value!));
  return Buffer.concat([...large, ...small.map((value) => u32(value).subarray(0, 2))]);
}

function u64(value: bigint): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64LE(value);
  return bytes;
}

function u32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
}

function f64(value: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeDoubleLE(value);
  return bytes;
}

export function bytesOfElements(elements: readonly ModuleElement[]): number {
  return elements.reduce((sum, one) => sum + (one.kind === 'string' ? one.bytes.length : 0), 0);
}
