/**
 * Progress of a long command on standard error: one line that is overwritten on a terminal, elsewhere a line now and then.
 */
import type { Env } from '../../runtime/env.js';

const TERMINAL_MS = 200;
const ELSEWHERE_MS = 5000;

export class ProgressLine {
  private shownAtMs = Number.NEGATIVE_INFINITY;
  private isOpen = false;

  constructor(private readonly env: Pick<Env, 'monotonicMs'>) {}

  /** Calls `text` only if it is time to show something. */
  show(text: () => string): void {
    const nowMs = this.env.monotonicMs();
    const { isTTY } = process.stderr;
    if (nowMs - this.shownAtMs < (isTTY ? TERMINAL_MS : ELSEWHERE_MS)) return;
    this.shownAtMs = nowMs;
    process.stderr.write(isTTY ? `\r\x1b[K${text()}` : `${text()}\n`);
    this.isOpen = isTTY;
  }

  /** Prints a line that stays. */
  say(text: string): void {
    this.end();
    process.stderr.write(`${text.replaceAll('\n', ' ')}\n`);
  }

  end(): void {
    if (this.isOpen) process.stderr.write('\r\x1b[K');
    this.isOpen = false;
  }
}
