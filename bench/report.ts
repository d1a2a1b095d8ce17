/**
 * Prints a benchmark's output, copies it to `.out/<name>.txt` (or to `$BENCH_OUT`), and collects its checks.
 *
 * The exit code is 1 if a check failed, 2 if none failed but one was skipped, and 0 otherwise. A check that
 * could not run never counts as passed.
 */
import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { cpus, totalmem } from 'node:os';
import { join } from 'node:path';
import { packageRoot } from '../src/rpc/grpc/package-root.js';

export const EXIT = { pass: 0, fail: 1, skipped: 2 } as const;
export type Verdict = keyof typeof EXIT;

export interface Ratio {
  readonly value: number;
  /** True if the denominator is only a lower bound. */
  readonly isUpperBound: boolean;
}

/** An upper bound can prove that a ratio is too low, but not that it is high enough. */
export function ratioVerdict({ value, isUpperBound }: Ratio, min: number): Verdict {
  if (!(value >= min)) return 'fail';
  return isUpperBound ? 'skipped' : 'pass';
}

/** Operations per second of Talus and of another system, from the same run. */
export interface Headline {
  readonly workload: string;
  readonly peer: string;
  readonly talusRate: number;
  readonly peerRate: number;
  /** True if the load generator may have limited the peer. */
  readonly isPeerLimited?: boolean;
}

/** What a finished benchmark saves in `<name>.json`. */
export interface Summary {
  readonly headlines: readonly Headline[];
  /** The failed checks that make the figures meaningless, such as error replies. A missed threshold is not one. */
  readonly errors: readonly string[];
}

export class Report {
  readonly file: string;
  readonly checks: { readonly verdict: Verdict; readonly text: string }[] = [];
  readonly headlines: Headline[] = [];
  private readonly errors: string[] = [];

  constructor(readonly name: string) {
    const directory = process.env.BENCH_OUT ?? join(packageRoot(), '.out');
    mkdirSync(directory, { recursive: true });
    this.file = join(directory, `${name}.txt`);
    writeFileSync(this.file, '');
    this.line(`${name}: ${machine()}`);
  }

  line(text: string): void {
    console.log(text);
    this.detail(text);
  }

  /** Writes a line to the file without printing it. */
  detail(text: string): void {
    appendFileSync(this.file, `${text}\n`);
  }

  below(what: string, value: number, limit: number, unit: string): void {
    const digits = Number.isInteger(limit) && limit >= 10 ? 0 : 1;
    const shown = `${value.toFixed(digits)} ${unit}, limit ${limit} ${unit}`;
    this.checks.push({ verdict: value < limit ? 'pass' : 'fail', text: `${what}: ${shown}` });
  }

  ratioAtLeast(what: string, ratio: Ratio, min: number): void {
    const { value, isUpperBound } = ratio;
    const shown = `${value.toFixed(2)}x, minimum ${min.toFixed(2)}x`;
    const bound = isUpperBound ? '; this is an upper bound, because the generator limited the baseline' : '';
    this.checks.push({ verdict: ratioVerdict(ratio, min), text: `${what}: ${shown}${bound}` });
  }

  ratioAtMost(what: string, value: number, max: number): void {
    const text = `${what}: ${value.toFixed(2)}x, maximum ${max.toFixed(2)}x`;
    this.checks.push({ verdict: value <= max ? 'pass' : 'fail', text });
  }

  atLeast(what: string, value: number, limit: number, unit: string): void {
    const shown = `${value.toFixed(0)} ${unit}, minimum ${limit} ${unit}`;
    this.checks.push({ verdict: value >= limit ? 'pass' : 'fail', text: `${what}: ${shown}` });
  }

  /** Records a check that has no numeric threshold. */
  check(what: string, hasPassed: boolean): void {
    this.checks.push({ verdict: hasPassed ? 'pass' : 'fail', text: what });
    if (!hasPassed) this.errors.push(what);
  }

  skipped(reason: string): void {
    this.checks.push({ verdict: 'skipped', text: reason });
  }

  /** Saves the summary, prints the checks and returns the overall verdict. */
  finish(): Verdict {
    const summary: Summary = { headlines: this.headlines, errors: this.errors };
    writeFileSync(this.file.replace(/txt$/, 'json'), JSON.stringify(summary));
    for (const { verdict, text } of this.checks) this.line(`${verdict.toUpperCase().padEnd(8)}${text}`);
    if (this.checks.some(({ verdict }) => verdict === 'fail')) return 'fail';
    return this.checks.every(({ verdict }) => verdict === 'pass') ? 'pass' : 'skipped';
  }
}

export function machine(): string {
  const memory = `${Math.round(totalmem() / 2 ** 30)} GiB`;
  return `${cpus().length} x ${cpus()[0]?.model}, ${memory}, Node ${process.version}`;
}

/**
 * Returns the quantile for `share`, such as 0.5 for the median. Between two values, it picks the higher one.
 */
export function quantile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN;
}

export function distribution(values: readonly number[], unit: string): string {
  const at = (share: number): string => quantile(values, share).toFixed(0);
  return `p50 ${at(0.5)}, p90 ${at(0.9)}, p99 ${at(0.99)}, max ${at(1)} ${unit} (${values.length})`;
}
