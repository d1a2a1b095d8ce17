/** The `talus` command and the admin API, as an operator uses them. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { AdminClient } from '../src/rpc/admin/admin-client.js';
import { packageRoot } from '../src/rpc/grpc/package-root.js';
import { loadSecurity } from '../src/rpc/security/credentials.js';
import { Child, type Outcome, run } from './child.js';
import { realEnv } from './real-env.js';

export const TALUS = join(packageRoot(), 'bin', 'talus.js');
/** An import, or a command with `--wait`, can take minutes on a busy machine. */
const TIMEOUT_MS = 600_000;

export function spawnTalus(...args: readonly string[]): Child {
  return new Child([process.execPath, TALUS, ...args]);
}

export function runTalus(...args: readonly string[]): Promise<Outcome> {
  return run(process.execPath, [TALUS, ...args], { timeoutMs: TIMEOUT_MS });
}

/** Asserts that the command succeeds, and returns its standard output. */
export async function talusOutput(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runTalus(...args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

/** Creates an admin client without credentials. The caller closes it. */
export function adminClient(...addresses: readonly string[]): AdminClient {
  return new AdminClient({ addresses, security: loadSecurity({}), env: realEnv });
}

/** Calls one placement manager with a client that is closed afterwards. */
export function withAdmin<T>(address: string, call: (client: AdminClient) => Promise<T>): Promise<T> {
  const client = adminClient(address);
  return call(client).finally(() => client.close());
}
