/**
 * Results of checks, and the overall verdict of a run.
 *
 * Besides `pass` and `fail`, a verdict can be `invalid`: the run did too little work, or the harness itself
 * had a problem. An invalid run never counts as passed.
 */
export interface CheckResult {
  readonly check: string;
  readonly verdict: 'pass' | 'fail' | 'invalid';
  /** One line. */
  readonly summary: string;
  /** Multi-line explanation of a failure. */
  readonly detail?: string;
}

export const pass = (check: string, summary: string): CheckResult => ({ check, verdict: 'pass', summary });
export const invalid = (check: string, summary: string): CheckResult => ({
  check,
  verdict: 'invalid',
  summary,
});
export const fail = (check: string, summary: string, detail?: string): CheckResult => ({
  check,
  verdict: 'fail',
  summary,
  ...(detail === undefined ? {} : { detail }),
});

/** Combines the results. `fail` takes precedence over `invalid`, and both take precedence over `pass`. */
export function overallVerdict(results: readonly CheckResult[]): CheckResult['verdict'] {
  if (results.some((result) => result.verdict === 'fail')) return 'fail';
  if (results.length === 0 || results.some((result) => result.verdict === 'invalid')) return 'invalid';
  return 'pass';
}

export const EXIT_CODES = { pass: 0, fail: 1, invalid: 2 } as const;

export function formatResult(result: CheckResult): string {
  return `${result.verdict.toUpperCase().padEnd(7)} ${result.check.padEnd(20)} ${result.summary}`;
}
