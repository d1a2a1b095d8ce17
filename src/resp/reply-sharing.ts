/**
 * Lets clients that send the same read at the same time share one execution, if its reply is large (request coalescing).
 *
 * The size of a reply is not known until it is built, and a client that has closed its socket looks like one that has only stopped sending until
 * something is written to it. Without sharing, 300 clients that ask for a hash of 5 MB cost 1.5 GB of work, even if all of them have left.
 *
 * A few identical reads run side by side. Further ones wait for the first reply: if it is small they all run, and if it is large they share the
 * next execution. That execution starts after all of them have arrived, so each of them sees every write that was acknowledged before it.
 */
import type { Env, Timer } from '../runtime/env.js';
import { replyBytes } from './encoder.js';
import type { Reply } from './reply.js';

/** As in handler.ts, which depends on this file. */
type Ending = Reply | { readonly kind: 'silence' } | { readonly kind: 'close' };
type Answer = (ending: Ending) => void;

const LARGE_BYTES = 262_144;
/** Identical reads that may be under way while the size of their reply is not known. */
const UNKNOWN_RUNS_MAX = 4;
/** How long the size of a reply is remembered, if it was large or a read has waited for it. */
const REMEMBER_MS = 1000;
/** After a large reply, the next execution waits about as long as it takes to build one, so that more clients can join it and others get their turn. */
const REST_BYTES_PER_MS = 100_000;
const REST_MS_MAX = 100;

export interface SharedRead {
  /** Executes the read, and calls `done` exactly once. */
  run(done: Answer): void;
  readonly answer: Answer;
}

/** The reads with one id that are under way. */
interface Flight {
  size: 'unknown' | 'small' | 'large';
  running: number;
  waiting: SharedRead[];
  /** Set until the waiting reads may be started. */
  start: Timer | undefined;
  /** Set while the size is remembered. */
  timer: Timer | undefined;
}

export class ReplySharing {
  private readonly flights = new Map<string, Flight>();

  constructor(private readonly after: Env['after']) {}

  /** Whether a read with this id should be passed to `wait`. Otherwise it runs now, with the answer that `track` returns. */
  mustWait(id: string): boolean {
    const flight = this.flights.get(id);
    if (flight === undefined || flight.size === 'small') return false;
    return flight.size === 'large' || flight.running >= UNKNOWN_RUNS_MAX;
  }

  /** Counts a read as under way until the returned function is called. */
  track(id: string, answer: Answer): Answer {
    const flight = this.flightOf(id);
    flight.running++;
    return (ending) => {
      flight.running--;
      this.ended(id, flight, ending);
      answer(ending);
    };
  }

  /** Queues a read whose client has no earlier request under way. Reads with the same id must be interchangeable. */
  wait(id: string, read: SharedRead): void {
    const flight = this.flightOf(id);
    flight.waiting.push(read);
    if (mayStart(flight)) this.startAfter(0, id, flight);
  }

  private flightOf(id: string): Flight {
    let flight = this.flights.get(id);
    if (flight === undefined) {
      flight = { size: 'unknown', running: 0, waiting: [], start: undefined, timer: undefined };
      this.flights.set(id, flight);
    }
    return flight;
  }

  private ended(id: string, flight: Flight, ending: Ending): void {
    const bytes = ending.kind === 'close' || ending.kind === 'silence' ? 0 : replyBytes(ending);
    // An error, such as a timeout, says nothing about the size.
    if (ending.kind !== 'error') flight.size = bytes >= LARGE_BYTES ? 'large' : 'small';
    if (flight.size === 'large' || flight.waiting.length > 0) this.remember(id, flight);
    if (flight.size === 'large')
      this.startAfter(Math.min(bytes / REST_BYTES_PER_MS, REST_MS_MAX), id, flight);
    else if (mayStart(flight)) this.startAfter(0, id, flight);
    this.forgetIfIdle(id, flight);
  }

  private remember(id: string, flight: Flight): void {
    flight.timer?.cancel();
    flight.timer = this.after(REMEMBER_MS, () => {
      flight.timer = undefined;
      this.forgetIfIdle(id, flight);
    });
  }

  private forgetIfIdle(id: string, { running, waiting, timer }: Flight): void {
    if (running === 0 && waiting.length === 0 && timer === undefined) this.flights.delete(id);
  }

  private startAfter(delayMs: number, id: string, flight: Flight): void {
    flight.start ??= this.after(delayMs, () => {
      flight.start = undefined;
      if (mayStart(flight)) this.start(id, flight);
    });
  }

  private start(id: string, flight: Flight): void {
    const reads = flight.waiting;
    flight.waiting = [];
    if (flight.size === 'small') {
      for (const read of reads) read.run(this.track(id, read.answer));
      return;
    }
    reads[0]!.run(
      this.track(id, (ending) => {
        for (const { answer } of reads) answer(ending);
      }),
    );
  }
}

function mayStart({ size, running, waiting }: Flight): boolean {
  return waiting.length > 0 && (running === 0 || size === 'small');
}
