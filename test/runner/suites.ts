/** Defines the test suites: which files each one contains, and how they are run. */
import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { groupIntoBatches, isSelfContained } from './batches.js';
import { OPERATION_TESTS } from './operations.js';

const UNIT_DIRECTORIES = ['.', 'commands', 'raft', 'resp', 'slot'];
const TIMING_SENSITIVE = [
  ...['async-failover', 'hostile', 'kill'].map((name) => `cluster/${name}.test`),
  // After `+switch-master`, ioredis waits only two seconds for a reply before it sends the command again.
  'clients/sentinel.long',
];
/** These take the longest, and would run alone at the end unless they started first. */
const SLOWEST = [
  'deploy/operations.long',
  'deploy/recovery.long',
  'cluster/released-data.long',
  'cluster/released-older-data.long',
  'cluster/upgrade.long',
  'sim/seeds.test',
];

export interface Suite {
  /** `name` is a path relative to `test/`, without the extension. */
  includes(name: string): boolean;
  readonly concurrency: number;
  /** The limit for each file. It only ends a file that hangs. */
  readonly timeoutMinutes: number;
}

export const SUITES = {
  // Most files spend much of their time waiting.
  regular: { includes: isRegular, concurrency: 3, timeoutMinutes: 15 },
  unit: {
    includes: (name) => UNIT_DIRECTORIES.includes(dirname(name)) && isBatched(name),
    concurrency: 3,
    timeoutMinutes: 15,
  },
  operations: {
    includes: (name) => isLong(name) && OPERATION_TESTS.has(name),
    concurrency: 3,
    timeoutMinutes: 40,
  },
  long: { includes: isLong, concurrency: 1, timeoutMinutes: 240 },
  release: {
    includes: (name) => isRegular(name) || isLong(name) || name.endsWith('.release'),
    concurrency: 1,
    timeoutMinutes: 240,
  },
} satisfies Record<string, Suite>;

/** The files that run in one process. */
export interface Job {
  readonly name: string;
  readonly paths: readonly string[];
  /** Set if the job injects faults into a real cluster, and must not compete with CPU-bound tests. */
  readonly isTimingSensitive: boolean;
  /** Set if the job starts no other process. */
  readonly isSelfContained: boolean;
}

/** Shard `index` of `count`, starting at 1. */
export interface Shard {
  readonly index: number;
  readonly count: number;
}

/** Lists the sources, because the compiler leaves the output of deleted and renamed files behind. */
export function listFiles(suite: Suite): string[] {
  return (readdirSync(join(packageRoot(), 'test'), { recursive: true }) as string[])
    .filter((file) => file.endsWith('.ts'))
    .map((file) => file.slice(0, -'.ts'.length))
    .filter(suite.includes)
    .sort();
}

export function planJobs(names: readonly string[], { index, count }: Shard): Job[] {
  const slowest = SLOWEST.filter((name) => names.includes(name));
  const others = names.filter((name) => !slowest.includes(name));
  const batched = others.filter(isBatched);
  const single = [...slowest, ...others].filter((name) => !batched.includes(name)).map((name) => [name]);
  return [...single, ...groupIntoBatches(batched)]
    .filter((_, position) => position % count === index - 1)
    .map((files) => ({
      name: files.length === 1 ? files[0]! : `${files[0]}+${files.length - 1}`,
      paths: files.map(compiledPath),
      isSelfContained: batched.includes(files[0]!),
      isTimingSensitive: TIMING_SENSITIVE.includes(files[0]!),
    }));
}

function isRegular(name: string): boolean {
  return name.endsWith('.test');
}

function isLong(name: string): boolean {
  return name.endsWith('.long');
}

function isBatched(name: string): boolean {
  return isRegular(name) && isSelfContained(compiledPath(name));
}

function compiledPath(name: string): string {
  return fileURLToPath(new URL(`../${name}.js`, import.meta.url));
}
