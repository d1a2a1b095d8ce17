/**
 * Discrete-event scheduler: the simulator's only clock. It runs events one at a time, in virtual time.
 * - Events are ordered by due time, then by a random tie-breaker, then by scheduling order. A component that
 *   guarantees order, such as a stream, keeps its own queue and schedules events that only mean "deliver the
 *   next item".
 * - Microtasks are drained after each event (`microtasks.ts`), so a promise chain that waits for no simulated
 *   I/O completes within the event that started it. The invariant checkers run next. Events run in slices,
 *   with one real event loop iteration between slices.
 * - An event of a dead process never runs. An event of a paused process runs when the pause ends.
 * - Every event is hashed into the trace, so two runs of a seed are identical exactly if their traces are
 *   equal.
 */
import type { Random } from '../../src/runtime/random.js';
import { drainMicrotasks } from './microtasks.js';
import { Trace } from './trace.js';

/** The owner of an event: one process lifetime. */
export interface Owner {
  /** Identifies the owner in the trace. */
  readonly ownerId: number;
  readonly alive: boolean;
  /** None of the owner's events run before this time. */
  readonly pausedUntilUs: number;
  /** Number of the owner's scheduled events, including timers. */
  pendingEvents: number;
}

export interface ScheduledEvent {
  cancel(): void;
}

/**
 * Number of events between real event loop iterations, which handle signals, timers and unhandled rejections.
 */
const SLICE_EVENTS = 256;

class QueuedEvent implements ScheduledEvent {
  cancelled = false;

  constructor(
    public atUs: number,
    readonly tieBreaker: number,
    readonly sequence: number,
    readonly kind: string,
    readonly size: number,
    readonly owner: Owner | undefined,
    readonly run: () => void,
  ) {}

  cancel(): void {
    if (this.cancelled) return;
    this.cancelled = true;
    if (this.owner !== undefined) this.owner.pendingEvents--;
  }
}

export class Scheduler {
  /** Virtual time in whole microseconds since the start of the simulation. */
  nowUs = 0;
  eventsRun = 0;
  readonly trace = new Trace();
  /** Called after each event and its microtasks, with the event's owner. */
  afterEvent: (owner: Owner | undefined) => void = () => {};
  private readonly heap: QueuedEvent[] = [];
  private sequence = 0;
  private failure: Error | undefined;
  /** Owner of the current or most recent event. */
  running: Owner | undefined;
  /** An event that has run, but for which `afterEvent` has not been called yet. */
  private uncheckedEvent: QueuedEvent | undefined;

  constructor(
    private readonly random: Random,
    /** If undefined, each event takes one real event loop iteration. */
    private readonly drain: (() => void) | undefined = drainMicrotasks,
  ) {}

  get nowMs(): number {
    return this.nowUs / 1000;
  }

  /** Schedules an event. `kind` and `size` are hashed into the trace. */
  after(delayUs: number, kind: string, owner: Owner | undefined, run: () => void, size = 0): ScheduledEvent {
    const atUs = this.nowUs + Math.max(0, Math.ceil(delayUs));
    const event = new QueuedEvent(atUs, this.random.u32(), this.sequence++, kind, size, owner, run);
    if (owner !== undefined) owner.pendingEvents++;
    this.push(event);
    return event;
  }

  /** Fails the run. Can be called during or between events. Only the first failure is kept. */
  fail(reason: unknown): void {
    this.failure ??= reason instanceof Error ? reason : new Error(String(reason));
  }

  /**
   * Runs events until `done` returns true or virtual time reaches `limitUs`. Resolves with true in the first
   * case.
   */
  runUntil(limitUs: number, done: () => boolean = () => false): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const runNextSlice = (): void => {
        try {
          const verdict = this.runSlice(limitUs, done);
          if (verdict === undefined) setImmediate(runNextSlice);
          else resolve(verdict);
        } catch (error) {
          reject(error);
        }
      };
      setImmediate(runNextSlice);
    });
  }

  /** Runs events until the promise settles. Throws if it does not settle within `limitUs`. */
  async settle<T>(promise: Promise<T>, limitUs: number, what: string): Promise<T> {
    let settled = false;
    const onSettled = (): void => {
      settled = true;
    };
    promise.then(onSettled, onSettled);
    if (!(await this.runUntil(this.nowUs + limitUs, () => settled)))
      throw new Error(`${what}: not settled in time`);
    return promise;
  }

  /** Returns undefined if there are more events to run. */
  private runSlice(limitUs: number, done: () => boolean): boolean | undefined {
    for (let left = this.drain === undefined ? 1 : SLICE_EVENTS; ;) {
      this.runAfterEvent();
      if (this.failure !== undefined) throw this.failure;
      if (done()) return true;
      const event = this.heap[0];
      if (event === undefined || event.atUs > limitUs) {
        this.nowUs = Math.max(this.nowUs, limitUs);
        return false;
      }
      if (left === 0) return undefined;
      this.pop();
      if (!this.runnable(event)) continue;
      this.runOne(event);
      left--;
    }
  }

  private runAfterEvent(): void {
    const event = this.uncheckedEvent;
    if (event === undefined) return;
    this.uncheckedEvent = undefined;
    try {
      this.afterEvent(event.owner);
    } catch (error) {
      this.fail(error);
    }
  }

  private runnable(event: QueuedEvent): boolean {
    const { owner } = event;
    if (event.cancelled || owner?.alive === false) return false;
    if (owner === undefined || owner.pausedUntilUs <= event.atUs) return true;
    event.atUs = owner.pausedUntilUs;
    this.push(event);
    return false;
  }

  private runOne(event: QueuedEvent): void {
    this.nowUs = Math.max(this.nowUs, event.atUs);
    this.eventsRun++;
    // Mark the event as finished first, so that a timer that cancels itself is not counted twice.
    event.cancel();
    this.trace.event(this.nowUs, event.kind, event.owner?.ownerId ?? 0, event.size);
    this.uncheckedEvent = event;
    this.running = event.owner;
    try {
      event.run();
      this.drain?.();
    } catch (error) {
      this.fail(error);
    }
  }

  private push(event: QueuedEvent): void {
    const { heap } = this;
    let at = heap.push(event) - 1;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!before(event, heap[parent]!)) break;
      heap[at] = heap[parent]!;
      at = parent;
    }
    heap[at] = event;
  }

  private pop(): void {
    const { heap } = this;
    const last = heap.pop()!;
    if (heap.length === 0) return;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      if (child + 1 < heap.length && before(heap[child + 1]!, heap[child]!)) child++;
      if (!before(heap[child]!, last)) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = last;
  }
}

function before(a: QueuedEvent, b: QueuedEvent): boolean {
  if (a.atUs !== b.atUs) return a.atUs < b.atUs;
  return a.tieBreaker !== b.tieBreaker ? a.tieBreaker < b.tieBreaker : a.sequence < b.sequence;
}
