/**
 * `npm run bench -- storage`: data larger than memory, restarts, large collections and snapshots.
 *
 *     --only cold,restart,rank,drop,churn,install   run only these scenarios
 *     --scale 0.1     scale the data and the buffer pool, but not the thresholds
 *     --directory D   keep the data of `cold` and `restart` in D for the next run
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from '../arguments.js';
import { EXIT, Report, type Verdict } from '../report.js';
import { type Row, startTable } from '../results.js';
import { runChurn } from './churn.js';
import { runCold, runRestart } from './cold.js';
import { runDrop } from './drop.js';
import { runInstall } from './install.js';
import { runRank } from './rank.js';

/** The context of a scenario. */
export interface StorageBench {
  readonly report: Report;
  readonly scale: number;
  /** Holds data that several scenarios or runs share. */
  readonly directory: string;
  /** Starts the scenario's result table and returns the function that adds a row. */
  table(notes: readonly string[], columns: readonly string[]): (row: Row) => void;
}

const SCENARIOS: Readonly<Record<string, (bench: StorageBench) => Promise<void>>> = {
  cold: runCold,
  restart: runRestart,
  rank: runRank,
  drop: runDrop,
  churn: runChurn,
  install: runInstall,
};

export async function runStorage(args: readonly string[]): Promise<Verdict> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      only: { type: 'string', default: Object.keys(SCENARIOS).join() },
      scale: { type: 'string', default: '1' },
      directory: { type: 'string' },
    },
  });
  const report = new Report('storage');
  const directory = values.directory ?? mkdtempSync(join(tmpdir(), 'talus-storage-'));
  if (values.directory === undefined)
    process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, () => process.exit(EXIT.fail));
  for (const name of values.only.split(',')) {
    const scenario = SCENARIOS[name];
    if (scenario === undefined)
      throw new Error(`--only ${name}: expected one of ${Object.keys(SCENARIOS).join(', ')}`);
    const scale = Number(values.scale);
    report.line(`--- ${name}`);
    const table: StorageBench['table'] = (notes, columns) =>
      startTable(report, { name: `storage-${name}`, notes, columns });
    await scenario({ report, scale, directory, table });
  }
  return report.finish();
}
