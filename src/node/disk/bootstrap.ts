/**
 * Automatic cluster bootstrap (`bootstrap: true`): initializes a cluster without an operator, for nodes that
 * all start with the same settings, such as containers.
 *
 * Only the first node listed in `pm` may initialize the cluster. It does so only if its data directory is
 * empty and every other listed node has replied that it belongs to no cluster. A missing reply does not
 * count. A first node that has lost its disk therefore joins the existing cluster, or waits for it, and never
 * creates a second cluster. The other nodes simply register like any new node.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isManagerTable } from '../../cluster/manager-table.js';
import { ownManagerAddress } from '../../rpc/placement/manager-addresses.js';
import { fetchMembership, type Membership } from '../../rpc/placement/startup-check.js';
import { loadSecurityFromSettings } from '../../rpc/security/credentials.js';
import { type Env, pause } from '../../runtime/env.js';
import { openProcessDirectory } from '../../runtime/process.js';
import { systemEnv } from '../../runtime/system-env.js';
import { nodeFiles } from '../../storage/node-files.js';
import type { NodeConfig } from '../config/config.js';
import { IDENTITY_FILE } from '../identity/data-directory.js';
import { readTopologyIfIntact } from '../topology/topology-file.js';
import { advertisedAddress } from './data-directory-check.js';
import { writeInitialFiles } from './init-cluster.js';

const POLL_INTERVAL_MS = 200;

type BootstrapDecision = 'initialize' | 'join' | 'wait';

/**
 * Decides what the first node does, given the replies of all other nodes. `initialize` means to initialize a
 * new cluster.
 */
export function decideBootstrap(others: readonly Membership[]): BootstrapDecision {
  if (others.some(({ state }) => state === 'member')) return 'join';
  return others.every(({ state }) => state === 'new') ? 'initialize' : 'wait';
}

/**
 * Runs the bootstrap for a node that has no identity yet. Resolves to true when the node may start, or to
 * false if the process was stopped first.
 */
export async function bootstrap(config: NodeConfig, stopped: Promise<void>): Promise<boolean> {
  if (!config.bootstrap || config.pm[0] !== ownManagerAddress(config)) return true;
  if (existsSync(join(config.dataDir, 'node-1', IDENTITY_FILE)))
    throw new Error(
      `data-dir ${config.dataDir} contains a cluster created by \`talus restore\` or \`talus start\`, which a new cluster would ignore: run \`talus init\` or \`talus start\` on it, or choose another data-dir`,
    );
  const directory = await openProcessDirectory({ ...config, process: config.name });
  try {
    const env = systemEnv(directory.log);
    const decision = await pollOtherNodes(config, env, stopped);
    if (decision === 'initialize')
      env.log.info(
        'initialized a new cluster',
        await writeInitialFiles(nodeFiles(config.dataDir), env.random, advertisedAddress(config)),
      );
    if (decision === 'join')
      env.log.info('the other nodes already belong to a cluster; joining it as a new node');
    return decision !== 'wait';
  } finally {
    await directory.close();
  }
}

/**
 * Returns a warning to log if `bootstrap` is set but the node's cluster uses a separate placement manager
 * (PM) process, which `pm` then does not list.
 */
export async function bootstrapWarnings({ bootstrap, dataDir }: NodeConfig): Promise<readonly string[]> {
  const topology = bootstrap ? await readTopologyIfIntact(nodeFiles(dataDir)) : undefined;
  if (topology === undefined || topology.tables.some(isManagerTable)) return [];
  return [
    "this cluster's metadata is stored by a separate PM process: reads and writes work, but the cluster cannot be changed until that PM is running (with Docker, use compose.pm.yaml)",
  ];
}

/**
 * Polls the other nodes until their replies allow a decision. Returns `wait` if the process is stopped first.
 */
async function pollOtherNodes(
  config: NodeConfig,
  env: Env,
  stopped: Promise<void>,
): Promise<BootstrapDecision> {
  const security = loadSecurityFromSettings(config);
  const [ownAddress, ...others] = config.pm;
  const addresses = others.filter((address) => address !== ownAddress);
  let isStopped = false;
  void stopped.then(() => {
    isStopped = true;
  });
  for (let lastLogged = ''; !isStopped; await pause(env, POLL_INTERVAL_MS)) {
    const replies = await Promise.all(addresses.map((address) => fetchMembership(address, security, env)));
    const decision = decideBootstrap(replies);
    if (decision !== 'wait') return decision;
    const unreachable = replies.filter((reply) => reply.state === 'unknown');
    const what = `the cluster will be initialized once all nodes are up; no reply from ${unreachable.map(({ address }) => address).join(', ')}`;
    if (what !== lastLogged) env.log.info('waiting', { what, why: unreachable[0]!.why });
    lastLogged = what;
  }
  return 'wait';
}
