/**
 * Finds a Python with redis-om, which Debian does not package: either `python3` on the PATH, or an
 * environment that micromamba creates from conda-forge. The environment is cached in `.out/`, so only the
 * first run has to wait.
 */
import { run } from '../../testkit/child.js';
import type { FoundProgram } from '../../testkit/conda.js';
import { findCondaProgram } from '../../testkit/conda.js';

/**
 * This version of redis-om cannot create its models with Python 3.14 or pydantic 2.12, regardless of the
 * server.
 */
const PACKAGES = 'redis-om=0.3.5 python=3.13 pydantic<2.12';

/** Creates models without connecting to a server. */
const PROBE = `
from redis_om import HashModel, JsonModel
class Document(JsonModel):
    name: str
class Fields(HashModel):
    name: str
Fields(name='')
`;

export async function pythonWithRedisOm(): Promise<FoundProgram> {
  const { code } = await run('python3', ['-c', PROBE]);
  return code === 0 ? { program: 'python3' } : findCondaProgram(PACKAGES, 'python');
}
