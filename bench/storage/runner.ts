/**
 * `npm run bench:storage`: more data than memory, large collections, large keys that go, and members that are filled: each line
 * with its goal, and where Redis has the same call, beside `redis-server`.
 *
 *   --only cold,restart,rank,drop,install   some of the lines
 *   --scale 0.1                             a tenth of the data, and of the pool; the goals stay
 *   --folder F                              keep the data of `cold` and `restart` in F: a second run need not load it again
 *
 * Figures of each line go to `bench/out/storage-<line>.json`, of which `node dist/bench/storage-page.js` makes the tables of
 * bench/README.md.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from '../arguments.js';
import { EXIT, Report, type Verdict } from '../report.js';
import { type Row, startTable } from '../results.js';
import { runCold, runRestart } from './cold.js';
import { runDrop } from './drop.js';
import { runInstall } from './install.js';
import { runRank } from './rank.js';

/** What a line needs, and where it leaves its figures. */
export interface StorageBench {
  readonly report: Report;
  readonly scale: number;
  /** For data that several lines share, or several runs. */
  readonly directory: string;
  /** Starts the scenario's result table and returns the function that adds a row. */
  table(notes: readonly string[], columns: readonly string[]): (row: Row) => void;
}

const SCENARIOS: Readonly<Record<string, (bench: StorageBench) => Promise<void>>> = {
  cold: runCold,
  restart: runRestart,
  rank: runRank,
  drop: runDrop,
  install: runInstall,
};

export async function runStorage(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: 'string', default: Object.keys(SCENARIOS).join() },
      scale: { type: 'string', default: '1' },
      folder: { type: 'string' },
    },
  });
  const report = new Report('storage');
  const directory = values.folder ?? mkdtempSync(join(tmpdir(), 'talus-storage-'));
  if (values.folder === undefined)
    process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, () => process.exit(EXIT.fail));
  for (const name of values.only.split(',')) {
    const line = SCENARIOS[name];
    if (line === undefined) throw new Error(`--only ${name}: one of ${Object.keys(SCENARIOS).join(', ')}`);
    const scale = Number(values.scale);
    report.line(`--- ${name}`);
    const table: StorageBench['table'] = (notes, columns) =>
      startTable(report, { name: `storage-${name}`, notes, columns });
    await line({ report, scale, directory, table });
  }
  return report.finish();
}
