/**
 * Servers that Debian lacks. Each is the program that its environment variable names, or conda-forge's build, which micromamba installs into
 * `.out/` on the first run.
 */
import { execFile } from 'node:child_process';
import { mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { packageRoot } from '../../testkit/processes.js';
import { RealRedis } from './real-redis.js';

const run = promisify(execFile);
const INSTALL_MS_MAX = 240_000;

const SERVERS = {
  'redis-8': { variable: 'TALUS_TEST_REDIS_8', name: 'redis-server', version: '8.8' },
  'valkey-9': { variable: 'TALUS_TEST_VALKEY_9', name: 'valkey-server', version: '9.1' },
} as const;

export type CondaServer = keyof typeof SERVERS;

export async function findServer(
  server: CondaServer,
): Promise<{ readonly program: string } | { readonly reasonMissing: string }> {
  const { variable, name, version } = SERVERS[server];
  const given = process.env[variable];
  if (given !== undefined) return { program: given };
  const prefix = join(packageRoot(), '.out', server);
  const program = join(prefix, 'bin', name);
  if (await run(program, ['--version']).catch(() => undefined)) return { program };
  // An interrupted installation may have left some files.
  await rm(prefix, { recursive: true, force: true });
  await mkdir(dirname(prefix), { recursive: true });
  try {
    await run('micromamba', ['create', '-y', '-q', '-p', prefix, '-c', 'conda-forge', `${name}=${version}`], {
      timeout: INSTALL_MS_MAX,
    });
    return { program };
  } catch (thrown) {
    const { code, message } = thrown as NodeJS.ErrnoException;
    const reason = code === 'ENOENT' ? 'micromamba is not on PATH' : message.trim().split('\n').at(-1);
    return {
      reasonMissing: `${variable} is not set, and ${name} ${version} could not be installed: ${reason}`,
    };
  }
}

/** Starts the server until the test ends. If it is not available, marks the test as skipped and returns undefined. */
export async function startServer(
  context: TestContext,
  server: CondaServer,
  settings: readonly string[] = [],
): Promise<RealRedis | undefined> {
  const found = await findServer(server);
  if ('reasonMissing' in found) return void context.skip(found.reasonMissing);
  const started = await RealRedis.start(settings, found.program);
  context.after(() => started.stop());
  return started;
}
