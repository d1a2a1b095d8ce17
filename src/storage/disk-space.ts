/**
 * Samples the disk's free space, to notice in time that it is getting full, whichever program fills it.
 *
 *   AMPLE     all goes on
 *   LOW       below `freeBytesMin`: nothing that takes more room is begun where it can be helped
 *   RESERVED  below half of it: the rest is for what frees room (checkpoints, purge) and for what must not fail (votes)
 *   STARVED   a write of the log has found no room and waits
 *
 * A sample is taken whenever the log has grown by a small part of the mark, and by the clock: so soon that not even a fast writer
 * (another program, or the engine) gets from where the disk was to the reserve unseen. Off and on are a quarter apart,
 * or it would flap around a mark.
 */
import { DiskFull, isDiskFull } from './disk-full.js';
import type { Files } from './files.js';

export const DISK_OK = 0;
export const DISK_LOW = 1;
export const DISK_CRITICAL = 2;
export const DISK_FULL = 3;
/** Levels of free space; a larger one is worse. */
export type DiskState = typeof DISK_OK | typeof DISK_LOW | typeof DISK_CRITICAL | typeof DISK_FULL;

export const CRITICAL_FRACTION = 0.5;
const HYSTERESIS_FACTOR = 1.25;
const SAMPLE_BYTES_MAX = 16 * 1024 * 1024;
const SAMPLE_BYTES_MIN = 64 * 1024;
/** Samples between the mark and a full disk, if only the log grew. */
const SAMPLES_PER_WATERMARK = 16;
const SAMPLE_MS_MIN = 100;
const SAMPLE_MS_MAX = 2000;
/** Assumed speed of the fastest writer. */
const WRITER_BYTES_PER_MS = (1024 * 1024 * 1024) / 1000;

export class DiskSpaceMonitor {
  /** Free bytes at the last sample. */
  freeBytes = Number.POSITIVE_INFINITY;
  /** True while the log waits for space; set by its writer. */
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

  /** Time from the last sample to the next one by the clock. */
  get sampleAfterMs(): number {
    if (this.diskState !== DISK_OK) return SAMPLE_MS_MIN;
    const headroomBytes = this.freeBytes - this.freeBytesMin * CRITICAL_FRACTION;
    return Math.max(SAMPLE_MS_MIN, Math.min(SAMPLE_MS_MAX, headroomBytes / WRITER_BYTES_PER_MS));
  }

  /** Called with the number of bytes written. It may take a sample, which the log doesn't wait for. */
  recordWrite(bytes: number): void {
    this.sinceSampleBytes += bytes;
    if (this.sinceSampleBytes >= this.sampleBytes) void this.sample();
  }

  /** Takes a sample. Never rejects: if the file system doesn't report its space, the last value stays. */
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

  private isBelow(level: DiskState, watermarkBytes: number): boolean {
    return this.freeBytes < watermarkBytes * (this.level >= level ? HYSTERESIS_FACTOR : 1);
  }
}

// Repeats writes that found the disk full: at every sample of the gauge that shows some space.
//
// Between two attempts the beginning of the write is removed, so that the write is done as a whole or not at all, and nothing is on the disk that was not
// acknowledged. Any other failure, also of the removal, goes to the caller.

interface BlockedWrite {
  readonly bytes: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

export class DiskFullRetrier {
  private blockedWrite: BlockedWrite | undefined;
  private closed = false;

  constructor(private readonly monitor: DiskSpaceMonitor) {}

  /** Runs a write, one at a time. `bytes`: its size. */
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

  /** Takes a sample. A waiting write is tried again if there is space. */
  async sample(): Promise<void> {
    await this.monitor.sample();
    const { blockedWrite } = this;
    if (blockedWrite === undefined || this.monitor.freeBytes < blockedWrite.bytes) return;
    this.blockedWrite = undefined;
    blockedWrite.resolve();
  }

  /** Rejects the waiting write, and all later ones that would wait. */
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
