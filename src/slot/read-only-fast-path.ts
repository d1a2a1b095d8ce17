/**
 * The read-only fast path for write commands that often change nothing, such as scripts. The leader first
 * runs such a command as a read, and logs it only if it tries to write.
 *
 * This file decides when the fast path is worth trying, using exponential backoff per script. After an
 * attempt that tried to write, a number of calls go straight to the log, and that number doubles after each
 * further failed attempt. A script that always writes therefore rarely runs twice, while a script that stops
 * writing is eventually noticed.
 */
/** When this many scripts are tracked, all backoff state is dropped. That only costs a few extra attempts. */
const TRACKED_NAMES_MAX = 4096;
/** Maximum number of consecutive calls that skip the fast path. */
const SKIPS_MAX = 255;

export class ReadOnlyFastPath {
  /** For each script, how many more calls skip the fast path, and the total length of the current backoff. */
  private readonly backoffs = new Map<string, { remaining: number; readonly total: number }>();

  /**
   * Returns true if this call should be tried as a read, and otherwise counts it as skipped. `name`
   * identifies the script or command (see `StateMachine.fastPathKey`).
   */
  shouldTry(name: string): boolean {
    const backoff = this.backoffs.get(name);
    if (backoff === undefined || backoff.remaining === 0) return true;
    backoff.remaining--;
    return false;
  }

  /** Records an attempt that changed nothing, so the next call is also tried. */
  recordReadOnly(name: string): void {
    this.backoffs.delete(name);
  }

  /** Records an attempt that tried to write, so the next 1, 3, 7, ... calls skip the fast path. */
  recordWrite(name: string): void {
    const total = Math.min(SKIPS_MAX, 2 * (this.backoffs.get(name)?.total ?? 0) + 1);
    if (this.backoffs.size >= TRACKED_NAMES_MAX) this.backoffs.clear();
    this.backoffs.set(name, { remaining: total, total });
  }
}
