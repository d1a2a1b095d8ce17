/**
 * What programs may import from the package `talus`: a cluster to test against, and the admin API. Everything else is internal and may
 * change with any version.
 */

import { AdminClient } from './rpc/admin/admin-client.js';
import { loadSecurity, type SecurityConfig } from './rpc/security/credentials.js';
import { silentLog } from './runtime/env.js';
import { systemEnv } from './runtime/system-env.js';

export { type LocalCluster, type LocalClusterOptions, startCluster } from './cli/start/local-cluster.js';
export { AdminError } from './rpc/admin/admin-client.js';
export type { AdminClient };

export interface AdminOptions extends SecurityConfig {
  /** `host:port` of each placement manager. */
  readonly pm: readonly string[];
  /** Time-out of each call; default 10,000. */
  readonly timeoutMs?: number;
}

/** Connects with the first call, which rejects with an `AdminError` when no placement manager answers. `close()` ends it. */
export function connectAdmin({ pm, timeoutMs, ...security }: AdminOptions): AdminClient {
  return new AdminClient({
    addresses: pm,
    security: loadSecurity(security),
    env: systemEnv(silentLog),
    ...(timeoutMs === undefined ? {} : { timeoutMs }),
  });
}
