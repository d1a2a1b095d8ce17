/** Describes a node to a backup, and carries that description over to a restored cluster, in `restored.json`. */
import type { ClusterDescription } from '../../cluster/backup-status.js';
import { nodeFiles } from '../../storage/node-files.js';
import type { NodeConfig } from '../config/config.js';
import { readJson } from '../identity/json-files.js';

export const RESTORED_FILE = 'restored.json';

/** Returns undefined unless `talus restore` has created the directory. */
export function readRestored(directory: string): Promise<ClusterDescription | undefined> {
  return readJson<ClusterDescription>(nodeFiles(directory), RESTORED_FILE);
}

export async function describeNode({
  dataDir,
  respTlsAuto,
  respTlsCertFile,
  respTlsNames = [],
}: NodeConfig): Promise<ClusterDescription> {
  const restored = await readRestored(dataDir).catch(() => undefined);
  const security = { clientTls: respTlsAuto || respTlsCertFile !== undefined, clientTlsNames: respTlsNames };
  return { restoredFrom: restored?.restoredFrom ?? '', security };
}
