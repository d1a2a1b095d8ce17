/**
 * Counts the steps that the program's own code takes, not the time: the same on a busy machine and on a quiet one.
 *
 * V8's precise coverage counts how often each block of code runs. It sees nothing of what the language's own functions do, so those that copy
 * or search a whole collection are wrapped while this counts, and their lengths are added to the function that calls them. What tests
 * do around the program is left out. Copies of plain objects and searches in strings stay uncounted.
 */
import { Session } from 'node:inspector';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Steps of each function, by its file below `src/` and its name. */
export type Steps = ReadonlyMap<string, number>;

const PROGRAM = join(dirname(fileURLToPath(import.meta.url)), '..', '..', 'src', '/');
const TESTS = join(PROGRAM, '..', 'test', '/');
const SELF = fileURLToPath(import.meta.url);
/** A copy of a few elements costs no more than the call, which V8 counts. */
const COUNTED_LENGTH_MIN = 32;
/** Bytes are moved so many at a time. */
const BYTES_A_STEP = 8;

interface Range {
  readonly startOffset: number;
  readonly count: number;
}

interface Script {
  readonly url: string;
  readonly functions: readonly { readonly functionName: string; readonly ranges: readonly Range[] }[];
}

type Method = (this: unknown, ...args: unknown[]) => unknown;

export class StepCounter {
  private readonly session = new Session();
  private readonly unwrap: (() => void)[] = [];
  private copied = new Map<string, number>();

  /** Of the files whose addresses contain `own`. Without `copies` only what V8 counts. */
  constructor(
    private readonly own = PROGRAM,
    private readonly copies = true,
  ) {}

  start(): void {
    this.session.connect();
    this.post('Profiler.enable');
    this.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
    if (!this.copies) return;
    this.wrapLists();
    this.wrapBytes();
    this.wrapIteration();
  }

  stop(): void {
    for (const back of this.unwrap.reverse()) back();
    this.session.disconnect();
  }

  /** All that was counted since the last time. */
  take(): Steps {
    const steps = this.copied;
    this.copied = new Map();
    const { result } = this.post('Profiler.takePreciseCoverage') as { result: readonly Script[] };
    for (const { url, functions } of result) {
      const file = url.split(this.own)[1];
      if (file === undefined) continue;
      for (const { functionName, ranges } of functions) {
        const counted = ranges.reduce((sum, { count }) => sum + count, 0);
        const name = `${file} ${functionName || `at ${ranges[0]!.startOffset}`}`;
        steps.set(name, (steps.get(name) ?? 0) + counted);
      }
    }
    return steps;
  }

  private post(method: string, parameters: object = {}): unknown {
    let reply: unknown;
    this.session.post(method, parameters, (reason, result) => {
      if (reason !== null) throw reason;
      reply = result;
    });
    return reply;
  }

  private wrapLists(): void {
    const own: Weigh = (list) => sizeOf(list);
    const made: Weigh = (_list, made) => sizeOf(made);
    for (const name of ['shift', 'unshift', 'reverse', 'join', 'sort'] as const)
      this.wrap(Array.prototype, name, own);
    for (const name of ['slice', 'concat', 'flat'] as const) this.wrap(Array.prototype, name, made);
    // What follows moves.
    this.wrap(Array.prototype, 'splice', (list, _gone, [start]) => sizeOf(list) - Number(start));
    this.wrap(Array.prototype, 'indexOf', (list, at) => (at === -1 ? sizeOf(list) : Number(at)));
    this.wrap(Array.prototype, 'includes', (list, isThere) => (isThere ? 0 : sizeOf(list)));
  }

  private wrapBytes(): void {
    const made: Weigh = (_bytes, made) => sizeOf(made) / BYTES_A_STEP;
    for (const name of ['concat', 'from'] as const) this.wrap(Buffer, name, made);
    this.wrap(Buffer.prototype, 'toString', made);
    this.wrap(Buffer.prototype, 'copy', (_bytes, count) => Number(count) / BYTES_A_STEP);
    const typed = Object.getPrototypeOf(Uint8Array.prototype);
    this.wrap(typed, 'set', (_bytes, _nothing, [from]) => sizeOf(from) / BYTES_A_STEP);
  }

  /** Of spread, destructuring, `new Map(old)` and the like only this is seen. */
  private wrapIteration(): void {
    for (const [from, names] of [
      [Array.prototype, [Symbol.iterator, 'entries']],
      [Map.prototype, [Symbol.iterator, 'entries', 'keys', 'values']],
      [Set.prototype, [Symbol.iterator, 'entries', 'values']],
    ] as const) {
      for (const name of names) this.wrapIterator(from, name);
    }
  }

  private wrap(from: object, name: PropertyKey, weigh: Weigh): void {
    const counter = this;
    this.replace(from, name, (original) => {
      return function (...args) {
        const result = original.apply(this, args);
        const weight = weigh(this, result, args);
        if (weight >= COUNTED_LENGTH_MIN) counter.count(weight);
        return result;
      };
    });
  }

  private wrapIterator(from: object, name: PropertyKey): void {
    const counter = this;
    this.replace(from, name, (original) => {
      return function (...args) {
        const iterator = original.apply(this, args) as Iterator<unknown>;
        const { length, size = length } = this as { readonly length?: number; readonly size?: number };
        if ((size ?? 0) < COUNTED_LENGTH_MIN) return iterator;
        const site = counter.site();
        if (site === undefined) return iterator;
        return {
          next() {
            counter.add(site, 1);
            return iterator.next();
          },
          [Symbol.iterator]() {
            return this;
          },
        };
      };
    });
  }

  private replace(from: object, name: PropertyKey, make: (original: Method) => Method): void {
    const before = Object.getOwnPropertyDescriptor(from, name)!;
    Object.defineProperty(from, name, { ...before, value: make(before.value as Method) });
    this.unwrap.push(() => Object.defineProperty(from, name, before));
  }

  private count(weight: number): void {
    const site = this.site();
    if (site !== undefined) this.add(site, weight);
  }

  private add(site: string, weight: number): void {
    this.copied.set(site, (this.copied.get(site) ?? 0) + weight);
  }

  /** The function of the program that has called, or undefined where a test did. */
  private site(): string | undefined {
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 10;
    const { stack = '' } = new Error();
    Error.stackTraceLimit = stackTraceLimit;
    for (const line of stack.split('\n')) {
      if (line.includes(SELF)) continue;
      const place = line.split(this.own)[1];
      if (place !== undefined) return `${place.replace(/:\d+\)?$/, '')} copies`;
      if (line.includes(TESTS)) return undefined;
    }
    return undefined;
  }
}

/** How many elements a call has copied, moved or looked at. */
type Weigh = (self: unknown, result: unknown, args: readonly unknown[]) => number;

function sizeOf(list: unknown): number {
  return (list as { readonly length?: number } | undefined)?.length ?? 0;
}
