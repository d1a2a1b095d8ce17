/**
 * Writes that often change nothing, as scripts do: the leader runs them as a read first, and only those that would change something
 * are logged.
 *
 * The results are remembered by script. After a trial that found a change, a number of calls go into the log at once, and twice as many after the next one:
 * a script that always writes hardly ever runs twice, and one that stops writing is noticed.
 */
/** With this many scripts remembered, all are forgotten: that only costs some trials. */
const NAMES_MAX = 4096;
/** Most calls in a row that skip the trial. */
const PASSED_MAX = 255;

export class Trials {
  /** For each script: how many more calls skip the trial, and how many were to skip it in all. */
  private readonly passed = new Map<string, { left: number; readonly all: number }>();

  /** Whether this call is to be tried as a read. If not, it counts as skipped. `name` stands for the script or command (`mayOnlyRead`). */
  isDue(name: string): boolean {
    const passed = this.passed.get(name);
    if (passed === undefined || passed.left === 0) return true;
    passed.left--;
    return false;
  }

  /** Records a trial that changed nothing: the next call is tried, too. */
  hasRead(name: string): void {
    this.passed.delete(name);
  }

  /** Records a trial that found a change: the next 1, 3, 7, ... calls skip theirs. */
  wouldWrite(name: string): void {
    const all = Math.min(PASSED_MAX, 2 * (this.passed.get(name)?.all ?? 0) + 1);
    if (this.passed.size >= NAMES_MAX) this.passed.clear();
    this.passed.set(name, { left: all, all });
  }
}
