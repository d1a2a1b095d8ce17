/**
 * A bounded, batching send queue in front of one gRPC stream of a peer connection.
 *
 * grpc-js costs about 20 µs per message regardless of its size, so frames are batched into as few gRPC
 * messages as possible. Only one message is in flight at a time. The next one is sent from the stream's write
 * callback, which fires when HTTP/2 has accepted all of the previous message. Backpressure from a slow reader
 * therefore appears only here, as a queue that grows up to its limit.
 *
 * Invariants:
 * - Frames are sent in order, and at most once.
 * - `unsentBytes` counts the frames that are queued or in flight.
 * - After `close`, nothing is written or accepted.
 */
import { type MemoryAccount, Reservation } from '../../runtime/memory/account.js';
import type { Frames } from './frames.js';

/** The interface that the client and server duplex streams of grpc-js have in common. */
export interface FrameSink {
  write(frames: Frames, callback: (error?: Error | null) => void): boolean;
}

/** Cumulative totals of the data written to all peer streams of a node, for metrics. */
export interface StreamStats {
  messages: number;
  frames: number;
  bytes: number;
}

export interface StreamWriterOptions {
  /**
   * Schedules a flush for the end of the current callback or event loop iteration, so that more frames can
   * join the batch.
   */
  readonly scheduleFlush: (run: () => void) => void;
  readonly sink: FrameSink;
  readonly messageBytesMax: number;
  readonly unsentBytesMax: number;
  /**
   * A lower limit that applies to large frames, so that one client's bulk data leaves space for other
   * clients' small frames.
   */
  readonly bulkBytesMax?: number;
  /** The counters that this writer updates. */
  readonly stats: StreamStats;
  readonly account: MemoryAccount;
}

/** Added to the size of each queued frame, so that a flood of empty frames is limited too. */
const FRAME_OVERHEAD_BYTES = 64;
const SMALL_FRAME_BYTES = 4096;

export class StreamWriter {
  private readonly options: StreamWriterOptions;
  private queue: Buffer[] = [];
  private isFlushScheduled = false;
  private inFlight = false;
  private closed = false;
  private unsent = 0;
  /** Follows `unsent` once per message, and while frames queue up behind one. */
  private readonly memory: Reservation;

  constructor(options: StreamWriterOptions) {
    this.options = options;
    this.memory = new Reservation(options.account);
  }

  /** The bytes queued or in flight, including the overhead of each frame. */
  get unsentBytes(): number {
    return this.unsent;
  }

  /**
   * Queues a frame. Returns false, without queuing it, if the queue is full or the writer is closed. An empty
   * queue accepts one frame of any size.
   */
  send(frame: Buffer): boolean {
    if (this.closed) return false;
    const cost = frame.length + FRAME_OVERHEAD_BYTES;
    const { unsentBytesMax, bulkBytesMax = unsentBytesMax } = this.options;
    const limitBytes = frame.length > SMALL_FRAME_BYTES ? bulkBytesMax : unsentBytesMax;
    if (this.unsent > 0 && this.unsent + cost > limitBytes) return false;
    this.queue.push(frame);
    this.unsent += cost;
    if (this.inFlight) this.memory.resize(this.unsent);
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
    this.memory.release();
  }

  private readonly flush = (): void => {
    this.isFlushScheduled = false;
    this.memory.resize(this.unsent);
    if (this.closed || this.inFlight || this.queue.length === 0) return;
    const { frames, cost } = this.takeMessage();
    this.inFlight = true;
    this.count(frames.length, cost);
    this.options.sink.write(frames, (error) => {
      this.inFlight = false;
      // The owner of the connection handles the end of the stream. The writer only has to stop writing.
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

  /** Dequeues the oldest frames, up to `messageBytesMax` but at least one. */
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
