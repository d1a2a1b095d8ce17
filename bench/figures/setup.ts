/** Finds the programs that the published figures need, and identifies what is being measured. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { packageRoot, packageVersion } from '../../src/rpc/grpc/package-root.js';
import { findProgram, runSync } from '../../testkit/child.js';
import { addToPath, findCondaProgram } from '../../testkit/conda.js';
import { machine } from '../report.js';

const PEERS = { Redis: 'redis-server', Kvrocks: 'kvrocks', etcd: 'etcd', SQLite: 'sqlite3' };

/** Puts Redis 8 and Kvrocks on the PATH, and returns one message for each program that is not installed. */
export function findMissingPrograms(): string[] {
  const redis = findCondaProgram('redis-server-8.8', 'redis-server');
  if ('program' in redis) process.env.PATH = `${dirname(redis.program)}:${process.env.PATH}`;
  return [
    'program' in redis ? undefined : redis.reasonMissing,
    addToPath('kvrocks', 'kvrocks'),
    ...['etcd', 'sqlite3', 'vmtouch'].map((name) =>
      findProgram(name) ? undefined : `${name} is not on the PATH`,
    ),
  ].filter((reason) => reason !== undefined);
}

export function describeSetup(): string {
  const peers = Object.entries(PEERS).map(
    ([name, program]) => `${name} ${/\d+\.\d+\.\d+/.exec(runSync(program, ['--version']))}`,
  );
  return `Talus ${packageVersion()} and its peers (${peers.join(', ')}) shared one machine with the load generator: ${machine()}.`;
}

/** Covers the product, the benchmarks and their dependencies. */
export function hashBuild(): string {
  const [directory, hash] = [join(packageRoot(), 'dist'), createHash('sha256')];
  for (const file of (readdirSync(directory, { recursive: true }) as string[]).sort())
    if (/^(src|bench|testkit)\/.*\.js$/.test(file)) hash.update(readFileSync(join(directory, file)));
  return hash.update(readFileSync(join(packageRoot(), 'package-lock.json'))).digest('hex');
}
