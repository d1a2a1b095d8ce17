/**
 * What a measurement says: its figures on the screen and in `.out/<name>.txt` (BENCH_OUT names another folder), its goals at the end, one line each, and all of it
 * once more in the exit code: 0 every goal met, 1 one missed, 2 nothing shown.
 *
 * What could not run is SKIPPED with its reason, and is never taken for a goal that was met.
 */
import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { cpus, totalmem } from 'node:os';
import { join } from 'node:path';
import { packageRoot } from '../src/rpc/grpc/package-root.js';

export const EXIT = { pass: 0, fail: 1, skipped: 2 } as const;
export type Verdict = keyof typeof EXIT;

export interface Ratio {
  readonly value: number;
  /** What it was divided by may be larger. */
  readonly isUpperBound: boolean;
}

/** A bound from above can show that a goal was missed, and never that it was met. */
export function ratioVerdict({ value, isUpperBound }: Ratio, min: number): Verdict {
  if (!(value >= min)) return 'fail';
  return isUpperBound ? 'skipped' : 'pass';
}

export class Report {
  readonly file: string;
  readonly checks: { readonly verdict: Verdict; readonly text: string }[] = [];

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

  /** For the file only. */
  detail(text: string): void {
    appendFileSync(this.file, `${text}\n`);
  }

  below(what: string, value: number, limit: number, unit: string): void {
    const digits = Number.isInteger(limit) && limit >= 10 ? 0 : 1;
    const shown = `${value.toFixed(digits)} ${unit}, goal below ${limit} ${unit}`;
    this.checks.push({ verdict: value < limit ? 'pass' : 'fail', text: `${what}: ${shown}` });
  }

  ratioAtLeast(what: string, ratio: Ratio, min: number): void {
    const { value, isUpperBound } = ratio;
    const shown = `${value.toFixed(2)}x, goal at least ${min.toFixed(2)}x`;
    const bound = isUpperBound ? '; not more than that, for the generator was the limit of the other' : '';
    this.checks.push({ verdict: ratioVerdict(ratio, min), text: `${what}: ${shown}${bound}` });
  }

  atLeast(what: string, value: number, limit: number, unit: string): void {
    const shown = `${value.toFixed(0)} ${unit}, goal at least ${limit} ${unit}`;
    this.checks.push({ verdict: value >= limit ? 'pass' : 'fail', text: `${what}: ${shown}` });
  }

  /** A goal without a number. */
  check(what: string, isSo: boolean): void {
    this.checks.push({ verdict: isSo ? 'pass' : 'fail', text: what });
  }

  skipped(reason: string): void {
    this.checks.push({ verdict: 'skipped', text: reason });
  }

  /** Prints the goals and says how they went, all in all. */
  finish(): Verdict {
    for (const { verdict, text } of this.checks) this.line(`${verdict.toUpperCase().padEnd(8)}${text}`);
    if (this.checks.some(({ verdict }) => verdict === 'fail')) return 'fail';
    return this.checks.every(({ verdict }) => verdict === 'pass') ? 'pass' : 'skipped';
  }
}

export function machine(): string {
  const memory = `${Math.round(totalmem() / 2 ** 30)} GiB`;
  return `${cpus().length} x ${cpus()[0]?.model}, ${memory}, Node ${process.version}`;
}

/** `share` 0.5 is the median; the higher of two where it falls between them. */
export function quantile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN;
}

export function distribution(values: readonly number[], unit: string): string {
  const at = (share: number): string => quantile(values, share).toFixed(0);
  return `p50 ${at(0.5)}, p90 ${at(0.9)}, p99 ${at(0.99)}, max ${at(1)} ${unit} (${values.length})`;
}
