/** Calls the cluster with the credentials of this machine's node, for the commands that issue credentials. */
import { type GetTimeResponse, joinService } from '../../join/join-wire.js';
import { PmClient } from '../../rpc/admin/admin-client.js';
import { loadSecurityFromSettings, type Security } from '../../rpc/security/credentials.js';
import { readSecretFile } from '../../runtime/config-parsing.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import type { LocalMembership } from '../config/node-directory.js';

const TIMEOUT_MS = 3000;

export function loadLocalSecurity(local: LocalMembership): Security {
  const { clusterTokenFile } = local;
  const clusterToken = clusterTokenFile === undefined ? undefined : readSecretFile(clusterTokenFile);
  return loadSecurityFromSettings({ ...local, clusterToken });
}

class TimeClient extends PmClient {
  async getTime(): Promise<number> {
    return (await this.call<GetTimeResponse>('GetTime', {})).nowMs;
  }
}

/**
 * Returns the time on the leader of the placement manager, which is the clock that decides when a join token
 * expires. If the cluster does not respond, prints a warning and returns this machine's time.
 */
export async function fetchClusterTime(local: LocalMembership): Promise<number> {
  const env = systemEnv(silentLog);
  const security = loadLocalSecurity(local);
  const client = new TimeClient(joinService(), { addresses: local.pm, security, env, timeoutMs: TIMEOUT_MS });
  try {
    return await client.getTime();
  } catch (error) {
    process.stderr.write(
      `talus: the expiry time is based on this machine's clock, because the cluster's is unavailable: ${(error as Error).message}\n`,
    );
    return env.wallMs();
  } finally {
    client.close();
  }
}
