/**
 * Writes that often change nothing, as scripts do: the leader runs them as a read first, and only those that would change something
 * are logged.
 *
 * The results are remembered by script. After a trial that found a change, a number of calls go into the log at once, and twice as many after the next one:
 * a script that always writes hardly ever runs twice, and one that stops writing is noticed.
 */
/** With this many scripts remembered, all are forgotten: that only costs some trials. */
const TRACKED_NAMES_MAX = 4096;
/** Most calls in a row that skip the trial. */
const SKIPS_MAX = 255;

export class ReadOnlyFastPath {
  /** For each script: how many more calls skip the trial, and how many were to skip it in all. */
  private readonly backoffs = new Map<string, { remaining: number; readonly total: number }>();

  /** Whether this call is to be tried as a read. If not, it counts as skipped. `name` stands for the script or command (`mayOnlyRead`). */
  shouldTry(name: string): boolean {
    const backoff = this.backoffs.get(name);
    if (backoff === undefined || backoff.remaining === 0) return true;
    backoff.remaining--;
    return false;
  }

  /** Records a trial that changed nothing: the next call is tried, too. */
  recordReadOnly(name: string): void {
    this.backoffs.delete(name);
  }

  /** Records a trial that found a change: the next 1, 3, 7, ... calls skip theirs. */
  recordWrite(name: string): void {
    const total = Math.min(SKIPS_MAX, 2 * (this.backoffs.get(name)?.total ?? 0) + 1);
    if (this.backoffs.size >= TRACKED_NAMES_MAX) this.backoffs.clear();
    this.backoffs.set(name, { remaining: total, total });
  }
}
