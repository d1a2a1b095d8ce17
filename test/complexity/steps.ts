/**
 * Measures work in steps instead of time, so that results do not depend on the machine's load.
 *
 * V8's precise coverage counts how often each block of code runs. It does not see inside built-in functions,
 * so those that copy or search a collection are wrapped, and their element counts are added to the caller.
 * Test code is excluded. Copies of plain objects and string searches are not counted.
 */
import { Session } from 'node:inspector';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** Steps of each function, by its file below `src/` and its name. */
export type Steps = ReadonlyMap<string, number>;

const PROGRAM = join(dirname(fileURLToPath(import.meta.url)), '..', '..', 'src', '/');
const TESTS = join(PROGRAM, '..', 'test', '/');
const SELF = fileURLToPath(import.meta.url);
/** Shorter copies cost no more than the call, which V8 already counts. */
const COUNTED_LENGTH_MIN = 32;
/** Number of copied bytes that count as one step. */
const BYTES_PER_STEP = 8;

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

  /**
   * Counts the files whose URLs contain `own`. If `countsCopies` is false, built-in functions are not
   * wrapped.
   */
  constructor(
    private readonly own = PROGRAM,
    private readonly countsCopies = true,
  ) {}

  start(): void {
    this.session.connect();
    this.post('Profiler.enable');
    this.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
    if (!this.countsCopies) return;
    this.wrapLists();
    this.wrapBytes();
    this.wrapIteration();
  }

  stop(): void {
    for (const restore of this.unwrap.reverse()) restore();
    this.session.disconnect();
  }

  /** Returns the counts and resets them. */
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
    // `splice` moves all following elements.
    this.wrap(Array.prototype, 'splice', (list, _removed, [start]) => sizeOf(list) - Number(start));
    this.wrap(Array.prototype, 'indexOf', (list, at) => (at === -1 ? sizeOf(list) : Number(at)));
    this.wrap(Array.prototype, 'includes', (list, isThere) => (isThere ? 0 : sizeOf(list)));
  }

  private wrapBytes(): void {
    const made: Weigh = (_bytes, made) => sizeOf(made) / BYTES_PER_STEP;
    for (const name of ['concat', 'from'] as const) this.wrap(Buffer, name, made);
    this.wrap(Buffer.prototype, 'toString', made);
    this.wrap(Buffer.prototype, 'copy', (_bytes, count) => Number(count) / BYTES_PER_STEP);
    const typed = Object.getPrototypeOf(Uint8Array.prototype);
    this.wrap(typed, 'set', (_bytes, _nothing, [from]) => sizeOf(from) / BYTES_PER_STEP);
  }

  /** Wraps iterators, which is the only way to observe spread, destructuring and `new Map(old)`. */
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

  private replace(from: object, name: PropertyKey, createWrapper: (original: Method) => Method): void {
    const before = Object.getOwnPropertyDescriptor(from, name)!;
    Object.defineProperty(from, name, { ...before, value: createWrapper(before.value as Method) });
    this.unwrap.push(() => Object.defineProperty(from, name, before));
  }

  private count(weight: number): void {
    const site = this.site();
    if (site !== undefined) this.add(site, weight);
  }

  private add(site: string, weight: number): void {
    this.copied.set(site, (this.copied.get(site) ?? 0) + weight);
  }

  /** Returns the calling location in the program, or undefined if the caller is a test. */
  private site(): string | undefined {
    const { stackTraceLimit } = Error;
    Error.stackTraceLimit = 10;
    const { stack = '' } = new Error();
    Error.stackTraceLimit = stackTraceLimit;
    for (const line of stack.split('\n')) {
      if (line.includes(SELF)) continue;
      const location = line.split(this.own)[1];
      if (location !== undefined) return `${location.replace(/:\d+\)?$/, '')} copies`;
      if (line.includes(TESTS)) return undefined;
    }
    return undefined;
  }
}

/** Returns the number of elements that a call copied, moved or inspected. */
type Weigh = (self: unknown, result: unknown, args: readonly unknown[]) => number;

function sizeOf(list: unknown): number {
  return (list as { readonly length?: number } | undefined)?.length ?? 0;
}
