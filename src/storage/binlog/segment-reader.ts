/**
 * Reads segments in pieces that end where frames do, the next piece being read while its taker is busy with the one before.
 *
 * Two small rooms hold the pieces in turns: memory that was never used before costs more than all that is done with the bytes here.
 * Frames behind one another need no more than a piece. Where something else stands, or a frame that is larger than a piece, the
 * segment is read whole, and what follows is judged by all of it.
 */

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

/** Looked at between two turns of the event loop: some 10 ms. */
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
  private prefetched: Chunk | undefined;

  constructor(
    private readonly files: Files,
    private readonly yieldToEventLoop: YieldToEventLoop,
  ) {}

  /** undefined: torn or rotten. It may be asked for before its segment is scanned. */
  async readHeader(segment: number): Promise<SegmentHeader | undefined> {
    return decodeSegmentHeader(await this.readChunk(segment, 0), segment);
  }

  /** As scanSegment of the whole file. `following` comes next: its first piece is read beside the last one of this. */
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

  private async scanRemainder(
    segment: number,
    isLast: boolean,
    visitor: SegmentVisitor,
    from: number,
  ): Promise<SegmentScan> {
    const bytes = (await this.files.readFile(segmentPath(segment))) ?? Buffer.alloc(0);
    return scanSegment(bytes.subarray(from), segment, isLast, visitor, from);
  }

  /** Good until the piece after the next one is asked for. */
  private async readChunk(segment: number, base: number): Promise<Buffer> {
    if (this.prefetched?.segment !== segment || this.prefetched.base !== base) {
      // Its room is the next one's.
      await this.prefetched?.reading.catch(() => {});
      this.readAhead(segment, base);
    }
    return this.prefetched!.reading;
  }

  private readAhead(segment: number, base: number): void {
    this.bufferIndex = 1 - this.bufferIndex;
    const { bufferIndex } = this;
    const reading = this.files.read(segmentPath(segment), base, CHUNK_BYTES, (lengthBytes) => {
      if (this.buffers[bufferIndex]!.length < lengthBytes)
        this.buffers[bufferIndex] = Buffer.allocUnsafeSlow(lengthBytes);
      return this.buffers[bufferIndex]!;
    });
    // A scan that stops early has reported its own error; this one must not end the process.
    reading.catch(() => {});
    this.prefetched = { segment, base, reading };
  }
}
