/**
 * Logs what the node is waiting for whenever that changes, because the log is where operators look after a
 * restart.
 */
import { type Env, every, type Timer } from '../../runtime/env.js';

/** Interval between checks. It is long enough that most elections are not logged. */
const CHECK_INTERVAL_MS = 3000;

export class ReadinessLog {
  private lastLogged = '';
  private readonly timer: Timer;

  constructor(
    private readonly env: Env,
    /** Returns what the node is waiting for, an empty string if it is ready, or undefined if it is stopping. */
    private readonly describeWait: () => string | undefined,
  ) {
    this.timer = every(env, CHECK_INTERVAL_MS, () => this.logChange());
  }

  close(): void {
    this.timer.cancel();
  }

  private logChange(): void {
    const what = this.describeWait();
    if (what === undefined || what === this.lastLogged) return;
    this.lastLogged = what;
    if (what === '') this.env.log.info('node is ready', {});
    else this.env.log.info('waiting', { what });
  }
}
