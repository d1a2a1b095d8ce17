/**
 * A sequential reader for binlog segments, used by recovery and scrubbing. It reads a segment in chunks that
 * start at frame boundaries, and prefetches the next chunk while the current one is being processed.
 *
 * The chunks alternate between two reused buffers (double buffering), because touching fresh memory costs
 * more than all of the processing here. A sequence of valid frames never needs more than one chunk at a time.
 * At invalid bytes, or at a frame larger than a chunk, the reader loads the entire segment and scans the
 * remainder from that.
 */

import { readAroundBadSectors } from '../bad-sectors.js';
import { ignoreBadSector } from '../corruption.js';
import type { Files } from '../files.js';
import type { BinlogOptions } from './binlog.js';
import { endOfFrames } from './record.js';
import {
  BINLOG_DIRECTORY,
  decodeSegmentHeader,
  parseSegmentName,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  type SegmentScan,
  type SegmentVisitor,
  scanSegment,
  segmentPath,
  visitValidFrames,
} from './segment.js';

export type YieldToEventLoop = NonNullable<BinlogOptions['yieldToEventLoop']>;

/** The amount scanned between two yields to the event loop, which takes about 10 ms. */
const CHUNK_BYTES = 4 * 1024 * 1024;

export async function listSegments(files: Files): Promise<number[]> {
  return parseSegmentNumbers(await files.list(BINLOG_DIRECTORY));
}

export function parseSegmentNumbers(names: readonly string[]): number[] {
  return names.flatMap((name) => parseSegmentName(name) ?? []).sort((a, b) => a - b);
}

interface Chunk {
  readonly segment: number;
  readonly base: number;
  readonly reading: Promise<Buffer>;
}

export class SegmentReader {
  private readonly buffers = [Buffer.alloc(0), Buffer.alloc(0)];
  private bufferIndex = 0;
  /** The latest segment in which a read has failed, and its readable contents. */
  unreadable: { readonly segment: number; readonly bytes: Buffer } | undefined;
  private prefetched: Chunk | undefined;

  constructor(
    private readonly files: Files,
    private readonly yieldToEventLoop: YieldToEventLoop,
  ) {}

  /** Returns the segment's header, or undefined if it is torn or corrupt. May be called before `scan`. */
  async readHeader(segment: number): Promise<SegmentHeader | undefined> {
    return decodeSegmentHeader(await this.readChunk(segment, 0), segment);
  }

  /**
   * Scans a segment, with the same result as `scanSegment` on the entire file. The first chunk of
   * `nextSegment` is prefetched during the last chunk of this one.
   */
  async scan(
    segment: number,
    isLast: boolean,
    visitor: SegmentVisitor,
    nextSegment: number | undefined,
  ): Promise<SegmentScan> {
    if ((await this.readHeader(segment)) === undefined)
      return this.scanRemainder(segment, isLast, visitor, 0);
    for (let base = 0, from = SEGMENT_HEADER_BYTES; ; base = from) {
      const bytes = await this.readChunk(segment, base);
      const isEnd = bytes.length < CHUNK_BYTES;
      const next = base + endOfFrames(bytes, from - base);
      if (!isEnd) this.readAhead(segment, next);
      else if (nextSegment !== undefined) this.readAhead(nextSegment, 0);
      const end = visitValidFrames(bytes, base, from, segment, visitor);
      if (isEnd) return scanSegment(bytes.subarray(end - base), segment, isLast, visitor, end);
      if (end === from || end !== next) return this.scanRemainder(segment, isLast, visitor, end);
      from = end;
      await this.yieldToEventLoop();
    }
  }

  async readAll(segment: number): Promise<Buffer> {
    const reading = this.files.readFile(segmentPath(segment));
    return (await reading.catch((error) => this.readAround(segment, error))) ?? Buffer.alloc(0);
  }

  private async readAround(segment: number, error: unknown): Promise<Buffer> {
    ignoreBadSector(error);
    if (this.unreadable?.segment !== segment)
      this.unreadable = { segment, bytes: await readAroundBadSectors(this.files, segmentPath(segment)) };
    return this.unreadable.bytes;
  }

  private async scanRemainder(
    segment: number,
    isLast: boolean,
    visitor: SegmentVisitor,
    from: number,
  ): Promise<SegmentScan> {
    const bytes = await this.readAll(segment);
    return scanSegment(bytes.subarray(from), segment, isLast, visitor, from);
  }

  /**
   * Returns the chunk that starts at `base`. Its buffer remains valid until the chunk after the next one is
   * requested.
   */
  private async readChunk(segment: number, base: number): Promise<Buffer> {
    if (this.prefetched?.segment !== segment || this.prefetched.base !== base) {
      // Wait for the unneeded prefetch, because its buffer is about to be reused.
      await this.prefetched?.reading.catch(() => {});
      this.readAhead(segment, base);
    }
    return this.prefetched!.reading.catch(async (error) =>
      (await this.readAround(segment, error)).subarray(base, base + CHUNK_BYTES),
    );
  }

  private readAhead(segment: number, base: number): void {
    this.bufferIndex = 1 - this.bufferIndex;
    const { bufferIndex } = this;
    const reading = this.files.read(segmentPath(segment), base, CHUNK_BYTES, (lengthBytes) => {
      if (this.buffers[bufferIndex]!.length < lengthBytes)
        this.buffers[bufferIndex] = Buffer.allocUnsafeSlow(lengthBytes);
      return this.buffers[bufferIndex]!;
    });
    // A scan that stops early reports its own error. A failed prefetch must not become an unhandled
    // rejection.
    reading.catch(() => {});
    this.prefetched = { segment, base, reading };
  }
}
