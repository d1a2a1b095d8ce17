/**
 * The public API of the `talus` package: a local cluster for tests, and a client for the admin API.
 * Everything else is internal and may change in any version.
 */

import { AdminClient } from './rpc/admin/admin-client.js';
import { loadSecurity, type SecurityConfig } from './rpc/security/credentials.js';
import { silentLog } from './runtime/env.js';
import { systemEnv } from './runtime/system-env.js';

export { type LocalCluster, type LocalClusterOptions, startCluster } from './cli/start/local-cluster.js';
export { AdminError } from './rpc/admin/admin-client.js';
export type { AdminClient };

export interface AdminOptions extends SecurityConfig {
  /** The `host:port` of each placement manager. */
  readonly pm: readonly string[];
  /** The timeout of each call. Defaults to 10,000. */
  readonly timeoutMs?: number;
}

/**
 * Creates a client for the admin API. The client connects on its first call, which rejects with an
 * `AdminError` if no placement manager responds. Call `close()` when you are done.
 */
export function connectAdmin({ pm, timeoutMs, ...security }: AdminOptions): AdminClient {
  return new AdminClient({
    addresses: pm,
    security: loadSecurity(security),
    env: systemEnv(silentLog),
    ...(timeoutMs === undefined ? {} : { timeoutMs }),
  });
}
