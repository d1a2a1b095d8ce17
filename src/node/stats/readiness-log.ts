/**
 * Logs what the node waits for, whenever that changes: after a restart operators look into the log.
 */
import { type Env, every, type Timer } from '../../runtime/env.js';

/** Interval between two checks, long enough that most elections are not logged. */
const CHECK_MS = 3000;

export class WaitingLog {
  private said = '';
  private readonly timer: Timer;

  constructor(
    private readonly env: Env,
    /** What the node waits for, in words; empty: nothing. */
    private readonly waiting: () => string,
  ) {
    this.timer = every(env, CHECK_MS, () => this.logChange());
  }

  close(): void {
    this.timer.cancel();
  }

  private logChange(): void {
    const what = this.waiting();
    if (what === this.said) return;
    this.said = what;
    if (what === '') this.env.log.info('waits for nothing any more', {});
    else this.env.log.info('waiting', { what });
  }
}
