/**
 * Converts a restored cluster (`backup/restore/data-directory.ts`) into the first node of a cluster with a
 * built-in placement manager (PM). Used by `talus init`.
 *
 * The node's files move from `node-1/` up into the data directory, and a new slot for PM's metadata is added
 * to its topology. PM then rebuilds tables, users and passwords from that topology, as it does after `talus
 * pm recover`. The identity file is written last, so after a crash the same call resumes the conversion.
 */
import { readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { FEATURE_LEVEL } from '../cluster/features.js';
import type { Topology } from '../cluster/topology.js';
import {
  IDENTITY_FILE,
  readDataDirectory,
  TOPOLOGY_CHANGES_DIRECTORY,
  TOPOLOGY_FILE,
  toStoredIdentity,
} from '../node/identity/data-directory.js';
import { writeJson } from '../node/identity/json-files.js';
import { readTopology } from '../node/topology/topology-file.js';
import { withNewManagerTable } from '../pm/initial-metadata.js';
import type { NodeAddress } from '../rpc/placement/topology-wire.js';
import { rejectIfDirectoryLocked } from '../runtime/directory-lock.js';
import { nodeFiles } from '../storage/node-files.js';
import { plural } from '../util/plural.js';

const NODE_DIRECTORY = 'node-1';
const PM_DIRECTORY = 'pm-1';
/** Files that are not moved, because they are rewritten or belong to `talus start`. */
const NOT_MOVED = [IDENTITY_FILE, TOPOLOGY_FILE, TOPOLOGY_CHANGES_DIRECTORY, 'node.yaml', 'pid'];

/**
 * Returns the topology of the restored cluster without changing anything. Rejects if the cluster is running
 * or if nodes have been added to it.
 */
export async function readRestoredTopology(directory: string): Promise<Topology> {
  for (const name of [NODE_DIRECTORY, PM_DIRECTORY]) await rejectIfDirectoryLocked(join(directory, name));
  const source = join(directory, NODE_DIRECTORY);
  await readDataDirectory(nodeFiles(source), source, NODE_DIRECTORY);
  const topology = await readTopology(nodeFiles(source));
  if (topology?.nodes.length === 1) return topology;
  throw new Error(
    `data-dir ${directory} belongs to a cluster of ${plural(topology?.nodes.length ?? 0, 'node')}: run it with \`talus start\`, or restore a backup into an empty directory`,
  );
}

export async function adoptRestoredCluster(directory: string, address: NodeAddress): Promise<void> {
  const restored = await readRestoredTopology(directory);
  const source = join(directory, NODE_DIRECTORY);
  const files = nodeFiles(directory);
  const { nodeId, boot } = restored.nodes[0]!;
  const nodes = [{ nodeId, ...address, ...(boot && { boot }) }];
  const topology = withNewManagerTable({ ...restored, nodes, featureLevel: FEATURE_LEVEL }, nodeId);
  for (const name of await readdir(source))
    if (!NOT_MOVED.includes(name)) await rename(join(source, name), join(directory, name));
  await files.syncDirectory(NODE_DIRECTORY);
  await writeJson(files, TOPOLOGY_FILE, topology);
  await writeJson(
    files,
    IDENTITY_FILE,
    toStoredIdentity({ clusterId: restored.clusterId, nodeId }, address.name),
  );
  for (const name of [NODE_DIRECTORY, PM_DIRECTORY, 'cluster-token'])
    await rm(join(directory, name), { recursive: true, force: true });
}
