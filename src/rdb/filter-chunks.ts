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
import type { ModuleElement, ValuePart } from './value.js';

const LOAD_COMMANDS: Readonly<Partial<Record<ModuleKind, string>>> = {
  'MBbloom--': 'BF.LOADCHUNK',
  MBbloomCF: 'CF.LOADCHUNK',
};
/** The one that both kinds have now; filters of older ones are small. */
const ENCODING_VERSION = 4;
const CHUNK_BYTES = 4 * 1024 * 1024;

type ModulePart = Extract<ValuePart, { kind: 'module' }>;

export interface FilterChunks {
  readonly command: string;
  readonly header: Buffer;
  /** One filter after the other. */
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

/** Each with the place behind it, as LOADCHUNK counts: from 1 on. */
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
