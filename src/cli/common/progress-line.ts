/**
 * Progress of a long command on standard error: one line that is overwritten on a terminal, elsewhere a line now and then.
 */
import type { Env } from '../../runtime/env.js';

const TTY_INTERVAL_MS = 200;
const NON_TTY_INTERVAL_MS = 5000;

export class ProgressLine {
  private lastUpdateMs = Number.NEGATIVE_INFINITY;
  private isVisible = false;

  constructor(private readonly env: Pick<Env, 'monotonicMs'>) {}

  /** Calls `text` only if it is time to show something. */
  update(text: () => string): void {
    const nowMs = this.env.monotonicMs();
    const { isTTY } = process.stderr;
    if (nowMs - this.lastUpdateMs < (isTTY ? TTY_INTERVAL_MS : NON_TTY_INTERVAL_MS)) return;
    this.lastUpdateMs = nowMs;
    process.stderr.write(isTTY ? `\r\x1b[K${text()}` : `${text()}\n`);
    this.isVisible = isTTY;
  }

  /** Prints a line that stays. */
  print(text: string): void {
    this.clear();
    process.stderr.write(`${text.replaceAll('\n', ' ')}\n`);
  }

  clear(): void {
    if (this.isVisible) process.stderr.write('\r\x1b[K');
    this.isVisible = false;
  }
}
