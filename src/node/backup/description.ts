/** Describes a node to a backup, and carries that description over to a restored cluster, in `restored.json`. */

import type { ClusterDescription, SecuritySettings } from '../../cluster/backup-status.js';
import { isWildcard } from '../../rpc/placement/manager-addresses.js';
import { nodeFiles } from '../../storage/node-files.js';
import type { NodeConfig } from '../config/config.js';
import { readJson } from '../identity/json-files.js';

export const RESTORED_FILE = 'restored.json';

/** Returns undefined unless `talus restore` has created the directory. */
export function readRestored(directory: string): Promise<ClusterDescription | undefined> {
  return readJson<ClusterDescription>(nodeFiles(directory), RESTORED_FILE);
}

export async function describeNode(config: NodeConfig): Promise<ClusterDescription> {
  const restored = await readRestored(config.dataDir).catch(() => undefined);
  return { restoredFrom: restored?.restoredFrom ?? '', security: securityOf(config) };
}

export function securityOf(config: NodeConfig): SecuritySettings {
  const ownClientCertificate = config.respTlsCertFile !== undefined;
  return {
    clientTls: config.respTlsAuto || ownClientCertificate,
    clientTlsNames: config.respTlsNames ?? [],
    ownClientCertificate,
    mutualTls: config.tlsCertFile !== undefined,
    adminTokenRequired: config.adminTokenRequired,
    sentinelPassword: config.sentinelPassword !== undefined,
    singleInterface: !isWildcard(config.host),
  };
}
