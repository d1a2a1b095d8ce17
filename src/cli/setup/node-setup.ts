/**
 * Node setup shared by `talus init` and `talus join`: the common options, the preflight checks that run
 * before anything is written, and the startup of the node process. The node's configuration and secrets are
 * stored in its data directory (`cli/config/node-directory.ts`).
 */
import { existsSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import type { Command } from 'commander';
import { type NodeConfig, nodeConfigSchema } from '../../node/config/config.js';
import { IDENTITY_FILE } from '../../node/identity/data-directory.js';
import { requireFreePorts } from '../../node/startup-checks.js';
import { AdminClient } from '../../rpc/admin/admin-client.js';
import type { AdminCluster, AdminNode } from '../../rpc/admin/admin-wire.js';
import { isWildcard, reachableHost } from '../../rpc/placement/manager-addresses.js';
import { hostPort, isLoopback, loadSecurityFromSettings } from '../../rpc/security/credentials.js';
import { watchSecretFiles } from '../../rpc/security/secret-files.js';
import { loadConfig } from '../../runtime/config.js';
import { expandPath } from '../../runtime/config-parsing.js';
import { rejectIfDirectoryLocked } from '../../runtime/directory-lock.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { shellQuote } from '../common/shell-quote.js';
import { type PlannedFile, planConfigFile, writePrivateFile } from '../config/config-file.js';
import { checkLocalNodes, localNodeName, parseNodeCount } from '../config/local-nodes.js';
import {
  defaultDataDirectory,
  knownPmAddresses,
  type NodePaths,
  nodePaths,
  secretSettings,
  withCurrentAddress,
} from '../config/node-directory.js';
import { type ClientTlsSettings, clientTlsSettings, redisCliTlsOptions } from '../config/trust-settings.js';
import { runNodeProcess } from '../server/node-process.js';
import { rejectSudoUsersNode } from './existing-data.js';
import { installService, planService } from './systemd-unit.js';

/** Command-line options. All except `dataDir` and `service` are saved to node.yaml. */
export interface SetupOptions {
  readonly name?: string;
  readonly host?: string;
  readonly machine?: string;
  readonly zone?: string;
  readonly port?: string;
  readonly managerPort?: string;
  readonly clientTls?: string | true;
  readonly nodes?: number;
  readonly dataDir?: string;
  readonly service?: boolean;
}

export const MANAGER_PORT = 9300;
const READY_POLL_MS = 200;
const SLOW_START_MS = 30_000;

export function addSetupOptions(command: Command): Command {
  return command
    .option('--name <name>', 'name of the node (default: the hostname)')
    .option(
      '--host <address>',
      'address to listen on and advertise to other nodes (default: listen on all interfaces and detect the address)',
    )
    .option(
      '--machine <name>',
      "name of the physical host; two replicas of a slot are never placed on the same host (default: this node's address)",
    )
    .option('--zone <name>', 'availability zone of the node; replicas are spread across zones')
    .option(
      '--port <number>',
      'client (RESP) port; the cluster, peer and HTTP ports are derived from it (default: 9221)',
    )
    .option(
      '--manager-port <number>',
      'placement manager port, used by `talus join` and admin commands (default: 9300)',
    )
    .option(
      '--client-tls [names]',
      "require TLS from Redis clients, with certificates from the cluster's CA; joining nodes inherit this. Optionally lists additional host names for the certificates, separated by commas",
    )
    .option(
      '--nodes <number>',
      'number of nodes to run on this machine, to use more of its cores; lowering it drains and removes nodes (default: 1)',
      parseNodeCount,
    )
    .option(
      '--data-dir <dir>',
      `directory for data, configuration, keys and logs (default: ${defaultDataDirectory()})`,
    )
    .option('--service', 'install a systemd unit instead of running in the foreground');
}

/**
 * Operators export these variables for admin commands, but they would also override the configuration of the
 * local node.
 */
const CONFLICTING_VARIABLES = ['TALUS_PM', 'TALUS_CLUSTER_TOKEN', 'TALUS_CLUSTER_TOKEN_FILE'];

/**
 * Returns the paths in the node's data directory. Rejects if another process is using the directory, or if a
 * conflicting environment variable is set.
 */
async function resolveNodePaths({ dataDir }: SetupOptions): Promise<NodePaths> {
  const variable = CONFLICTING_VARIABLES.find((name) => process.env[name] !== undefined);
  if (variable !== undefined)
    throw new Error(`${variable} is set and would point this node to a different cluster: unset it`);
  const directory = resolve(expandPath(dataDir ?? process.env.TALUS_DATA_DIR ?? defaultDataDirectory()));
  await rejectIfDirectoryLocked(directory);
  return nodePaths(directory);
}

/**
 * The state of a data directory. `initialized` means that `talus init` created the cluster but was
 * interrupted before it wrote node.yaml.
 */
export type DirectoryState = 'empty' | 'initialized' | 'member';

/**
 * Returns the state of the data directory. Throws if it belongs to a node that was not created by `talus
 * init` or `talus join`.
 */
function detectDirectoryState({ directory, configFile, nodePem }: NodePaths): DirectoryState {
  if (existsSync(configFile) && existsSync(nodePem)) return 'member';
  if (!existsSync(join(directory, IDENTITY_FILE))) return 'empty';
  if (existsSync(nodePem)) return 'initialized';
  throw new Error(
    `data-dir ${directory} belongs to a node with its own configuration file: start that node with \`talus node --config\`, or use a different --data-dir`,
  );
}

/**
 * Plans node.yaml from the command-line options and the `generated` settings. Preserves the operator's
 * additions.
 */
function planSettings(
  paths: NodePaths,
  options: SetupOptions,
  generated: Readonly<Record<string, unknown>> = {},
): Promise<PlannedFile> {
  const fromOptions = {
    name: options.name,
    host: options.host,
    machine: options.machine,
    zone: options.zone,
    port: numberIfNumeric(options.port),
    'manager-port': numberIfNumeric(options.managerPort),
    ...clientTlsSettings(options.clientTls),
  };
  const isGiven = ([, value]: readonly [string, unknown]): boolean => value !== undefined;
  const specified = Object.fromEntries(Object.entries(fromOptions).filter(isGiven));
  // The default is not written.
  if (options.nodes !== undefined) specified['local-nodes'] = options.nodes > 1 ? options.nodes : undefined;
  return planConfigFile(paths.configFile, { ...generated, ...specified });
}

/**
 * Converts numeric text to a number. Other text is returned unchanged, so that configuration validation
 * rejects it with the setting's name.
 */
function numberIfNumeric(text: string | undefined): string | number | undefined {
  return text !== undefined && /^\d+$/.test(text) ? Number(text) : text;
}

export interface Membership extends ClientTlsSettings {
  readonly name: string;
  /** The address at which other nodes reach this one. */
  readonly address: string;
  /** Set if the cluster's nodes run the built-in placement manager (PM). */
  readonly manager?: true;
  readonly pm: readonly string[];
}

/**
 * Plans node.yaml for a node that has just become a cluster member and already has its secrets. The node
 * listens on all interfaces unless --host is given.
 */
export function planMemberConfig(
  paths: NodePaths,
  options: SetupOptions,
  { name, address, ...managers }: Membership,
): Promise<PlannedFile> {
  const host = address.includes(':') ? '::' : '0.0.0.0';
  return planSettings(paths, options, {
    ...{ name, 'data-dir': paths.directory, ...secretSettings(paths) },
    ...{ host, 'advertise-host': address, machine: address, ...managers },
  });
}

/**
 * Returns the configuration that the node will load from the planned file. Appends messages for the node's
 * log to `notes`.
 */
export function loadPlannedConfig({ path, text }: PlannedFile, notes: string[] = []): NodeConfig {
  const note = (line: string) => notes.push(line);
  // Pass the directory as a flag, because TALUS_DATA_DIR may point to another node's directory.
  const flags = { dataDir: dirname(path) };
  return loadConfig(nodeConfigSchema, { file: path, text, flags, env: process.env, note });
}

/**
 * Validates the options and ports of a new node before anything is written or a join token is sent. Returns
 * the resulting configuration.
 */
async function runPreflightChecks(paths: NodePaths, options: SetupOptions): Promise<NodeConfig> {
  if ((options.dataDir ?? process.env.TALUS_DATA_DIR) === undefined) rejectSudoUsersNode(paths.directory);
  const planned = await planSettings(paths, options, { host: '0.0.0.0', manager: true });
  const config = loadConfig(nodeConfigSchema, {
    ...{ file: planned.path, text: planned.text, env: process.env },
    // Pass the options as flags, so that errors refer to the flag and not to a file that does not exist yet.
    flags: { ...options, dataDir: undefined },
  });
  await (config.localNodes > 1 ? checkLocalNodes : requireFreePorts)(config).catch(({ message }: Error) => {
    const isPortConflict = /EADDRINUSE| are both /.test(message);
    throw new Error(isPortConflict ? `${message}: use a different --port or --manager-port` : message);
  });
  return config;
}

/** The parts of node setup that differ between `talus init` and `talus join`. */
export interface SetupStrategy {
  /** Returns false for a new node. Throws if the directory belongs to a different cluster. */
  isMember(directoryState: DirectoryState, paths: NodePaths): boolean;
  /** Returns the settings to update when the node is already a member. */
  memberSettings?(paths: NodePaths): Readonly<Record<string, unknown>>;
  /**
   * Makes the node a cluster member and plans its node.yaml. The file is written last, so after an
   * interruption the next attempt repeats this step.
   */
  createMember(paths: NodePaths, directoryState: DirectoryState, config: NodeConfig): Promise<PlannedFile>;
  /** Returns the text to print once the node is serving clients. */
  formatBanner(cluster: AdminCluster, localNode: AdminNode, config: NodeConfig, paths: NodePaths): string;
}

/**
 * Sets up the node, runs it until it is stopped, and then exits the process. With `--service`, writes a
 * systemd unit instead of running the node.
 */
export async function setUpAndRunNode(options: SetupOptions, strategy: SetupStrategy): Promise<void> {
  const paths = await resolveNodePaths(options);
  const directoryState = detectDirectoryState(paths);
  const isMember = strategy.isMember(directoryState, paths);
  const account = options.service ? planService(paths) : undefined;
  const file = isMember
    ? await planSettings(paths, options, strategy.memberSettings?.(paths))
    : await strategy.createMember(paths, directoryState, await runPreflightChecks(paths, options));
  const notes: string[] = [];
  const stored = loadPlannedConfig(file, notes);
  await writePrivateFile(file);
  if (account !== undefined) return installService(paths, stored.name, account);
  const config = withCurrentAddress(stored);
  const stopped = { value: false };
  const pids = new Set([process.pid]);
  void waitUntilReady(config, pids, stopped).then((ready) => {
    if (ready !== undefined) process.stdout.write(strategy.formatBanner(...ready, config, paths));
  });
  const args = ['node', '--config', file.path, '--data-dir', paths.directory];
  await runNodeProcess(stored, notes, { args, onSpawn: (pid) => pids.add(pid) });
  stopped.value = true;
  process.exit(0);
}

/**
 * Returns the banner lines that explain how to connect. As with Redis, only local clients can connect until a
 * password is set.
 */
export function clientLines({ tables }: AdminCluster, config: NodeConfig): readonly string[] {
  const { host, advertiseHost = host, port } = config;
  const isProtected = tables.find(({ name }) => name === 'default')?.passwordProtected ?? false;
  const password = isProtected ? ' --askpass' : '';
  const lines: string[] = [];
  if (config.localNodes > 1)
    lines.push(
      `  nodes               ${config.localNodes} on this machine, sharing port ${port}`,
      '                      To spread a table over them, use `npx talus table slots` and `npx talus rebalance`.',
    );
  if (isWildcard(host) || isLoopback(host))
    lines.push(`  local clients       redis-cli -p ${port}${redisCliTlsOptions(config)}${password}`);
  if (isLoopback(host)) return lines;
  const displayHost = isWildcard(advertiseHost) ? "<this machine's address>" : advertiseHost;
  lines.push(
    `  remote clients      redis-cli -h ${displayHost} -p ${port}${redisCliTlsOptions(config)} --askpass`,
  );
  if (!isProtected)
    lines.push(
      '                      Set a password first: npx talus table password default --password-prompt',
    );
  return lines;
}

/** Returns the banner line with the dashboard URL, if this node runs the built-in PM. */
export function dashboardLines(config: NodeConfig): readonly string[] {
  const { manager, host, advertiseHost = host, managerPort, managerHttpPort = managerPort + 1 } = config;
  const url = `https://${hostPort(reachableHost(advertiseHost), managerHttpPort)}/board/`;
  return manager
    ? [`  dashboard           ${url} (log in with the token in ${config.clusterTokenFile})`]
    : [];
}

/**
 * Returns the banner line that explains how admin commands find the node's credentials, if the data directory
 * is not the default.
 */
export function environmentLines({ dataDir }: NodeConfig): readonly string[] {
  if (dataDir === defaultDataDirectory()) return [];
  return [`  admin commands      first run: export TALUS_DATA_DIR=${shellQuote(dataDir)}`];
}

/**
 * Polls until all nodes of this machine, whose processes are in `pids`, are registered as live nodes and every
 * slot of the `default` table has a leader. Returns the first node, or undefined if the nodes stop first.
 */
async function waitUntilReady(
  config: NodeConfig,
  pids: ReadonlySet<number>,
  stopped: { readonly value: boolean },
): Promise<readonly [AdminCluster, AdminNode] | undefined> {
  const env = systemEnv(silentLog);
  const startedAtMs = env.monotonicMs();
  const security = loadSecurityFromSettings(config);
  // A node that missed a CA rotation replaces its credentials after it has started.
  const stopReloading = watchSecretFiles(config, security, env);
  const client = new AdminClient({ addresses: knownPmAddresses(config), security, env, timeoutMs: 2000 });
  let hasWarned = false;
  try {
    while (!stopped.value) {
      const cluster = await client.getCluster().catch(() => undefined);
      const localNodes = Array.from({ length: config.localNodes }, (_, at) =>
        cluster?.nodes.find(
          ({ pid, alive, name }) => alive && pids.has(pid) && name === localNodeName(config, at + 1),
        ),
      );
      const localNode = localNodes.includes(undefined) ? undefined : localNodes[0];
      const table = cluster?.tables.find(({ name }) => name === 'default');
      const hasLeaders = table?.slotList.every(({ leaderNodeId }) => leaderNodeId !== 0) ?? false;
      if (cluster !== undefined && localNode !== undefined && hasLeaders) return [cluster, localNode];
      if (!hasWarned && env.monotonicMs() - startedAtMs > SLOW_START_MS) {
        hasWarned = true;
        const risks = cluster?.risks?.map(({ text }) => `  ${text}\n`).join('') ?? '';
        process.stdout.write(
          `still waiting for the cluster; see the logs in ${join(config.dataDir, 'log')}\n${risks}`,
        );
      }
      await pause(env, READY_POLL_MS);
    }
    return undefined;
  } finally {
    stopReloading();
    client.close();
  }
}
