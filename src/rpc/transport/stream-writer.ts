/**
 * The sending half of one lane of one connection: a bounded queue in front of a gRPC stream.
 *
 * grpc-js costs about 20 µs a message, whatever its size, so frames that are sent together (`gather`) share one
 * gRPC message, and so do those that come while the one before is on its way: one message is in flight at a time, and the
 * stream's write callback, which comes when HTTP/2 has taken all of it, asks for the next. A slow reader thus shows here,
 * as a queue that grows up to its bound, and nowhere else.
 *
 * Invariants: frames leave in the order of `send`, each at most once; `unsentBytes` counts what is queued or in flight;
 * after `close` nothing is written and nothing is accepted.
 */
import type { Frames } from './frames.js';

/** What a client's and a server's duplex stream have in common. */
export interface FrameSink {
  write(frames: Frames, callback: (error?: Error | null) => void): boolean;
}

/** Totals of what was given to the streams since the start, over all lanes of a node; for metrics. */
export interface StreamStats {
  messages: number;
  frames: number;
  bytes: number;
}

export interface StreamWriterOptions {
  /** Runs a callback soon, at the end of a callback or of a turn of the event loop, so that more frames can go along. */
  readonly scheduleFlush: (run: () => void) => void;
  readonly sink: FrameSink;
  readonly messageBytesMax: number;
  readonly unsentBytesMax: number;
  /** A smaller bound that applies to large frames, so that one client's bulk leaves room for other clients' small frames. */
  readonly bulkBytesMax?: number;
  /** Totals that this writer adds to. */
  readonly stats: StreamStats;
}

/** Bytes that a queued frame counts for beyond its own, so that a flood of empty frames is bounded as well. */
const FRAME_OVERHEAD_BYTES = 64;
const SMALL_FRAME_BYTES = 4096;

export class StreamWriter {
  private readonly options: StreamWriterOptions;
  private queue: Buffer[] = [];
  private isFlushScheduled = false;
  private inFlight = false;
  private closed = false;
  private unsent = 0;

  constructor(options: StreamWriterOptions) {
    this.options = options;
  }

  /** Bytes queued or in flight, with each frame's own cost. */
  get unsentBytes(): number {
    return this.unsent;
  }

  /**
   * False, and nothing queued, when the lane is full or closed. An empty lane takes one frame of any size.
   */
  send(frame: Buffer): boolean {
    if (this.closed) return false;
    const cost = frame.length + FRAME_OVERHEAD_BYTES;
    const { unsentBytesMax, bulkBytesMax = unsentBytesMax } = this.options;
    const limitBytes = frame.length > SMALL_FRAME_BYTES ? bulkBytesMax : unsentBytesMax;
    if (this.unsent > 0 && this.unsent + cost > limitBytes) return false;
    this.queue.push(frame);
    this.unsent += cost;
    if (!this.inFlight && !this.isFlushScheduled) {
      this.isFlushScheduled = true;
      this.options.scheduleFlush(this.flush);
    }
    return true;
  }

  close(): void {
    this.closed = true;
    this.queue = [];
    this.unsent = 0;
  }

  private readonly flush = (): void => {
    this.isFlushScheduled = false;
    if (this.closed || this.inFlight || this.queue.length === 0) return;
    const { frames, cost } = this.takeMessage();
    this.inFlight = true;
    this.count(frames.length, cost);
    this.options.sink.write(frames, (error) => {
      this.inFlight = false;
      // The connection's owner sees the end of the stream; here it only means that nothing more is written.
      if (error || this.closed) return;
      this.unsent -= cost;
      this.flush();
    });
  };

  private count(frames: number, cost: number): void {
    const { stats } = this.options;
    stats.messages += 1;
    stats.frames += frames;
    stats.bytes += cost - frames * FRAME_OVERHEAD_BYTES;
  }

  /** The oldest frames up to the bound, at least one. */
  private takeMessage(): { readonly frames: Frames; readonly cost: number } {
    const { messageBytesMax } = this.options;
    let count = 0;
    let bytes = 0;
    for (const frame of this.queue) {
      if (count > 0 && bytes + frame.length > messageBytesMax) break;
      bytes += frame.length;
      count++;
    }
    const frames = this.queue.splice(0, count);
    return { frames, cost: bytes + count * FRAME_OVERHEAD_BYTES };
  }
}
