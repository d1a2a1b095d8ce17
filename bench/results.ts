/** Result files in `bench/out/` (or `$BENCH_OUT`). */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot, packageVersion } from '../src/rpc/grpc/package-root.js';
import { run } from '../testkit/child.js';
import { machine, type Report } from './report.js';

export type Row = readonly (string | number)[];

export interface TableSpec {
  /** The file name, without `.md`. */
  readonly name: string;
  /** The settings and the method, listed above the table. */
  readonly notes: readonly string[];
  readonly columns: readonly string[];
  /** Keep the rows of an earlier run with the same notes. The first cell identifies a row. */
  readonly keepRows?: boolean;
}

export function outDirectory(): string {
  const directory = process.env.BENCH_OUT ?? join(packageRoot(), 'bench', 'out');
  mkdirSync(directory, { recursive: true });
  return directory;
}

function readTable(name: string): string | undefined {
  const file = join(outDirectory(), `${name}.md`);
  return existsSync(file) ? readFileSync(file, 'utf8') : undefined;
}

export const formatRow = (cells: Row): string => `| ${cells.join(' | ')} |`;

/**
 * Starts a Markdown table and returns the function that adds a row. Every row is printed and saved
 * immediately, so an interrupted run keeps its results.
 */
export function startTable(report: Report, spec: TableSpec): (row: Row) => void {
  const { name, notes, columns, keepRows } = spec;
  const source = `\`npm run bench -- ${process.argv.slice(2).join(' ')}\` with Talus ${packageVersion()} on ${machine()}.`;
  const header = [columns, columns.map(() => '---')].map(formatRow);
  const head = ['', ...notes.map((note) => `- ${note}`), '', ...header].join('\n');
  const earlier = keepRows ? (readTable(name)?.split(head)[1]?.match(/^\|.*/gm) ?? []) : [];
  const rows = new Map(earlier.map((line) => [line.slice(2, line.indexOf(' | ')), line]));
  report.line(head);
  return (row) => {
    report.line(formatRow(row));
    rows.set(keepRows ? `${row[0]}` : `${rows.size}`, formatRow(row));
    writeFileSync(join(outDirectory(), `${name}.md`), [source, head, ...rows.values(), ''].join('\n'));
  };
}

/** Saves raw results as JSON, with the hardware and the software versions. Returns the path of the file. */
export async function saveRawResults(name: string, results: object): Promise<string> {
  const version = async (program: string, ...args: readonly string[]): Promise<string> =>
    (await run(program, args)).stdout.split('\n')[0] || 'not available';
  const versions = {
    talus: await version('git', 'describe', '--always', '--dirty'),
    redis: await version('redis-server', '--version'),
    etcd: await version('etcd', '--version'),
  };
  const at = new Date().toISOString();
  const file = join(outDirectory(), `${name}-${at.replace(/[:.]/g, '-')}.json`);
  writeFileSync(file, `${JSON.stringify({ at, machine: machine(), versions, ...results }, undefined, 1)}\n`);
  return file;
}
