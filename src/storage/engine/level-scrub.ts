/**
 * Verifies the block checksums of an open database's table files, in recurring passes. classic-level cannot make LevelDB
 * check them, so a scan trusts a corrupt key, and a compaction gives it a valid checksum.
 */
import { join } from 'node:path';
import { checkTableFile } from './level-check.js';
import { tableFileName } from './level-manifest.js';

const REST_MS_MIN = 60_000;
/** The rest between two passes is this many times the work of one. */
const REST_FACTOR = 200;
/** Most tables differ only slightly in size. */
const HEADROOM = 1.1;

interface Database {
  readonly location: string;
  getProperty(name: string): string;
}

export class TableScrub {
  private remaining: string[] = [];
  private buffer: Buffer | undefined;
  private busyMs = 0;
  private dueAtMs: number;
  /** True while a full compaction is waiting for the pass. */
  isUrgent = false;

  constructor(
    private readonly database: Database,
    isVerified: boolean,
    private readonly nowMs: () => number = () => performance.now(),
  ) {
    this.dueAtMs = nowMs() + (isVerified ? REST_MS_MIN : 0);
  }

  /** Starts a pass over the live tables. Any other file may still be being written. */
  start(isUrgent: boolean): void {
    const tables = this.database.getProperty('leveldb.sstables').matchAll(/^ (\d+):/gm);
    this.remaining = Array.from(tables, ([, number]) => tableFileName(Number(number)));
    this.busyMs = 0;
    this.isUrgent = isUrgent;
  }

  startIfDue(): void {
    if (this.remaining.length === 0 && this.nowMs() >= this.dueAtMs) this.start(false);
  }

  /** Verifies one table, or returns false if none is left. Rejects with a `CorruptionError` that names the file. */
  async step(): Promise<boolean> {
    const name = this.remaining.at(-1);
    if (name === undefined) return false;
    const startMs = this.nowMs();
    await checkTableFile(join(this.database.location, name), this.reuseBuffer);
    this.remaining.pop();
    if (this.remaining.length === 0) this.buffer = undefined;
    this.busyMs += this.nowMs() - startMs;
    this.dueAtMs = this.nowMs() + Math.max(REST_MS_MIN, REST_FACTOR * this.busyMs);
    return true;
  }

  private readonly reuseBuffer = (bytes: number): Buffer => {
    if (this.buffer === undefined || this.buffer.length < bytes)
      this.buffer = Buffer.allocUnsafeSlow(Math.ceil(HEADROOM * bytes));
    return this.buffer;
  };
}
