/** Writes a run, one section and one term at a time (`search/storage/list-reader.ts` has the format). */

import { invariant } from '../../util/assert.js';
import { ByteWriter, fromLatin1, toLatin1, unpooledCopy } from '../../util/bytes.js';
import { Run, type RunHeader, type SectionName } from './run.js';

const EMPTY_TERM = Buffer.alloc(0);
const CHUNK_ENTRIES_MAX = 128;
/** A shorter list is stored in its descriptor. */
const INLINE_BYTES_MAX = 16;

/** Packs chunks into blocks. A chunk never spans blocks, so one that is too large gets a block of its own size. */
class BlockStream {
  /** The number of the open block. */
  number = 0;
  private readonly bytes = new ByteWriter();

  constructor(private readonly run: RunWriter) {}

  /** Returns the chunk's offset in the open block. */
  append(chunk: Buffer): number {
    if (this.bytes.length + chunk.length > this.run.blockBytes) this.close();
    if (this.bytes.length === 0) this.number = this.run.blockCount++;
    return this.bytes.raw(chunk).length - chunk.length;
  }

  close(): void {
    if (this.bytes.length === 0) return;
    this.run.header.bytes += this.bytes.length;
    this.run.output.push([this.number, unpooledCopy(this.bytes.take())]);
  }
}

class ListWriter {
  count = 0;
  last = -1;
  private readonly chunk = new ByteWriter();
  private chunkEntries = 0;
  private chunkCount = 0;
  private readonly skips = new ByteWriter();

  constructor(
    readonly stream: BlockStream,
    private readonly chunkBytesMax: number,
  ) {}

  /** The caller writes the payload to the result. */
  add(number: number, payloadBytes: number): ByteWriter {
    if (number <= this.last) invariant(false, 'the entries of an index list are not ascending', { number });
    if (this.chunkEntries === CHUNK_ENTRIES_MAX || this.chunk.length >= this.chunkBytesMax) this.closeChunk();
    const previous = this.chunkEntries++ === 0 ? -1 : this.last;
    this.last = number;
    this.count++;
    return this.chunk.varint32(number - previous).varint32(payloadBytes);
  }

  /** Writes the descriptor, and starts the next list. */
  finish(out: ByteWriter): ByteWriter {
    const { chunk, stream } = this;
    if (this.chunkCount > 0) this.closeChunk();
    out.varint32(this.count).varint32(this.last);
    if (this.chunkCount === 0 && chunk.length <= INLINE_BYTES_MAX) chunk.moveTo(out.u8(0));
    else {
      const offset = stream.append((this.chunkCount > 0 ? this.skips : chunk).take());
      out.varint32(Math.max(1, this.chunkCount)).varint32(stream.number).varint32(offset);
    }
    this.count = 0;
    this.last = -1;
    this.chunkEntries = 0;
    this.chunkCount = 0;
    return out;
  }

  private closeChunk(): void {
    const offset = this.stream.append(this.chunk.take());
    this.skips.u32(this.last).u32(this.stream.number).u16(offset);
    this.chunkEntries = 0;
    this.chunkCount++;
  }
}

export class RunWriter {
  readonly header: RunHeader = { sections: {}, vectors: {}, documents: 0, words: 0, bytes: 0 };
  /** The completed blocks, which the owner may remove in order to store them. */
  readonly output: (readonly [number: number, bytes: Buffer])[] = [];
  blockCount = 1;
  name: string | undefined;
  /** For a payload whose length is not known in advance. `addScratch` consumes it. */
  readonly scratch = new ByteWriter();
  private readonly list: ListWriter;
  /** It has its own blocks, so that a scan of the terms reads no lists. */
  private readonly dictionary: ListWriter;

  /** With `chooseName`, the run is stored as it is written. */
  constructor(
    readonly blockBytes: number,
    private readonly chooseName?: () => string,
  ) {
    this.list = new ListWriter(new BlockStream(this), blockBytes / 4);
    this.dictionary = new ListWriter(new BlockStream(this), blockBytes / 4);
  }

  get isStored(): boolean {
    return this.chooseName !== undefined;
  }

  requireName(): string {
    this.name ??= this.chooseName!();
    return this.name;
  }

  add(number: number, payload = ''): void {
    this.list.add(number, payload.length).rawLatin1(payload);
  }

  addScratch(number: number): void {
    this.scratch.moveTo(this.list.add(number, this.scratch.length));
  }

  addBytes(number: number, bytes: Uint8Array, from = 0, to = bytes.length): void {
    this.list.add(number, to - from).range(bytes, from, to);
  }

  /** Assigns the entries since the previous call to a term, unless there are none. Terms must ascend. */
  endTerm(bytes: Buffer, from: number, to: number): void {
    const { list, dictionary, scratch } = this;
    if (list.count === 0) return;
    const rank = dictionary.last + list.count;
    list.finish(scratch.varint32(to - from).range(bytes, from, to));
    scratch.moveTo(dictionary.add(rank, scratch.length));
  }

  /** Any remaining entries belong to the empty term. */
  endSection(name: SectionName): void {
    this.endTerm(EMPTY_TERM, 0, 0);
    if (this.dictionary.count > 0)
      this.header.sections[name] = toLatin1(this.dictionary.finish(this.scratch).take());
  }

  finish(): Run {
    const { header, output } = this;
    this.list.stream.close();
    this.dictionary.stream.close();
    output.push([0, fromLatin1(JSON.stringify(header))]);
    return new Run(
      header,
      this.isStored ? this.requireName() : output.sort(([a], [b]) => a - b).map(([, bytes]) => bytes),
    );
  }
}
