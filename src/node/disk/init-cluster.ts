/**
 * Cluster initialization. A new cluster starts as the data directory of its first node, which contains the
 * identity of node 1 and a topology in which that node has the only replica of the placement manager's (PM's)
 * metadata slot. The rest works like a restart: the node creates that replica, becomes its leader and runs
 * PM, which finds no metadata and initializes it from this topology (`pm/initial-metadata.ts`).
 *
 * An empty data directory alone never triggers initialization, because a node that lost its disk would then
 * create a second cluster. Initialization requires either `talus init` or the replies of all other nodes
 * (`node/disk/bootstrap.ts`).
 */
import { DATABASES_MAX } from '../../cluster/databases.js';
import { FEATURE_LEVEL } from '../../cluster/features.js';
import { managerTable } from '../../cluster/manager-table.js';
import type { Topology } from '../../cluster/topology.js';
import type { NodeAddress } from '../../rpc/placement/topology-wire.js';
import { rejectIfDirectoryLocked } from '../../runtime/directory-lock.js';
import { silentLog } from '../../runtime/env.js';
import { openProcessDirectory } from '../../runtime/process.js';
import type { Random } from '../../runtime/random.js';
import { systemEnv } from '../../runtime/system-env.js';
import type { Files } from '../../storage/files.js';
import { nodeFiles } from '../../storage/node-files.js';
import type { NodeConfig } from '../config/config.js';
import { IDENTITY_FILE, type Identity, TOPOLOGY_FILE, toStoredIdentity } from '../identity/data-directory.js';
import { loadOrCreateRegistrationKey, readJson, writeJson } from '../identity/json-files.js';
import { advertisedAddress } from './data-directory-check.js';

const FIRST_NODE_ID = 1;
const FIRST_GROUP_ID = 1;

/**
 * Prepares the data directory so that the next node started on it is the first node of a new cluster. Rejects
 * with a one-sentence message if the directory already belongs to a node.
 */
export async function initCluster(config: NodeConfig): Promise<Identity> {
  const { dataDir, name } = config;
  if (!config.manager)
    throw new Error('manager: must be true, because the first node runs the built-in placement manager');
  await rejectIfDirectoryLocked(dataDir);
  const directory = await openProcessDirectory({ ...config, process: name });
  try {
    const files = nodeFiles(dataDir);
    const existing = await readJson<Identity>(files, IDENTITY_FILE);
    if (existing !== undefined) {
      const owner = `node ${existing.nodeId} of cluster ${existing.clusterId}`;
      throw new Error(`data-dir ${dataDir} belongs to ${owner}: a new cluster needs an empty data-dir`);
    }
    const identity = await writeInitialFiles(files, systemEnv(silentLog).random, advertisedAddress(config));
    directory.log.info('initialized a new cluster', identity);
    return identity;
  } finally {
    await directory.close();
  }
}

/**
 * Writes the first node's files. The identity is written last: a directory without one belongs to no node, so
 * an interrupted initialization can be repeated.
 */
export async function writeInitialFiles(
  files: Files,
  random: Random,
  address: NodeAddress,
): Promise<Identity> {
  const clusterId = Array.from({ length: 4 }, () => random.u32().toString(16).padStart(8, '0')).join('');
  const identity = { clusterId, nodeId: FIRST_NODE_ID };
  await loadOrCreateRegistrationKey(files, random);
  await writeJson(files, TOPOLOGY_FILE, initialTopology(clusterId, address));
  await writeJson(files, IDENTITY_FILE, toStoredIdentity(identity, address.name));
  return identity;
}

function initialTopology(clusterId: string, address: NodeAddress): Topology {
  const table = managerTable(DATABASES_MAX, FIRST_GROUP_ID, FIRST_NODE_ID);
  const node = { nodeId: FIRST_NODE_ID, ...address };
  return { clusterId, epoch: 1, featureLevel: FEATURE_LEVEL, nodes: [node], tables: [table] };
}
