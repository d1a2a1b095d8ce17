/** The result of each test file, kept on disk so that an interrupted run can be resumed, and their summary. */
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { TestOutcome } from './reporter.js';

export interface FileResult {
  /** A file counts as skipped only if none of its tests ran. */
  readonly status: TestOutcome['status'];
  readonly seconds: number;
  readonly commit?: string | undefined;
  readonly tests: readonly TestOutcome[];
}

export class Results {
  constructor(private readonly directory: string) {}

  logPath(name: string): string {
    return join(this.directory, `${name}.log`);
  }

  read(name: string): FileResult | undefined {
    const path = this.recordPath(name);
    return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : undefined;
  }

  write(name: string, result: FileResult): void {
    const path = this.recordPath(name);
    writeFileSync(`${path}.tmp`, JSON.stringify(result));
    renameSync(`${path}.tmp`, path);
  }

  /** Marks the file as not run. */
  reset(name: string): void {
    mkdirSync(dirname(this.recordPath(name)), { recursive: true });
    rmSync(this.recordPath(name), { force: true });
  }

  /** Returns true if every test of the file ran and passed. */
  isComplete(name: string): boolean {
    return this.read(name)?.tests.every(({ status }) => status === 'passed') ?? false;
  }

  /** Counts the outcomes, and lists whatever did not pass. Skipped tests are grouped by their reason. */
  summarize(names: readonly string[]): {
    readonly text: string;
    readonly isSuccess: boolean;
    readonly hasSkips: boolean;
  } {
    const files = { passed: 0, failed: 0, skipped: 0, 'not run': 0 };
    const tests = { passed: 0, failed: 0, skipped: 0 };
    const commits: Record<string, number> = {};
    const sections = new Map<string, string>();
    const list = (heading: string, line: string): void =>
      void sections.set(heading, `${sections.get(heading) ?? `\n${heading}\n`}  ${line}\n`);
    for (const file of names) {
      const result = this.read(file);
      files[result?.status ?? 'not run']++;
      if (result === undefined) list('Not run:', file);
      else if (result.commit !== undefined)
        commits[`at ${result.commit}`] = 1 + (commits[`at ${result.commit}`] ?? 0);
      const skips = new Map<string, number>();
      for (const { name, status, reason } of result?.tests ?? []) {
        tests[status]++;
        if (status === 'failed') list(`Failed: ${this.logPath(file)}`, name);
        if (reason !== undefined) skips.set(reason, (skips.get(reason) ?? 0) + 1);
      }
      for (const [reason, count] of skips) list(`Skipped: ${reason}`, `${file} (${count})`);
    }
    if (Object.keys(commits).length > 0) list('Commits at which the files ran:', formatCounts(commits));
    const counts = `\nFiles: ${formatCounts(files)}\nTests: ${formatCounts(tests)}\n`;
    return {
      text: counts + [...sections.values()].sort().join(''),
      isSuccess: files.failed + files['not run'] === 0,
      hasSkips: tests.skipped > 0,
    };
  }

  private recordPath(name: string): string {
    return join(this.directory, `${name}.json`);
  }
}

function formatCounts(counts: Readonly<Record<string, number>>): string {
  return Object.entries(counts)
    .map(([status, count]) => `${count} ${status}`)
    .join(', ');
}
