/**
 * A Python that has redis-om, which Debian lacks: the `python3` on PATH, or an environment that micromamba makes from conda-forge. The
 * environment is kept in `.out/`, so only the first run waits for it.
 */
import { execFile } from 'node:child_process';
import { mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { packageRoot } from '../../testkit/processes.js';

const run = promisify(execFile);
/** This version can't make its models with Python 3.14 or pydantic 2.12, whatever the server. */
const PACKAGES = ['redis-om=0.3.5', 'python=3.13', 'pydantic<2.12'];
const INSTALL_MS_MAX = 240_000;

export type Python = { readonly program: string } | { readonly reasonMissing: string };

export async function pythonWithRedisOm(): Promise<Python> {
  const prefix = join(packageRoot(), '.out', 'redis-om');
  const installed = join(prefix, 'bin', 'python');
  for (const program of ['python3', installed]) if (await hasRedisOm(program)) return { program };
  // An installation that was interrupted may have left a part.
  await rm(prefix, { recursive: true, force: true });
  await mkdir(dirname(prefix), { recursive: true });
  try {
    await run('micromamba', ['create', '-y', '-q', '-p', prefix, '-c', 'conda-forge', ...PACKAGES], {
      timeout: INSTALL_MS_MAX,
    });
    return { program: installed };
  } catch (thrown) {
    const { code, message } = thrown as NodeJS.ErrnoException;
    const reason = code === 'ENOENT' ? 'micromamba is not on PATH' : message.trim().split('\n').at(-1);
    return {
      reasonMissing: `python3 has no redis_om that works, and ${PACKAGES.join(' ')} was not installed: ${reason}`,
    };
  }
}

/** Makes models without a server. */
const PROBE = `
from redis_om import HashModel, JsonModel
class Document(JsonModel):
    name: str
class Fields(HashModel):
    name: str
Fields(name='')
`;

function hasRedisOm(program: string): Promise<boolean> {
  return run(program, ['-c', PROBE]).then(
    () => true,
    () => false,
  );
}
