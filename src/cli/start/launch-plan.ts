/**
 * Plans the configuration of every process that `talus start` launches. Each configuration is resolved as the
 * process itself will resolve it: from the generated file, the operator's additions to that file, and the
 * environment, which overrides both.
 *
 * Conflicts are rejected before anything is written, for example an environment variable that would point the
 * nodes to another cluster, or a port that is assigned twice or already in use.
 */

import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type NodeConfig, nodeConfigSchema } from '../../node/config/config.js';
import { namedPorts } from '../../node/startup-checks.js';
import { type PmConfig, pmConfigSchema } from '../../pm/config.js';
import { requireFreePort } from '../../rpc/net/port-check.js';
import { ownManagerAddress, reachableHost } from '../../rpc/placement/manager-addresses.js';
import { hostPort, isLoopback } from '../../rpc/security/credentials.js';
import { loadConfig } from '../../runtime/config.js';
import { decodeText } from '../../runtime/config-parsing.js';
import { type PlannedFile, planConfigFile, writePrivateFile } from '../config/config-file.js';
import type { LocalSecurity } from '../config/restored-security.js';
import { TOKEN_FILE } from '../config/start-directory.js';

/** The settings that `talus start` controls. */
export interface LaunchSettings {
  readonly directory: string;
  /** Settings of the separate placement manager (PM) process. Undefined if the nodes run the built-in PM. */
  readonly pm: Readonly<Record<string, unknown>> | undefined;
  readonly nodes: readonly (Readonly<Record<string, unknown>> & { readonly name: string })[];
  /** What a restored cluster inherits. The operator can change it in the generated files. */
  readonly inherited?: LocalSecurity;
}

type Environment = Readonly<Record<string, string | undefined>>;

export interface LaunchPlan {
  /** Configuration of the first process that runs PM. */
  readonly pm: PmConfig | NodeConfig;
  /** Addresses of all processes that run PM, as reachable from this machine. */
  readonly pmAddresses: readonly string[];
  readonly firstNode: NodeConfig;
  /** The files to write: one configuration file per process, and any new secrets. */
  readonly files: readonly PlannedFile[];
}

/**
 * Returns the launch plan without writing anything. On a conflict, rejects with a one-line error that says
 * what to change.
 */
export async function planLaunch(settings: LaunchSettings, environment: Environment): Promise<LaunchPlan> {
  const { directory } = settings;
  const tokenPath = join(directory, TOKEN_FILE);
  const isNew = !existsSync(tokenPath);
  const token = isNew ? `${randomBytes(24).toString('base64url')}\n` : decodeText(await readFile(tokenPath));
  // The token file may not exist yet, so pass the token through the environment.
  const hasOwnToken =
    environment.TALUS_CLUSTER_TOKEN !== undefined || environment.TALUS_CLUSTER_TOKEN_FILE !== undefined;
  const env = hasOwnToken ? environment : { ...environment, TALUS_CLUSTER_TOKEN: token.trim() };
  const shared = { 'cluster-token-file': tokenPath };
  const plan = await (settings.pm === undefined ? planWithBuiltInPm : planWithSeparatePm)(
    settings,
    shared,
    env,
  );
  const secrets = [
    ...(isNew ? [{ path: tokenPath, text: token }] : []),
    ...(settings.inherited?.files ?? []),
  ];
  return { ...plan, files: [...secrets, ...plan.files] };
}

/** Plans a cluster in which PM runs as a separate process. */
async function planWithSeparatePm(
  settings: LaunchSettings,
  shared: object,
  env: Environment,
): Promise<LaunchPlan> {
  const pmFile = await planConfigFile(
    join(settings.directory, 'pm-1', 'pm.yaml'),
    {
      ...settings.pm,
      ...shared,
    },
    settings.inherited?.pm,
  );
  const pm = loadConfig(pmConfigSchema, { file: pmFile.path, text: pmFile.text, env });
  const pmAddresses = [hostPort(reachableHost(pm.host), pm.port)];
  const { files, nodes } = await planNodes(settings, { pm: pmAddresses, ...shared }, env);
  checkConsistency(pmAddresses, nodes);
  if (pm.bootstrapNodes > nodes.length)
    throw new Error(
      `the cluster would wait for ${pm.bootstrapNodes} nodes, but only ${nodes.length} would be started: unset TALUS_BOOTSTRAP_NODES`,
    );
  const claims = [
    { host: pm.host, port: pm.port, processName: 'pm-1', purpose: 'the gRPC port' },
    { host: pm.host, port: pm.httpPort ?? pm.port + 1, processName: 'pm-1', purpose: 'the HTTP port' },
  ];
  await checkPorts([...claims, ...nodes.flatMap(portClaims)], env);
  return { pm, pmAddresses, firstNode: nodes[0]!, files: [pmFile, ...files] };
}

/**
 * Plans a cluster whose nodes run the built-in PM and bootstrap the cluster together
 * (node/disk/bootstrap.ts).
 */
