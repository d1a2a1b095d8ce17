/**
 * Request coalescing: clients that send the same read at the same time share one execution if its reply is
 * large.
 *
 * The size of a reply is unknown until it is built, and a client that has closed its socket is
 * indistinguishable from one that has only stopped sending until something is written to it. Without sharing,
 * 300 clients that read a 5 MB hash cause 1.5 GB of work, even if all of them have disconnected.
 *
 * A few identical reads run concurrently, and further ones wait for the first reply. If that reply is small,
 * they all run. If it is large, they share the next execution. That execution starts after all of them have
 * arrived, so each one sees every write that was acknowledged before it was sent.
 */
import type { Env, Timer } from '../runtime/env.js';
import { estimateReplyBytes } from './encoder.js';
import type { Reply } from './reply.js';

/** Duplicates the types in resp/handler.ts, which depends on this file. */
type Completion = Reply | { readonly kind: 'noReply' } | { readonly kind: 'close' };
type ReplyCallback = (completion: Completion) => void;

const LARGE_BYTES = 262_144;
/** Maximum number of identical reads in flight while the size of their reply is unknown. */
const UNKNOWN_RUNS_MAX = 4;
/** How long the size of a reply is remembered, if it was large or a read has waited for it. */
const REMEMBER_MS = 1000;
/**
 * After a large reply, the next execution is delayed by about the time that it takes to build one. This lets
 * more clients join it, and lets other requests run.
 */
const DELAY_BYTES_PER_MS = 100_000;
const DELAY_MS_MAX = 100;

export interface SharedRead {
  /** Executes the read, and calls `done` exactly once. */
  run(done: ReplyCallback): void;
  readonly respond: ReplyCallback;
}

/** The state of the identical reads that are running or waiting. */
interface Flight {
  size: 'unknown' | 'small' | 'large';
  running: number;
  waiting: SharedRead[];
  /** Set until the waiting reads may be started. */
  startTimer: Timer | undefined;
  /** Set while the size is remembered. */
  expiryTimer: Timer | undefined;
}

export class ReplySharing {
  private readonly flights = new Map<string, Flight>();

  constructor(private readonly after: Env['after']) {}

  /**
   * Returns whether a read with this id should be passed to `wait`. Otherwise it runs now, with the callback
   * that `track` returns.
   */
  mustWait(id: string): boolean {
    const flight = this.flights.get(id);
    if (flight === undefined || flight.size === 'small') return false;
    return flight.size === 'large' || flight.running >= UNKNOWN_RUNS_MAX;
  }

  /** Counts a read as in flight until the returned function is called. */
  track(id: string, respond: ReplyCallback): ReplyCallback {
    const flight = this.getFlight(id);
    flight.running++;
    return (completion) => {
      flight.running--;
      this.onReadCompleted(id, flight, completion);
      respond(completion);
    };
  }

  /**
   * Queues a read whose client has no earlier request in flight. Reads with the same id must be
   * interchangeable.
   */
  wait(id: string, read: SharedRead): void {
    const flight = this.getFlight(id);
    flight.waiting.push(read);
    if (mayStart(flight)) this.startAfter(0, id, flight);
  }

  private getFlight(id: string): Flight {
    let flight = this.flights.get(id);
    if (flight === undefined) {
      flight = { size: 'unknown', running: 0, waiting: [], startTimer: undefined, expiryTimer: undefined };
      this.flights.set(id, flight);
    }
    return flight;
  }

  private onReadCompleted(id: string, flight: Flight, completion: Completion): void {
    const bytes =
      completion.kind === 'close' || completion.kind === 'noReply' ? 0 : estimateReplyBytes(completion);
    // An error, such as a timeout, reveals nothing about the size.
    if (completion.kind !== 'error') flight.size = bytes >= LARGE_BYTES ? 'large' : 'small';
    if (flight.size === 'large' || flight.waiting.length > 0) this.rememberSize(id, flight);
    if (flight.size === 'large')
      this.startAfter(Math.min(bytes / DELAY_BYTES_PER_MS, DELAY_MS_MAX), id, flight);
    else if (mayStart(flight)) this.startAfter(0, id, flight);
    this.forgetIfIdle(id, flight);
  }

  private rememberSize(id: string, flight: Flight): void {
    flight.expiryTimer?.cancel();
    flight.expiryTimer = this.after(REMEMBER_MS, () => {
      flight.expiryTimer = undefined;
      this.forgetIfIdle(id, flight);
    });
  }

  private forgetIfIdle(id: string, { running, waiting, expiryTimer }: Flight): void {
    if (running === 0 && waiting.length === 0 && expiryTimer === undefined) this.flights.delete(id);
  }

  private startAfter(delayMs: number, id: string, flight: Flight): void {
    flight.startTimer ??= this.after(delayMs, () => {
      flight.startTimer = undefined;
      if (mayStart(flight)) this.start(id, flight);
    });
  }

  private start(id: string, flight: Flight): void {
    const reads = flight.waiting;
    flight.waiting = [];
    if (flight.size === 'small') {
      for (const read of reads) read.run(this.track(id, read.respond));
      return;
    }
    reads[0]!.run(
      this.track(id, (completion) => {
        for (const { respond } of reads) respond(completion);
      }),
    );
  }
}

function mayStart({ size, running, waiting }: Flight): boolean {
  return waiting.length > 0 && (running === 0 || size === 'small');
}
