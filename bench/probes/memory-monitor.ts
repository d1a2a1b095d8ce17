/**
 * Looks at processes a few times a second, from outside: the most memory that any of them had.
 *
 * Resident memory has two parts. What the process made itself (anonymous) is its own. What it mapped of files, LevelDB's tables
 * above all, is the kernel's page cache, which it may take back at any time; tools show the sum.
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
    this.timer = setInterval(() => this.look(), POLL_MS);
  }

  /** The most so far, and counting begins anew. */
  take(): MemoryUsage {
    this.look();
    const { peak } = this;
    this.peak = { totalBytes: 0, anonymousBytes: 0 };
    return peak;
  }

  stop(): void {
    clearInterval(this.timer);
  }

  private look(): void {
    for (const pid of this.pids()) {
      try {
        const now = readMemoryUsage(pid);
        this.peak = {
          totalBytes: Math.max(this.peak.totalBytes, now.totalBytes),
          anonymousBytes: Math.max(this.peak.anonymousBytes, now.anonymousBytes),
        };
      } catch {
        // It has ended, or is being started again.
      }
    }
  }
}

export function formatMib(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(0)} MiB`;
}
