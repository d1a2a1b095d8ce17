/** Result files in `bench/out/` (or `$BENCH_OUT`), and the command that copies them into bench/README.md. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../src/rpc/grpc/package-root.js';
import { run } from '../testkit/child.js';
import { machine, type Report, type Verdict } from './report.js';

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

const formatRow = (cells: Row): string => `| ${cells.join(' | ')} |`;

/**
 * Starts a Markdown table and returns the function that adds a row. Every row is printed and saved
 * immediately, so an interrupted run keeps its results.
 */
export function startTable(report: Report, spec: TableSpec): (row: Row) => void {
  const { name, notes, columns, keepRows } = spec;
  const source = `\`npm run bench -- ${process.argv.slice(2).join(' ')}\` on ${machine()}.`;
  const header = [columns, columns.map(() => '---')].map(formatRow);
  const head = ['', ...notes.map((note) => `- ${note}`), '', ...header].join('\n');
  const earlier = keepRows ? (readTable(name)?.split(head)[1]?.match(/^\|.*/gm) ?? []) : [];
  const rows = new Map(earlier.map((line) => [line.slice(2, line.indexOf(' | ')), line]));
  report.line(head);
  return (row) => {
    report.line(formatRow(row));
    rows.set(`${row[0]}`, formatRow(row));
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

/** Replaces each `<!-- results: NAME -->` block with `bench/out/NAME.md`, if that file exists. */
export async function updateReadme(): Promise<Verdict> {
  const page = join(packageRoot(), 'bench', 'README.md');
  const blocks = /(<!-- results: (\S+) -->\n)([\s\S]*?)(?=<!-- end -->)/g;
  const update = (_block: string, start: string, name: string, old: string): string => {
    const table = readTable(name);
    console.log(`${name}: ${table === undefined ? 'no new results' : 'updated'}`);
    return start + (table ?? old);
  };
  writeFileSync(page, readFileSync(page, 'utf8').replace(blocks, update));
  return 'pass';
}
