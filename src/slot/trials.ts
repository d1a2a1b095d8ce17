/**
 * Writes that often change nothing, as scripts do: the leader runs them as a read first, and only those that would change something take a place
 * in the log.
 *
 * The results are remembered by script. After a trial that found a change, a number of calls go into the log at once, and twice as many after the next one:
 * a script that always writes hardly ever runs twice, and one that stops writing is noticed.
 */
const NAMES_MAX = 4096;
const PASSED_MAX = 255;

export class Trials {
  /** For each script: how many more calls skip the trial, and how many were to skip it in all. */
  private readonly passed = new Map<string, { left: number; readonly all: number }>();

  isDue(name: string): boolean {
    const passed = this.passed.get(name);
    if (passed === undefined || passed.left === 0) return true;
    passed.left--;
    return false;
  }

  hasRead(name: string): void {
    this.passed.delete(name);
  }

  wouldWrite(name: string): void {
    const all = Math.min(PASSED_MAX, 2 * (this.passed.get(name)?.all ?? 0) + 1);
    if (this.passed.size >= NAMES_MAX) this.passed.clear();
    this.passed.set(name, { left: all, all });
  }
}
