/**
 * Reads from a set of numbered files, such as those of the value log, through a cache of open file descriptors.
 *
 * Reads share libuv's thread pool with the binlog's writes, so only a few run at a time, and the rest wait
 * here in order. Waiting reads of neighboring ranges are merged, because a busy event loop completes few reads per second.
 */
import { descriptorLimit } from '../runtime/open-files.js';
import { Slicer } from '../util/bytes.js';
import { Queue } from '../util/queue.js';
import { toReadError } from './corruption.js';
import type { Files, ReadFile } from './files.js';

const CONCURRENT_READS_MAX = 8;
const MERGED_BYTES_MAX = 512 * 1024;
const MERGED_GAP_BYTES_MAX = 32 * 1024;
/**
 * A node has four readers: for the value log and for the table files, in each of two threads. Together they use at most
 * a quarter of the process's file descriptors.
 */
const OPEN_FILES_MAX = Math.min(8192, Math.floor(descriptorLimit() / 16));
/** The most that one synchronous read returns. */
export const INLINE_BYTES_MAX = 32 * 1024;
/** Holds the result of the latest synchronous read. */
const scratch = new Slicer(Buffer.allocUnsafeSlow(INLINE_BYTES_MAX));

/** Runs a read that blocks the event loop, unless recent ones had to wait for the disk. */
export type InlinePolicy = <Result>(read: () => Result) => Result | undefined;

interface OpenFile {
  readonly opening: Promise<ReadFile>;
  handle: ReadFile | undefined;
  /** The number of reads that are queued or in flight. */
  reads: number;
  onIdle: (() => void) | undefined;
}

interface Range {
  readonly number: number;
  from: number;
  to: number;
}

export class FileReader {
  /** The open files, in the order in which they were opened. */
  private readonly open = new Map<number, OpenFile>();
  /** The files that are waiting for their last reads to finish. */
  private readonly closing = new Set<Promise<void>>();
  private readonly waiting = new Queue<() => void>();
  /** The last read in `waiting`, whose range may still grow. */
  private last: { readonly range: Range; readonly bytes: Promise<Buffer> } | undefined;
  private inFlight = 0;
  private isClosed = false;

  constructor(
    private readonly files: Files,
    private readonly pathOf: (number: number) => string,
  ) {}

  /** Returns fewer than `length` bytes only at the end of the file. */
  async read(number: number, offset: number, length: number): Promise<Buffer> {
    const wanted = { number, from: offset, to: offset + length };
    if (this.inFlight < CONCURRENT_READS_MAX) return this.readRange(wanted);
    if (this.last === undefined || !tryExtend(this.last.range, wanted)) {
      const range = { ...wanted };
      this.last = { range, bytes: this.readRange(range) };
    }
    const { range, bytes } = this.last;
    try {
      return (await bytes).subarray(wanted.from - range.from, wanted.to - range.from);
    } catch (error) {
      if (range.to - range.from === length) throw error;
      // The bad sector may belong to a neighbor.
      return this.readRange(wanted);
    }
  }

  private async readRange(range: Range): Promise<Buffer> {
    const { number } = range;
    const file = this.open.get(number) ?? this.openFile(number);
    file.reads++;
    if (this.isClosed) this.startClosing(number);
    if (this.inFlight < CONCURRENT_READS_MAX) this.inFlight++;
    else await new Promise<void>((resolve) => this.waiting.push(resolve));
    if (this.last?.range === range) this.last = undefined;
    try {
      return await (file.handle ?? (await file.opening)).read(range.from, range.to - range.from);
    } catch (error) {
      throw toReadError(this.pathOf(number), error);
    } finally {
      const next = this.waiting.shift();
      if (next === undefined) this.inFlight--;
      else next();
      if (--file.reads === 0) file.onIdle?.();
    }
  }

  /**
   * Reads synchronously into a buffer that the next call overwrites. Returns undefined
   * if the range is too large or the file is not open yet, unless `mayBeSlow` is set.
   */
  readNow(
    file: number,
    offset: number,
    length: number,
    mayBeSlow = false,
    into = scratch,
  ): Buffer | undefined {
    // Replacing an open file would take longer than the slow read itself.
    const mayOpen = !this.isClosed && (!mayBeSlow || this.open.size < OPEN_FILES_MAX);
    const handle = (this.open.get(file) ?? (mayOpen ? this.openFile(file) : undefined))?.handle;
    if (handle === undefined || length > into.bytes.length)
      return mayBeSlow ? this.files.readNow?.(this.pathOf(file), offset, length) : undefined;
    const bytes = into.slice(0, length);
    const filled = handle.readNow(offset, length, bytes);
    return filled === length ? bytes : bytes.subarray(0, filled);
  }

  /** Closes a file, and resolves when no earlier call to `read` can still need it. */
  async release(number: number): Promise<void> {
    this.startClosing(number);
    await Promise.all(this.closing);
  }

  /** The owner's reads in flight may still ask for more. They are served, but leave no file open. */
  async close(): Promise<void> {
    this.isClosed = true;
    for (const number of [...this.open.keys()]) this.startClosing(number);
    await Promise.all(this.closing);
  }

  private openFile(number: number): OpenFile {
    if (this.open.size >= OPEN_FILES_MAX) this.startClosing(this.open.keys().next().value!);
    const opening = this.files.openForReading(this.pathOf(number));
    const file: OpenFile = { opening, handle: undefined, reads: 0, onIdle: undefined };
    // The waiting reads receive the error. Later reads try to open the file again.
    opening.then(
      (handle) => {
        file.handle = handle;
      },
      () => this.open.get(number) === file && this.open.delete(number),
    );
    this.open.set(number, file);
    return file;
  }

  private startClosing(number: number): void {
    const file = this.open.get(number);
    if (file === undefined) return;
    this.open.delete(number);
    const closed: Promise<void> = closeWhenIdle(file).then(() => void this.closing.delete(closed));
    this.closing.add(closed);
  }
}

function tryExtend(range: Range, { number, from, to }: Range): boolean {
  const merged = { from: Math.min(range.from, from), to: Math.max(range.to, to) };
  const gapBytes = Math.max(from - range.to, range.from - to);
  const fits =
    number === range.number &&
    gapBytes <= MERGED_GAP_BYTES_MAX &&
    merged.to - merged.from <= MERGED_BYTES_MAX;
  if (fits) Object.assign(range, merged);
  return fits;
}

/** Never rejects, because failing to close a read-only file loses nothing. */
async function closeWhenIdle(file: OpenFile): Promise<void> {
  if (file.reads > 0)
    await new Promise<void>((resolve) => {
      file.onIdle = resolve;
    });
  await file.opening.then((handle) => handle.close()).catch(() => {});
}
