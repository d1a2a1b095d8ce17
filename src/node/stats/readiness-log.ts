/**
 * Logs what the node waits for, whenever that changes: after a restart operators look into the log.
 */
import { type Env, every, type Timer } from '../../runtime/env.js';

/** Interval between two checks, long enough that most elections are not logged. */
const CHECK_INTERVAL_MS = 3000;

export class ReadinessLog {
  private lastLogged = '';
  private readonly timer: Timer;

  constructor(
    private readonly env: Env,
    /** What the node waits for, in words; empty: nothing. */
    private readonly describeWait: () => string,
  ) {
    this.timer = every(env, CHECK_INTERVAL_MS, () => this.logChange());
  }

  close(): void {
    this.timer.cancel();
  }

  private logChange(): void {
    const what = this.describeWait();
    if (what === this.lastLogged) return;
    this.lastLogged = what;
    if (what === '') this.env.log.info('node is ready', {});
    else this.env.log.info('waiting', { what });
  }
}
