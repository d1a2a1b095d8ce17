/**
 * Implements `talus init`, which bootstraps a single-node cluster that serves clients and that other nodes
 * can join. It also generates the cluster's certificate authority (CA) and secrets.
 *
 * Running the command again restarts the node. In a directory created by `talus restore`, the cluster starts
 * with the restored data.
 */
import { randomBytes } from 'node:crypto';
import type { Command } from 'commander';
import { createCa } from '../../join/certificate-authority.js';
import type { NodeConfig } from '../../node/config/config.js';
import { advertisedAddress } from '../../node/disk/data-directory-check.js';
import { initCluster } from '../../node/disk/init-cluster.js';
import type { AdminCluster, AdminNode } from '../../rpc/admin/admin-wire.js';
import { hostPort } from '../../rpc/security/credentials.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import type { PlannedFile } from '../config/config-file.js';
import { defaultNodeName, localAddresses } from '../config/local-address.js';
import { knownPmAddresses, type NodePaths, writeSecrets } from '../config/node-directory.js';
import { inheritedSettings, readRestoredSecurity, warnIfLessSecure } from '../config/restored-security.js';
import { isRestoredCluster, rejectExistingData } from './existing-data.js';
import {
  addSetupOptions,
  clientLines,
  type DirectoryState,
  dashboardLines,
  environmentLines,
  loadPlannedConfig,
  MANAGER_PORT,
  planMemberConfig,
  type SetupOptions,
  setUpAndRunNode,
} from './node-setup.js';
import { formatJoinCommand } from './token-command.js';

const TOKEN_BYTES = 24;

export function registerInit(program: Command): void {
  const description = 'initialize a new cluster and run its first node; add more nodes with `talus join`';
  addSetupOptions(program.command('init').description(description)).action(init);
}

function init(options: SetupOptions): Promise<void> {
  return setUpAndRunNode(options, {
    isMember: (directoryState) => directoryState === 'member',
    createMember: (paths, directoryState) => initializeCluster(paths, options, directoryState),
    formatBanner: screen,
  });
}

/**
 * Generates the secrets and the initial cluster state, unless an interrupted run already did. Returns the
 * node.yaml to write.
 */
async function initializeCluster(
  paths: NodePaths,
  options: SetupOptions,
  directoryState: DirectoryState,
): Promise<PlannedFile> {
  const [address = '127.0.0.1'] = options.host === undefined ? localAddresses() : [options.host];
  const name = options.name ?? defaultNodeName();
  const pm = [hostPort(address, Number(options.managerPort ?? MANAGER_PORT))];
  const source = await readRestoredSecurity(paths.directory);
  const file = await planMemberConfig(paths, options, {
    name,
    address,
    manager: true,
    pm,
    ...inheritedSettings(source),
  });
  if (directoryState !== 'initialized') await createCluster(paths, name, file);
  warnIfLessSecure(source, loadPlannedConfig(file));
  return file;
}

async function createCluster(paths: NodePaths, name: string, file: PlannedFile): Promise<void> {
  const restored = isRestoredCluster(paths.directory)
    ? await import('../../backup/adopt-restored-cluster.js')
    : undefined;
  if (restored === undefined) rejectExistingData(paths.directory);
  else await restored.readRestoredTopology(paths.directory);
  const nowMs = systemEnv(silentLog).wallMs();
  const clusterToken = randomBytes(TOKEN_BYTES).toString('base64url');
  await writeSecrets(paths, await createCa(nowMs), { name, clusterToken, nowMs });
  if (restored === undefined) await initCluster(loadPlannedConfig(file));
  else await restored.adoptRestoredCluster(paths.directory, advertisedAddress(loadPlannedConfig(file)));
}

function screen(cluster: AdminCluster, _localNode: AdminNode, config: NodeConfig, paths: NodePaths): string {
  const lines = [
    `${config.name} is running and accepting clients; data directory: ${paths.directory}`,
    ...clientLines(cluster, config),
    `  add a node          ${formatJoinCommand({ pm: knownPmAddresses(config), files: paths })}`,
    '                      The token expires in 24 hours; create a new one with `npx talus join-token`.\n                      Data is replicated automatically as nodes join, up to 3 replicas.',
    ...dashboardLines(config),
    ...environmentLines(config),
    '  cluster status      npx talus status',
  ];
  return `${lines.join('\n')}\n`;
}
