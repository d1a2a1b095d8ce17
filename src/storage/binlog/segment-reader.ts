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
  BINLOG_FOLDER,
  decodeSegmentHeader,
  goodFrames,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  type SegmentScan,
  type SegmentVisitor,
  scanSegment,
  segmentOfName,
  segmentPath,
} from './segment.js';

export type NextTurn = NonNullable<BinlogOptions['nextTurn']>;

/** Looked at between two turns of the event loop: some 10 ms. */
const PIECE_BYTES = 4 * 1024 * 1024;

export async function segmentsIn(files: Files): Promise<number[]> {
  return segmentsOf(await files.list(BINLOG_FOLDER));
}

export function segmentsOf(names: readonly string[]): number[] {
  return names.flatMap((name) => segmentOfName(name) ?? []).sort((a, b) => a - b);
}

interface Piece {
  readonly segment: number;
  readonly base: number;
  readonly reading: Promise<Buffer>;
}

export class SegmentReader {
  private readonly rooms = [Buffer.alloc(0), Buffer.alloc(0)];
  private room = 0;
  private ahead: Piece | undefined;

  constructor(
    private readonly files: Files,
    private readonly nextTurn: NextTurn,
  ) {}

  /** undefined: torn or rotten. It may be asked for before its segment is scanned. */
  async header(segment: number): Promise<SegmentHeader | undefined> {
    return decodeSegmentHeader(await this.piece(segment, 0), segment);
  }

  /** As scanSegment of the whole file. `following` comes next: its first piece is read beside the last one of this. */
  async scan(
    segment: number,
    isLast: boolean,
    visitor: SegmentVisitor,
    following: number | undefined,
  ): Promise<SegmentScan> {
    if ((await this.header(segment)) === undefined) return this.scanRest(segment, isLast, visitor, 0);
    for (let base = 0, from = SEGMENT_HEADER_BYTES; ; base = from) {
      const bytes = await this.piece(segment, base);
      const isEnd = bytes.length < PIECE_BYTES;
      const next = base + endOfFrames(bytes, from - base);
      if (!isEnd) this.readAhead(segment, next);
      else if (following !== undefined) this.readAhead(following, 0);
      const end = goodFrames(bytes, base, from, segment, visitor);
      if (isEnd) return scanSegment(bytes.subarray(end - base), segment, isLast, visitor, end);
      if (end === from || end !== next) return this.scanRest(segment, isLast, visitor, end);
      from = end;
      await this.nextTurn();
    }
  }

  private async scanRest(
    segment: number,
    isLast: boolean,
    visitor: SegmentVisitor,
    from: number,
  ): Promise<SegmentScan> {
    const bytes = (await this.files.readWhole(segmentPath(segment))) ?? Buffer.alloc(0);
    return scanSegment(bytes.subarray(from), segment, isLast, visitor, from);
  }

  /** Good until the piece after the next one is asked for. */
  private async piece(segment: number, base: number): Promise<Buffer> {
    if (this.ahead?.segment !== segment || this.ahead.base !== base) {
      // Its room is the next one's.
      await this.ahead?.reading.catch(() => {});
      this.readAhead(segment, base);
    }
    return this.ahead!.reading;
  }

  private readAhead(segment: number, base: number): void {
    this.room = 1 - this.room;
    const { room } = this;
    const reading = this.files.read(segmentPath(segment), base, PIECE_BYTES, (lengthBytes) => {
      if (this.rooms[room]!.length < lengthBytes) this.rooms[room] = Buffer.allocUnsafeSlow(lengthBytes);
      return this.rooms[room]!;
    });
    // A scan that stops early has reported its own error; this one must not end the process.
    reading.catch(() => {});
    this.ahead = { segment, base, reading };
  }
}
