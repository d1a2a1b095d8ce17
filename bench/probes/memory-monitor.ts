/**
 * Samples the resident memory (RSS) of processes and tracks the peak.
 *
 * RSS consists of anonymous memory and mapped files, mostly LevelDB tables. Mapped files are page cache,
 * which the kernel can reclaim at any time, so anonymous memory is reported separately.
 */
import { readFileSync } from 'node:fs';

const POLL_MS = 200;

export interface MemoryUsage {
  readonly totalBytes: number;
  readonly anonymousBytes: number;
}

export function readMemoryUsage(pid: number): MemoryUsage {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  const kilobytes = (name: string): number =>
    Number(new RegExp(`^${name}:\\s+(\\d+) kB$`, 'm').exec(status)?.[1] ?? Number.NaN);
  return { totalBytes: kilobytes('VmRSS') * 1024, anonymousBytes: kilobytes('RssAnon') * 1024 };
}

export class MemoryMonitor {
  peak: MemoryUsage = { totalBytes: 0, anonymousBytes: 0 };
  private readonly timer: NodeJS.Timeout;

  constructor(private readonly pids: () => readonly number[]) {
    this.timer = setInterval(() => this.sample(), POLL_MS);
  }

  /** Returns the peak and resets it. */
  take(): MemoryUsage {
    this.sample();
    const { peak } = this;
    this.peak = { totalBytes: 0, anonymousBytes: 0 };
    return peak;
  }

  stop(): void {
    clearInterval(this.timer);
  }

  private sample(): void {
    for (const pid of this.pids()) {
      try {
        const now = readMemoryUsage(pid);
        this.peak = {
          totalBytes: Math.max(this.peak.totalBytes, now.totalBytes),
          anonymousBytes: Math.max(this.peak.anonymousBytes, now.anonymousBytes),
        };
      } catch {
        // The process has exited or is restarting.
      }
    }
  }
}

export function formatMib(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(0)} MiB`;
}
