/**
 * Finds a Python with redis-om, which Debian does not package: either `python3` on the PATH, or an
 * environment from conda-forge.
 */
import { run } from '../../testkit/child.js';
import type { FoundProgram } from '../../testkit/conda.js';
import { findCondaProgram } from '../../testkit/conda.js';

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
  return code === 0 ? { program: 'python3' } : findCondaProgram('redis-om', 'python');
}
