/**
 * Runs the compiled tests: `node dist/test/run.js [--unit | --long] [directory ...]`.
 *
 * Most files run three at a time, since they spend much of their time waiting. The timing-sensitive tests,
 * which inject faults into real clusters, then run two at a time. `--unit` runs only the self-contained tests
 * of the core directories. `--long` runs the *.long.js files instead, one at a time.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { packageRoot } from '../src/rpc/grpc/package-root.js';
import { requireDebian } from '../testkit/debian.js';
import { isSelfContained, writeBatches } from './batches.js';

const UNIT_DIRECTORIES = ['.', 'commands', 'raft', 'resp', 'slot'];
const TIMING_SENSITIVE = ['async-failover', 'hostile', 'kill'].map((name) => `cluster/${name}.test.js`);

const here = dirname(fileURLToPath(import.meta.url));
const args = process.argv.slice(2);
const isLong = args.includes('--long');
const isUnit = args.includes('--unit');
const suffix = isLong ? '.long.js' : '.test.js';
const directories = args.filter((arg) => !arg.startsWith('--'));

const files = (readdirSync(here, { recursive: true }) as string[])
  .filter((name) => name.endsWith(suffix))
  // The compiler leaves the output of deleted and renamed files behind.
  .filter((name) => existsSync(join(packageRoot(), 'test', name.replace(/\.js$/, '.ts'))))
  .filter((name) => directories.length === 0 || directories.some((directory) => name.startsWith(directory)))
  .filter((name) => !isUnit || (UNIT_DIRECTORIES.includes(dirname(name)) && isSelfContained(toPath(name))))
  .sort();

let failed = files.length === 0;
if (failed) process.stderr.write(`no test file ends in ${suffix} here\n`);
if (!isUnit) installPackages();
if (isLong) run(files.map(toPath), 1);
else {
  const paths = files.filter((name) => !TIMING_SENSITIVE.includes(name)).map(toPath);
  const batched = paths.filter(isSelfContained);
  const batchDirectory = join(here, '..', `test-batches-${process.pid}`);
  run([...paths.filter((path) => !batched.includes(path)), ...writeBatches(batched, batchDirectory)], 3);
  rmSync(batchDirectory, { recursive: true });
  run(files.filter((name) => TIMING_SENSITIVE.includes(name)).map(toPath), 2);
}
process.exit(failed ? 1 : 0);

function toPath(name: string): string {
  return join(here, name);
}

/** Installs packages up front, because test files that run in parallel would compete for apt's lock. */
function installPackages(): void {
  const browser = files.some((name) => name.startsWith('dashboard/')) ? (['chromium'] as const) : [];
  for (const name of ['redis-server', 'redis-tools', 'etcd-server', ...browser] as const) {
    try {
      requireDebian(name);
    } catch (error) {
      process.stderr.write(`${(error as Error).message}\n`);
    }
  }
}

function run(paths: readonly string[], concurrency: number): void {
  if (paths.length === 0) return;
  // With V8's default semi-space size, the simulator and the models spend much of their time in minor garbage
  // collections.
  const options = [
    '--max-semi-space-size=64',
    '--test',
    '--test-reporter=spec',
    `--test-concurrency=${concurrency}`,
  ];
  const { status } = spawnSync(process.execPath, [...options, ...paths], { stdio: 'inherit' });
  if (status !== 0) failed = true;
}