async function planWithBuiltInPm(
  settings: LaunchSettings,
  shared: object,
  env: Environment,
): Promise<LaunchPlan> {
  const builtIn = { manager: true, bootstrap: true, ...shared };
  // Every file lists the PM addresses of all nodes. These depend on the other settings, so the nodes are
  // planned twice.
  const pmAddresses = (await planNodes(settings, builtIn, env)).nodes.map(ownManagerAddress);
  const { files, nodes } = await planNodes(settings, { pm: pmAddresses, ...builtIn }, env);
  checkConsistency(pmAddresses, nodes);
  if (!nodes.every(({ bootstrap }) => bootstrap))
    throw new Error('cannot create a cluster while bootstrap is disabled: unset TALUS_BOOTSTRAP');
  await checkPorts(nodes.flatMap(portClaims), env);
  return { pm: nodes[0]!, pmAddresses, firstNode: nodes[0]!, files };
}

async function planNodes(
  settings: LaunchSettings,
  shared: object,
  env: Environment,
): Promise<{ readonly files: readonly PlannedFile[]; readonly nodes: readonly NodeConfig[] }> {
  const files = await Promise.all(
    settings.nodes.map((nodeSettings) =>
      planConfigFile(
        join(settings.directory, nodeSettings.name, 'node.yaml'),
        { ...nodeSettings, ...shared },
        { ...SHARED_MACHINE_DEFAULTS, ...settings.inherited?.node },
      ),
    ),
  );
  const nodes = files.map(({ path, text }) => loadConfig(nodeConfigSchema, { file: path, text, env }));
  return { files, nodes };
}

export async function writePlan({ files }: LaunchPlan): Promise<void> {
  for (const file of files) await writePrivateFile(file);
}

/**
 * Defaults for nodes that share one machine's CPU. The nodes delay each other, so failure detection needs
 * longer timeouts. A follower that is not needed for the quorum uses less CPU when it receives entries in
 * larger batches.
 */
const SHARED_MACHINE_DEFAULTS = { 'election-timeout-ms': 2000, 'peer-silence-ms': 3000, 'spare-send-ms': 10 };

function checkConsistency(pmAddresses: readonly string[], nodes: readonly NodeConfig[]): void {
  const isForeign = (address: string): boolean =>
    !pmAddresses.some((pmAddress) => isSameAddress(address, pmAddress));
  const foreign = nodes.flatMap((node) => node.pm).find(isForeign);
  if (foreign !== undefined)
    throw new Error(
      `the nodes are configured to use the placement manager at ${foreign}, but \`talus start\` runs its own ` +
        `placement manager at ${pmAddresses[0]}: unset TALUS_PM, or use \`talus node\` to add a node to an existing cluster`,
    );
  if (new Set(nodes.map(({ name }) => name)).size < nodes.length)
    throw new Error(`all nodes would be named ${nodes[0]!.name}: unset TALUS_NAME`);
}

/** Returns true if two addresses are equal. All names of the loopback interface count as the same host. */
function isSameAddress(address: string, other: string): boolean {
  const [at, otherAt] = [address, other].map((text) => text.lastIndexOf(':')) as [number, number];
  if (address.slice(at) !== other.slice(otherAt)) return false;
  const [host, otherHost] = [address.slice(0, at), other.slice(0, otherAt)];
  return host === otherHost || (isLoopback(host) && isLoopback(otherHost));
}

const PORT_VARIABLES = [
  'TALUS_CLUSTER_PORT',
  'TALUS_REPLICA_PORT',
  'TALUS_PEER_PORT',
  'TALUS_HTTP_PORT',
  'TALUS_MANAGER_PORT',
  'TALUS_MANAGER_HTTP_PORT',
] as const;

/** A port that a process will listen on. */
interface PortClaim {
  readonly host: string;
  readonly port: number;
  readonly processName: string;
  readonly purpose: string;
}

function portClaims(node: NodeConfig): readonly PortClaim[] {
  const { host, name: processName } = node;
  return Object.entries(namedPorts(node)).map(([purpose, port]) => ({ host, port, processName, purpose }));
}

/**
 * Rejects ports that are assigned twice or are in use by another program. Otherwise startup would fail later
 * with a confusing error.
 */
async function checkPorts(claims: readonly PortClaim[], env: Environment): Promise<void> {
  const used = new Map<number, string>();
  const variables = PORT_VARIABLES.filter((name) => env[name] !== undefined);
  const remedy =
    variables.length === 0 ? 'use a different --port or --pm-port' : `unset ${variables.join(' and ')}`;
  for (const { port, processName, purpose } of claims) {
    const other = used.get(port);
    if (other !== undefined)
      throw new Error(
        `port ${port} is assigned to both ${other} and ${purpose} of ${processName}: ${remedy}`,
      );
    if (port > 65535)
      throw new Error(
        `port ${port} (${purpose} of ${processName}) is greater than 65535: use a lower --port`,
      );
    used.set(port, `${purpose} of ${processName}`);
  }
  for (const { host, port, processName, purpose } of claims)
    await requireFreePort(`${processName}: ${purpose}`, host, port);
}
