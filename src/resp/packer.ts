/**
 * Builds replies that may have very many elements, either while reading a collection or from the parts that
 * another node sends. Replies with at least `PACKED_MIN` elements are *packed*: their elements are kept as
 * encoded bytes, because one object per element would cause long garbage collection pauses (resp/packed.ts).
 * The encoding is the `peer` dialect, the extended RESP3 that nodes use between each other.
 */
import { FormatError } from '../util/bytes.js';
import { DEFAULT_DECODER_LIMITS, ReplyDecoder } from './decoder.js';
import { encodeReply, writeBulkHeader } from './encoder.js';
import {
  encodesIdentically,
  isPacked,
  type ListKind,
  type MapKind,
  PACKED_MIN,
  type PackedElements,
  PackedEntries,
  PackedList,
} from './packed.js';
import type { Reply } from './reply.js';
import { ReplyWriter } from './writer.js';

const CHUNK_BYTES = 65_536;
const SLAB_BYTES = 4 * CHUNK_BYTES;
/**
 * A longer string is not copied. It becomes a chunk of its own, which shares its memory with the stored data.
 */
const COPIED_BYTES_MAX = 4096;

type Entry = readonly [Reply, Reply];

/** Builds a list reply from the elements, in order. */
export function buildList(kind: ListKind, elements: Iterable<Reply>): Reply {
  const list = new ListBuilder(kind);
  for (const element of elements) list.add(element);
  return list.finish();
}

/** Builds a list reply one element at a time. */
export class ListBuilder {
  private items: Reply[] = [];
  private packer: Packer | undefined;

  constructor(private readonly kind: ListKind) {}

  add(element: Reply): void {
    if (this.packer !== undefined) return this.packer.add(element);
    if (this.items.push(element) < PACKED_MIN) return;
    this.packer = createPacker(this.items);
    this.items = [];
  }

  finish(): Reply {
    const { items, kind, packer } = this;
    return packer === undefined ? { kind, items } : new PackedList(kind, packer.finish());
  }
}

/** Concatenates list replies. Packed lists are not unpacked. */
export function concatLists(kind: ListKind, lists: readonly Reply[]): Reply {
  const parts = lists.filter((list) => 'items' in list);
  if (!parts.some(isPacked)) return { kind, items: parts.flatMap(({ items }) => items) };
  const packed = parts.map((part) => (isPacked(part) ? part.packed : createPacker(part.items).finish()));
  return new PackedList(kind, {
    count: packed.reduce((sum, { count }) => sum + count, 0),
    chunks: packed.flatMap(({ chunks }) => chunks),
    isDialectIndependent: packed.every(({ isDialectIndependent }) => isDialectIndependent),
  });
}

/** Builds a map-like reply from the entries, in order. */
export function buildEntries(kind: MapKind, elements: Iterable<Entry>): Reply {
  const entries: Entry[] = [];
  let packer: Packer | undefined;
  for (const entry of elements) {
    if (packer !== undefined) for (const element of entry) packer.add(element);
    else if (entries.push(entry) === PACKED_MIN) packer = createPacker(entries.flat());
  }
  return packer === undefined ? { kind, entries } : new PackedEntries(kind, packer.finish());
}

function createPacker(elements: readonly Reply[]): Packer {
  const packer = new Packer();
  for (const element of elements) packer.add(element);
  return packer;
}

class Packer {
  private readonly writer = new ReplyWriter(SLAB_BYTES);
  private readonly chunks: Buffer[] = [];
  private count = 0;
  /**
   * True while every element is a string or an integer, which RESP2, RESP3 and the `peer` dialect encode
   * identically.
   */
  private arePlain = true;

  add(element: Reply): void {
    this.count += 1;
    this.arePlain &&= encodesIdentically(element);
    const { writer } = this;
    if (element.kind === 'bulk' && element.bytes.length > COPIED_BYTES_MAX) {
      writeBulkHeader(element.bytes, writer);
      this.chunks.push(writer.take(), element.bytes);
      writer.crlf();
    } else {
      encodeReply(element, 'peer', writer);
    }
    if (writer.length >= CHUNK_BYTES) this.chunks.push(writer.take());
  }

  finish(): PackedElements {
    const { arePlain: isDialectIndependent, chunks, count, writer } = this;
    if (writer.length > 0) chunks.push(writer.take());
    return { count, isDialectIndependent, chunks };
  }
}

const HEADER_BYTES_MAX = 64;
/**
 * Matches the header of an aggregate: an optional attribute with the map variant, the type byte, and the
 * element count.
 */
const HEADER = /^(?:\|1\r\n\+(pairs|keyed)\r\n#t\r\n)?([*~%])(\d{1,9})\r\n/;

/** Reads a reply in the `peer` dialect that arrives in parts, decoding each part as it arrives. */
export class ChunkedReplyReader {
  private reader: ElementsReader | ReplyDecoder | undefined;
  private reply: Reply | undefined;

  /**
   * Adds a part, and returns the reply once it is complete. An empty part may follow the end, because nodes
   * of the first version send one.
   */
  next(part: Buffer): Reply | undefined {
    if (part.length === 0) return this.reply;
    if (this.reply !== undefined) throw new FormatError('invalid reply: unexpected data after the end');
    if (this.reader === undefined) this.begin(part);
    else this.reader.feed(part);
    this.reply = this.reader!.next();
    return this.reply;
  }

  private begin(part: Buffer): void {
    const [header, variant, type, digits] = HEADER.exec(part.toString('latin1', 0, HEADER_BYTES_MAX)) ?? [];
    const count = Number(digits);
    if (header === undefined || !(count >= PACKED_MIN)) {
      this.reader = new ReplyDecoder();
      return this.reader.feed(part);
    }
    this.reader =
      type === '%'
        ? new ElementsReader(2 * count, (packed) => new PackedEntries((variant ?? 'map') as MapKind, packed))
        : new ElementsReader(count, (packed) => new PackedList(type === '~' ? 'set' : 'array', packed));
    this.reader.feed(part.subarray(header.length));
  }
}

/** Validates each element by decoding it once, but keeps only the encoded bytes. */
class ElementsReader {
  private readonly decoder = new ReplyDecoder();
  private readonly chunks: Buffer[] = [];
  private bytes = 0;
  private decodedCount = 0;
  private arePlain = true;

  constructor(
    private readonly count: number,
    private readonly buildReply: (packed: PackedElements) => Reply,
  ) {}

  feed(chunk: Buffer): void {
    this.bytes += chunk.length;
    const { replyBytesMax } = DEFAULT_DECODER_LIMITS;
    if (this.bytes > replyBytesMax)
      throw new FormatError(`invalid reply: size exceeds ${replyBytesMax} bytes`);
    if (chunk.length > 0) this.chunks.push(chunk);
    this.decoder.feed(chunk);
  }

  next(): Reply | undefined {
    const { chunks, count, decoder } = this;
    for (let element = decoder.next(); element !== undefined; element = decoder.next()) {
      this.decodedCount += 1;
      this.arePlain &&= encodesIdentically(element);
    }
    if (this.decodedCount < count) return undefined;
    if (this.decodedCount > count || decoder.partial)
      throw new FormatError('invalid reply: unexpected data after the end');
    return this.buildReply({ count, chunks, isDialectIndependent: this.arePlain });
  }
}
