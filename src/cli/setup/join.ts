/**
 * Implements `talus join`, which adds this machine to a cluster and runs its node. The node authenticates
 * with a join token printed by `talus init` or `talus join-token`. Running the command again restarts the
 * node.
 */
import type { Command } from 'commander';
import { joinCluster } from '../../join/join-client.js';
import { type JoinToken, parseJoinToken } from '../../join/join-token.js';
import type { NodeConfig } from '../../node/config/config.js';
import type { AdminCluster, AdminNode } from '../../rpc/admin/admin-wire.js';
import { hostPort } from '../../rpc/security/credentials.js';
import { ADDRESS_PATTERN, HOST_PATTERN } from '../../runtime/config-parsing.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import type { PlannedFile } from '../config/config-file.js';
import { defaultNodeName } from '../config/local-address.js';
import { firstNodePort } from '../config/local-nodes.js';
import { type NodePaths, prependSeed, writeSecrets } from '../config/node-directory.js';
import { inheritTrust, isOwnCa } from '../config/trust-settings.js';
import { rejectExistingData } from './existing-data.js';
import {
  addSetupOptions,
  clientLines,
  dashboardLines,
  environmentLines,
  MANAGER_PORT,
  planMemberConfig,
  type SetupOptions,
  setUpAndRunNode,
} from './node-setup.js';

export function registerJoin(program: Command): void {
  addSetupOptions(
    program
      .command('join <address> <token>')
      .description(
        'join an existing cluster and run a node on this machine; data is replicated to the node automatically',
      ),
  ).action(join);
}

async function join(address: string, tokenText: string, options: SetupOptions): Promise<void> {
  const joinToken = parseJoinToken(tokenText);
  await setUpAndRunNode(options, {
    isMember: (directoryState, paths) => {
      if (directoryState !== 'empty') rejectOtherCluster(paths, joinToken);
      return directoryState !== 'empty';
    },
    memberSettings: (paths) => ({ pm: prependSeed(parsePmAddress(address), paths) }),
    createMember: (paths, _directoryState, config) =>
      enter(parsePmAddress(address), joinToken, paths, options, firstNodePort(config)),
    formatBanner: screen,
  });
}

function parsePmAddress(address: string): string {
  if (ADDRESS_PATTERN.test(address)) return address;
  if (HOST_PATTERN.test(address)) return hostPort(address, MANAGER_PORT);
  throw new Error(
    `${JSON.stringify(address)} is not a valid address, expected the host:port of a node in the cluster`,
  );
}

function rejectOtherCluster({ directory, ca }: NodePaths, { fingerprint }: JoinToken): void {
  if (isOwnCa(ca, fingerprint)) return;
  throw new Error(
    `data-dir ${directory} belongs to a different cluster than the join token: use a different --data-dir, or delete the directory and its data`,
  );
}

async function enter(
  address: string,
  joinToken: JoinToken,
  paths: NodePaths,
  options: SetupOptions,
  port: number,
): Promise<PlannedFile> {
  rejectExistingData(paths.directory);
  const env = systemEnv(silentLog);
  const isNameChosen = options.name !== undefined;
  const { name: requestedName = defaultNodeName(), host } = options;
  const request = { name: requestedName, isNameChosen, port, ...(host !== undefined && { host }) };
  const response = await joinCluster(
    joinToken,
    [...new Set([address, ...joinToken.addresses])],
    request,
    env,
  );
  const { name, clusterToken, authorityCertificate: certificate, authorityKey: key } = response;
  await writeSecrets(paths, { certificate, key }, { name, clusterToken, nowMs: env.wallMs() });
  return planMemberConfig(paths, options, {
    name,
    address: options.host ?? response.ownAddress,
    ...(await inheritTrust(paths.ca, response)),
    ...(response.nodesCarryManager && { manager: true }),
    pm: [...new Set([response.manager, ...response.managers])],
  });
}

function screen(cluster: AdminCluster, localNode: AdminNode, config: NodeConfig): string {
  const lines = [
    ...joinSummaryLines(cluster.nodes, localNode),
    ...clientLines(cluster, config),
    ...dashboardLines(config),
    ...environmentLines(config),
  ];
  return `${lines.join('\n')}\n`;
}

/**
 * Returns the summary that is printed after joining. It counts the hosts that can currently hold a replica:
 * each host with a live node counts once, even if it runs several nodes.
 */
export function joinSummaryLines(nodes: readonly AdminNode[], localNode: AdminNode): readonly string[] {
  const liveNodes = nodes.filter((node) => node.alive);
  const hostCount = new Set(liveNodes.map(({ machine, nodeId }) => machine || nodeId)).size;
  const membership =
    hostCount === 1
      ? 'is running, but no other host is up. To check the cluster, run'
      : `has joined the cluster, which now has ${hostCount} live hosts. Data is replicated to it automatically. To check progress, run`;
  const summary = `${localNode.name} (${localNode.host}) ${membership}: npx talus status`;
  const down = nodes.filter((node) => !node.alive).map(({ name, nodeId }) => `${name} (${nodeId})`);
  return down.length === 0 ? [summary] : [summary, `  down (not counted)  ${down.join(', ')}`];
}
