/**
 * Disk space monitoring: samples the free space so that a node notices in time that its disk is filling up,
 * whichever process fills it. The binlog writer owns the monitor.
 *
 * The disk is in one of four states:
 * - `DISK_OK`: normal operation.
 * - `DISK_LOW`: free space is below the `freeBytesMin` watermark. Avoidable work that needs more space is not
 *   started.
 * - `DISK_CRITICAL`: free space is below half of the watermark. The rest is reserved for work that frees
 *   space (checkpoints, purge) or must not fail (votes).
 * - `DISK_FULL`: a binlog write ran out of space and is waiting.
 *
 * A sample is taken whenever the binlog has grown by a small fraction of the watermark, and also on a timer.
 * The timer is short enough that even a fast writer, such as another process or the storage engine, cannot
 * reach the reserve unnoticed. To prevent flapping, a state is left only when free space is somewhat above its
 * threshold.
 */
import { DiskFull, isDiskFull } from './disk-full.js';
import type { Files } from './files.js';

export const DISK_OK = 0;
export const DISK_LOW = 1;
export const DISK_CRITICAL = 2;
export const DISK_FULL = 3;
/** The state of the disk. A larger value means less free space. */
export type DiskState = typeof DISK_OK | typeof DISK_LOW | typeof DISK_CRITICAL | typeof DISK_FULL;

export const CRITICAL_FRACTION = 0.5;
/** The margin for `DISK_LOW` is small, because users have to delete that much before they can write again. */
const HYSTERESIS_FACTORS = { [DISK_LOW]: 1.05, [DISK_CRITICAL]: 1.25 };
const SAMPLE_BYTES_MAX = 16 * 1024 * 1024;
const SAMPLE_BYTES_MIN = 64 * 1024;
/** Number of samples taken between the watermark and a full disk, assuming that only the binlog grows. */
const SAMPLES_PER_WATERMARK = 16;
const SAMPLE_MS_MIN = 100;
const SAMPLE_MS_MAX = 2000;
/** Assumed write rate of the fastest writer: 1 GiB/s. */
const WRITER_BYTES_PER_MS = (1024 * 1024 * 1024) / 1000;

export class DiskSpaceMonitor {
  /** Free space at the last sample. */
  freeBytes = Number.POSITIVE_INFINITY;
  /** True while a binlog write is waiting for free space. Set by `DiskFullRetrier`. */
  isWriteBlocked = false;
  private level: DiskState = DISK_OK;
  private sinceSampleBytes = 0;
  private readonly sampleBytes: number;

  constructor(
    private readonly files: Pick<Files, 'freeBytes'>,
    private readonly freeBytesMin: number,
  ) {
    const stepBytes = freeBytesMin / SAMPLES_PER_WATERMARK;
    this.sampleBytes = Math.max(SAMPLE_BYTES_MIN, Math.min(SAMPLE_BYTES_MAX, stepBytes));
  }

  get diskState(): DiskState {
    return this.isWriteBlocked ? DISK_FULL : this.level;
  }

  /** The delay between the last sample and the next timed sample. */
  get sampleAfterMs(): number {
    if (this.diskState !== DISK_OK) return SAMPLE_MS_MIN;
    const headroomBytes = this.freeBytes - this.freeBytesMin * CRITICAL_FRACTION;
    return Math.max(SAMPLE_MS_MIN, Math.min(SAMPLE_MS_MAX, headroomBytes / WRITER_BYTES_PER_MS));
  }

  /** Counts bytes written to the binlog, and starts a background sample if enough have accumulated. */
  recordWrite(bytes: number): void {
    this.sinceSampleBytes += bytes;
    if (this.sinceSampleBytes >= this.sampleBytes) void this.sample();
  }

  /**
   * Samples the free space and updates the state. Never rejects: if the file system cannot report its free
   * space, the previous value is kept.
   */
  async sample(): Promise<void> {
    this.sinceSampleBytes = 0;
    try {
      this.freeBytes = await this.files.freeBytes();
    } catch {
      return;
    }
    if (this.isBelow(DISK_CRITICAL, this.freeBytesMin * CRITICAL_FRACTION)) this.level = DISK_CRITICAL;
    else this.level = this.isBelow(DISK_LOW, this.freeBytesMin) ? DISK_LOW : DISK_OK;
  }

  private isBelow(level: keyof typeof HYSTERESIS_FACTORS, watermarkBytes: number): boolean {
    return this.freeBytes < watermarkBytes * (this.level >= level ? HYSTERESIS_FACTORS[level] : 1);
  }
}

// `DiskFullRetrier` retries a write that failed because the disk was full, each time a sample shows enough
// free space.
//
// The partial write is undone between attempts, so the write is all-or-nothing and leaves no unacknowledged
// data on disk. Any other failure, including a failure to undo, is passed to the caller.

interface BlockedWrite {
  readonly bytes: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

export class DiskFullRetrier {
  private blockedWrite: BlockedWrite | undefined;
  private closed = false;

  constructor(private readonly monitor: DiskSpaceMonitor) {}

  /**
   * Runs `work`, which writes `bytes` bytes, and retries it while the disk is full. Only one write may be in
   * progress at a time.
   */
  async write<Result>(
    bytes: number,
    work: () => Promise<Result>,
    undo: () => Promise<void>,
  ): Promise<Result> {
    try {
      for (;;) {
        const result = await this.attempt(work, undo);
        if (result !== undefined) return result.value;
        await this.waitForSpace(bytes);
      }
    } finally {
      this.monitor.isWriteBlocked = false;
    }
  }

  /** Samples the free space, and retries the blocked write if it now fits. */
  async sample(): Promise<void> {
    await this.monitor.sample();
    const { blockedWrite } = this;
    if (blockedWrite === undefined || this.monitor.freeBytes < blockedWrite.bytes) return;
    this.blockedWrite = undefined;
    blockedWrite.resolve();
  }

  /** Rejects the blocked write, and any later write that would have to wait. */
  close(): void {
    this.closed = true;
    this.blockedWrite?.reject(new DiskFull('closed while the disk was full'));
    this.blockedWrite = undefined;
  }

  private async attempt<Result>(
    work: () => Promise<Result>,
    undo: () => Promise<void>,
  ): Promise<{ readonly value: Result } | undefined> {
    try {
      return { value: await work() };
    } catch (error) {
      if (!isDiskFull(error)) throw error;
    }
    this.monitor.isWriteBlocked = true;
    await undo();
    return undefined;
  }

  private waitForSpace(bytes: number): Promise<void> {
    if (this.closed) return Promise.reject(new DiskFull('the disk is full'));
    return new Promise((resolve, reject) => {
      this.blockedWrite = { bytes, resolve, reject };
    });
  }
}
