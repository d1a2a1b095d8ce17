/**
 * Runs the compiled tests: `node dist/test/run.js [--long] [directory ...]`.
 *
 * Most files run three at a time, since they spend much of their time waiting. The timing-sensitive tests,
 * which inject faults into real clusters, then run two at a time. `--long` runs the *.long.js files instead,
 * one at a time.
 */
import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { requireDebian } from '../testkit/debian.js';

const here = dirname(fileURLToPath(import.meta.url));
const cliArgs = process.argv.slice(2);
const suffix = cliArgs.includes('--long') ? '.long.js' : '.test.js';
const directories = cliArgs.filter((word) => !word.startsWith('--'));

const files = (readdirSync(here, { recursive: true }) as string[])
  .filter((name) => name.endsWith(suffix))
  .filter((name) => directories.length === 0 || directories.some((directory) => name.startsWith(directory)))
  .sort();
const TIMED = ['async-failover', 'drain', 'hostile', 'kill', 'snapshot'].map(
  (name) => `cluster/${name}.test.js`,
);
const isLong = suffix === '.long.js';
const isTimed = (name: string): boolean => TIMED.includes(name) || isLong;

// Install the packages here, because test files that run in parallel would compete for the package manager's
// lock.
const browser = files.some((name) => name.startsWith('dashboard/')) ? (['chromium'] as const) : [];
for (const name of ['redis-server', 'redis-tools', 'etcd-server', ...browser] as const) {
  try {
    requireDebian(name);
  } catch (error) {
    process.stderr.write(`${(error as Error).message}\n`);
  }
}

let failed = files.length === 0;
if (failed) process.stderr.write(`no test file ends in ${suffix} here\n`);
run(
  files.filter((name) => !isTimed(name)),
  3,
);
run(files.filter(isTimed), isLong ? 1 : 2);
process.exit(failed ? 1 : 0);

function run(names: readonly string[], concurrency: number): void {
  if (names.length === 0) return;
  const paths = names.map((name) => join(here, name));
  // With V8's default semi-space size, the simulator and the models spend much of their time in minor garbage
  // collections.
  const args = [
    '--max-semi-space-size=64',
    '--test',
    '--test-reporter=spec',
    `--test-concurrency=${concurrency}`,
    ...paths,
  ];
  const { status } = spawnSync(process.execPath, args, { stdio: 'inherit' });
  if (status !== 0) failed = true;
}
