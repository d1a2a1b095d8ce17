/**
 * Builds replies that may have very many elements: those of a collection as they are read, and those that come from another node in
 * parts. From `PACKED_MIN` elements on they are packed (packed.ts), and nothing here keeps an object for each.
 */
import { FormatError } from '../util/bytes.js';
import { DEFAULT_DECODER_LIMITS, ReplyDecoder } from './decoder.js';
import { encodeReply, openBulk } from './encoder.js';
import {
  isPacked,
  isPlain,
  type Listing,
  PACKED_MIN,
  type PackedElements,
  PackedEntries,
  PackedList,
  type Pairing,
} from './packed.js';
import type { Reply } from './reply.js';
import { ReplyWriter } from './writer.js';

const CHUNK_BYTES = 65_536;
const SLAB_BYTES = 4 * CHUNK_BYTES;
/** A longer string isn't copied: the chunk is the data that the state has as well. */
const COPIED_BYTES_MAX = 4096;

type Entry = readonly [Reply, Reply];

/** A list of all these elements, in their order. */
export function listOf(kind: Listing, elements: Iterable<Reply>): Reply {
  const list = new ListInTheMaking(kind);
  for (const element of elements) list.add(element);
  return list.finish();
}

/** A list whose elements are added one by one. */
export class ListInTheMaking {
  private items: Reply[] = [];
  private packer: Packer | undefined;

  constructor(private readonly kind: Listing) {}

  add(element: Reply): void {
    if (this.packer !== undefined) return this.packer.add(element);
    if (this.items.push(element) < PACKED_MIN) return;
    this.packer = packerOf(this.items);
    this.items = [];
  }

  finish(): Reply {
    const { items, kind, packer } = this;
    return packer === undefined ? { kind, items } : new PackedList(kind, packer.finish());
  }
}

/** The elements of all these lists, one list behind the other. What is packed stays so. */
export function joined(kind: Listing, lists: readonly Reply[]): Reply {
  const parts = lists.filter((list) => 'items' in list);
  if (!parts.some(isPacked)) return { kind, items: parts.flatMap(({ items }) => items) };
  const packed = parts.map((part) => (isPacked(part) ? part.packed : packerOf(part.items).finish()));
  return new PackedList(kind, {
    count: packed.reduce((sum, { count }) => sum + count, 0),
    chunks: packed.flatMap(({ chunks }) => chunks),
    arePlain: packed.every(({ arePlain }) => arePlain),
  });
}

/** An aggregate of all these entries, in their order. */
export function entriesOf(kind: Pairing, elements: Iterable<Entry>): Reply {
  const entries: Entry[] = [];
  let packer: Packer | undefined;
  for (const entry of elements) {
    if (packer !== undefined) for (const one of entry) packer.add(one);
    else if (entries.push(entry) === PACKED_MIN) packer = packerOf(entries.flat());
  }
  return packer === undefined ? { kind, entries } : new PackedEntries(kind, packer.finish());
}

function packerOf(elements: readonly Reply[]): Packer {
  const packer = new Packer();
  for (const element of elements) packer.add(element);
  return packer;
}

class Packer {
  private readonly writer = new ReplyWriter(SLAB_BYTES);
  private readonly chunks: Buffer[] = [];
  private count = 0;
  private arePlain = true;

  add(element: Reply): void {
    this.count += 1;
    this.arePlain &&= isPlain(element);
    const { writer } = this;
    if (element.kind === 'bulk' && element.bytes.length > COPIED_BYTES_MAX) {
      openBulk(element.bytes, writer);
      this.chunks.push(writer.take(), element.bytes);
      writer.crlf();
    } else {
      encodeReply(element, 'peer', writer);
    }
    if (writer.length >= CHUNK_BYTES) this.chunks.push(writer.take());
  }

  finish(): PackedElements {
    const { arePlain, chunks, count, writer } = this;
    if (writer.length > 0) chunks.push(writer.take());
    return { count, arePlain, chunks };
  }
}

const HEAD_BYTES_MAX = 64;
/** The head of an aggregate: the kind that a map stands for, its type, and its number of elements. */
const HEAD = /^(?:\|1\r\n\+(pairs|keyed)\r\n#t\r\n)?([*~%])(\d{1,9})\r\n/;

/** Reads a reply in the `peer` dialect that comes in parts, each decoded as it arrives. */
export class PartsReader {
  private reader: ElementsReader | ReplyDecoder | undefined;
  private whole: Reply | undefined;

  /** The whole reply, once all of it has come. An empty part may follow: nodes of the first version send one. */
  next(part: Buffer): Reply | undefined {
    if (part.length === 0) return this.whole;
    if (this.whole !== undefined) throw new FormatError('reply: more than was announced');
    if (this.reader === undefined) this.begin(part);
    else this.reader.feed(part);
    this.whole = this.reader!.next();
    return this.whole;
  }

  private begin(part: Buffer): void {
    const [head, mark, type, digits] = HEAD.exec(part.toString('latin1', 0, HEAD_BYTES_MAX)) ?? [];
    const count = Number(digits);
    if (head === undefined || !(count >= PACKED_MIN)) {
      this.reader = new ReplyDecoder();
      return this.reader.feed(part);
    }
    this.reader =
      type === '%'
        ? new ElementsReader(2 * count, (packed) => new PackedEntries((mark ?? 'map') as Pairing, packed))
        : new ElementsReader(count, (packed) => new PackedList(type === '~' ? 'set' : 'array', packed));
    this.reader.feed(part.subarray(head.length));
  }
}

/** Decodes every element once, so that only valid replies are passed on, and keeps only the bytes. */
class ElementsReader {
  private readonly decoder = new ReplyDecoder();
  private readonly chunks: Buffer[] = [];
  private bytes = 0;
  private seen = 0;
  private arePlain = true;

  constructor(
    private readonly count: number,
    private readonly whole: (packed: PackedElements) => Reply,
  ) {}

  feed(chunk: Buffer): void {
    this.bytes += chunk.length;
    const { replyBytesMax } = DEFAULT_DECODER_LIMITS;
    if (this.bytes > replyBytesMax) throw new FormatError(`reply: beyond ${replyBytesMax} bytes`);
    if (chunk.length > 0) this.chunks.push(chunk);
    this.decoder.feed(chunk);
  }

  next(): Reply | undefined {
    const { chunks, count, decoder } = this;
    for (let one = decoder.next(); one !== undefined; one = decoder.next()) {
      this.seen += 1;
      this.arePlain &&= isPlain(one);
    }
    if (this.seen < count) return undefined;
    if (this.seen > count || decoder.partial) throw new FormatError('reply: more than was announced');
    return this.whole({ count, chunks, arePlain: this.arePlain });
  }
}
