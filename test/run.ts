/**
 * Runs the compiled tests: `node dist/test/run.js [--long] [folder ...]`.
 *
 * Two passes: three files side by side, since each waits for much of its time; then those that break clusters of processes and measure them
 * against time-outs, two at a time. `--long` runs the *.long.js files instead, one after the other.
 */
import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { requireDebian } from '../testkit/debian.js';

const here = dirname(fileURLToPath(import.meta.url));
const words = process.argv.slice(2);
const suffix = words.includes('--long') ? '.long.js' : '.test.js';
const directories = words.filter((word) => !word.startsWith('--'));

const files = (readdirSync(here, { recursive: true }) as string[])
  .filter((name) => name.endsWith(suffix))
  .filter((name) => directories.length === 0 || directories.some((directory) => name.startsWith(directory)))
  .sort();
const TIMED = ['async-failover', 'drain', 'hostile', 'kill', 'snapshot'].map(
  (name) => `cluster/${name}.test.js`,
);
const isLong = suffix === '.long.js';
const isTimed = (name: string): boolean => TIMED.includes(name) || isLong;

// Here and not first in the tests: files side by side would all want the package manager.
const browser = files.some((name) => name.startsWith('board/')) ? (['chromium'] as const) : [];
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
  // With V8's default the simulator and the models spend much of their time collecting young objects.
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
