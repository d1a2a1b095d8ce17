/**
 * Converts a large Bloom or cuckoo filter into the arguments of BF.LOADCHUNK or CF.LOADCHUNK, because the
 * whole filter may exceed the server's limit for one argument. These commands take a header first, then
 * chunks of the filter's data, each with the offset of its end.
 *
 * - Bloom header: u64 elements, u32 sub-filters, u32 options, u32 expansion. Then for each sub-filter: u64
 *   bytes, u64 bits, u64 elements, f64 error rate, f64 bits per element, u32 hashes, u64 capacity, u8 log2 of
 *   the bits.
 * - Cuckoo header: u64 elements, u64 buckets, u64 deleted, u64 sub-filters, u16 bucket size, u16 maximum
 *   iterations, u16 expansion.
 */
import type { ModuleKind } from '../util/data-types.js';
import { ElementReader } from './module-element-reader.js';
import type { ModuleElement, ValuePart } from './value.js';

const LOAD_COMMANDS: Readonly<Partial<Record<ModuleKind, string>>> = {
  'MBbloom--': 'BF.LOADCHUNK',
  MBbloomCF: 'CF.LOADCHUNK',
};
/** The current encoding version of both filter types. Filters in older encodings are small. */
const ENCODING_VERSION = 4;
const CHUNK_BYTES = 4 * 1024 * 1024;

type ModulePart = Extract<ValuePart, { kind: 'module' }>;

export interface FilterChunks {
  readonly command: string;
  readonly header: Buffer;
  /** The data of each sub-filter, in order. */
  readonly contents: readonly Buffer[];
}

export function supportsLoadChunk({ module, version }: Pick<ModulePart, 'module' | 'version'>): boolean {
  return LOAD_COMMANDS[module] !== undefined && version === ENCODING_VERSION;
}

export function toFilterChunks({ module, elements }: ModulePart): FilterChunks {
  const reader = new ElementReader(elements);
  const contents: Buffer[] = [];
  const header =
    module === 'MBbloomCF' ? encodeCuckooHeader(reader, contents) : encodeBloomHeader(reader, contents);
  reader.expectEnd();
  return { command: LOAD_COMMANDS[module]!, header, contents };
}

/** Yields each chunk with its LOADCHUNK iterator, which is the 1-based offset just past the chunk. */
export function* splitIntoChunks(
  contents: readonly Buffer[],
): Generator<readonly [iterator: number, chunk: Buffer]> {
  let iterator = 1;
  for (const content of contents)
    for (let at = 0; at < content.length; at += CHUNK_BYTES) {
      const chunk = content.subarray(at, at + CHUNK_BYTES);
      iterator += chunk.length;
      yield [iterator, chunk];
    }
}

function encodeBloomHeader(reader: ElementReader, contents: Buffer[]): Buffer {
  const size = reader.integer();
  const count = reader.count();
  const fields = [u64(size), u32(count), u32(reader.count()), u32(reader.count())];
  for (let i = 0; i < count; i++) {
    const [capacity, error, hashes] = [reader.integer(), reader.double(), reader.count()];
    const [bitsPerElement, bits, log] = [reader.double(), reader.integer(), reader.count()];
    const content = reader.bytes();
    contents.push(content);
    fields.push(
      u64(BigInt(content.length)),
      u64(bits),
      u64(reader.integer()),
      f64(error),
      f64(bitsPerElement),
    );
    fields.push(u32(hashes), u64(capacity), Buffer.of(log));
  }
  return Buffer.concat(fields);
}

function encodeCuckooHeader(reader: ElementReader, contents: Buffer[]): Buffer {
  const [filters, buckets, elements, deleted] = [0, 1, 2, 3].map(() => reader.integer());
  const u16Fields = [0, 1, 2].map(() => reader.count());
  for (let remaining = filters!; remaining > 0n; remaining--) {
    reader.integer();
    contents.push(reader.bytes());
  }
  const u64Fields = [elements, buckets, deleted, filters].map((value) => u64(value!));
  return Buffer.concat([...u64Fields, ...u16Fields.map((value) => u32(value).subarray(0, 2))]);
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

export function totalStringBytes(elements: readonly ModuleElement[]): number {
  return elements.reduce((sum, element) => sum + (element.kind === 'string' ? element.bytes.length : 0), 0);
}
