/**
 * Prints the progress of a long-running command to stderr. On a terminal, a single line is updated in place.
 * Otherwise a new line is printed every few seconds.
 */
import type { Env } from '../../runtime/env.js';

const TTY_INTERVAL_MS = 200;
const NON_TTY_INTERVAL_MS = 5000;

export class ProgressLine {
  private lastUpdateMs = Number.NEGATIVE_INFINITY;
  private isVisible = false;

  constructor(private readonly env: Pick<Env, 'monotonicMs'>) {}

  /** Updates the progress line, subject to a rate limit. Calls `text` only if an update is due. */
  update(text: () => string): void {
    const nowMs = this.env.monotonicMs();
    const { isTTY } = process.stderr;
    if (nowMs - this.lastUpdateMs < (isTTY ? TTY_INTERVAL_MS : NON_TTY_INTERVAL_MS)) return;
    this.lastUpdateMs = nowMs;
    process.stderr.write(isTTY ? `\r\x1b[K${text()}` : `${text()}\n`);
    this.isVisible = isTTY;
  }

  /** Clears the progress line and prints a permanent message. */
  print(text: string): void {
    this.clear();
    process.stderr.write(`${text.replaceAll('\n', ' ')}\n`);
  }

  clear(): void {
    if (this.isVisible) process.stderr.write('\r\x1b[K');
    this.isVisible = false;
  }
}
