/**
 * A Python that has redis-om, which Debian lacks: the `python3` on PATH, or an environment that micromamba makes from conda-forge. The
 * environment is kept in `.out/`, so only the first run waits for it.
 */
import { run } from '../../testkit/child.js';
import type { FoundProgram } from '../../testkit/conda.js';
import { findCondaProgram } from '../../testkit/conda.js';

/** This version can't make its models with Python 3.14 or pydantic 2.12, whatever the server. */
const PACKAGES = 'redis-om=0.3.5 python=3.13 pydantic<2.12';

/** Makes models without a server. */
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
