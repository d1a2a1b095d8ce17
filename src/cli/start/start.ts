/**
 * Implements `talus start`, which runs a complete cluster on this machine, with one process per node. The
 * placement manager (PM) is either a separate process or built into the nodes (`--manager`, which `npm start`
 * passes).
 *
 * The command writes one YAML file per process, so that each process can be stopped and restarted
 * individually. It starts the processes, prints `ready` once every slot of the `default` table has a leader,
 * and stops them all when it exits.
 *
 * A process that exits is not restarted, because a developer may have killed it on purpose. Instead, the
 * command prints how to restart it.
 */

import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import { z } from 'zod';
import { AdminClient } from '../../rpc/admin/admin-client.js';
import type { AdminCluster } from '../../rpc/admin/admin-wire.js';
import { loadSecurityFromSettings } from '../../rpc/security/credentials.js';
import { addConfigOptions, environmentName, loadConfig } from '../../runtime/config.js';
import { rejectIfDirectoryLocked } from '../../runtime/directory-lock.js';
import { pause, silentLog } from '../../runtime/env.js';
import { waitForStopSignal } from '../../runtime/process.js';
import { systemEnv } from '../../runtime/system-env.js';
import { plural } from '../../util/plural.js';
import { shellQuote } from '../common/shell-quote.js';
import { MANAGER_HTTP_OFFSET, MANAGER_OFFSET } from '../config/local-nodes.js';
import {
  localTlsPaths,
  planLocalSecurity,
  readRestoredSecurity,
  warnIfLessSecure,
} from '../config/restored-security.js';
import { DEFAULT_START_DIRECTORY, usesBuiltInPm } from '../config/start-directory.js';
import { redisCliTlsOptions } from '../config/trust-settings.js';
import { formatReplicaCount } from '../diagnostics/status.js';
import { rejectNodeDirectory } from '../setup/existing-data.js';
import { ChildProcesses } from './child-processes.js';
import type { LaunchPlan, LaunchSettings } from './launch-plan.js';
import { waitForNpmExit } from './npm-parent.js';

const port = z.int().min(1).max(65535);

export const startSchema = z.object({
  nodes: z.int().min(1).max(64).default(3).describe('number of nodes'),
  slots: z
    .int()
    .min(1)
    .max(16384)
    .default(1)
    .describe('minimum number of slots in the default table; applies when the table is created'),
  replicas: z
    .literal([1, 3, 5, 7])
    .optional()
    .describe(
      'number of replicas per slot in the default table (default: 3, or fewer if there are not enough nodes or hosts)',
    ),
  leader: z
    .string()
    .min(1)
    .optional()
    .describe('preferred leader for all slots, for example node-1 (default: chosen automatically)'),
  hosts: z
    .int()
    .min(1)
    .max(64)
    .optional()
    .describe('number of hosts to simulate; two replicas of a slot are never placed on the same host'),
  port: port
    .default(9221)
    .describe(
      "client (RESP) port of the first node; the other nodes use consecutive ports, and each node's Redis Cluster port is its client port + 100",
    ),
  sentinelPort: port
    .optional()
    .describe('Sentinel port of the first node, for example 26379; the other nodes use consecutive ports'),
  pmPort: port
    .default(9300)
    .describe('gRPC port of the placement manager (PM); its HTTP port is this port + 1'),
  dataDir: z
    .string()
    .min(1)
    .default(DEFAULT_START_DIRECTORY)
    .describe('directory for the data, configuration and logs of all processes'),
  metadata: z
    .string()
    .regex(/^(embedded|etcds?:\/\/[^/\s]+(\/\S*)?)$/, '"embedded" or "etcd://host:port"')
    .optional()
    .describe('metadata store of a separate PM process: embedded or etcd://host:port (default: embedded)'),
  manager: z
    .boolean()
    .default(false)
    .describe(
      'run PM inside the nodes instead of as a separate process; ignored if --metadata is set or the cluster already exists',
    ),
});

type StartConfig = z.output<typeof startSchema>;

const PM_ADDRESSES_PRINTED_MAX = 3;
const READY_POLL_MS = 200;
const SLOW_START_MS = 60_000;

export function registerStart(program: Command): void {
  const command = program.command('start').description('run a local cluster on this machine');
  addConfigOptions(command, startSchema).action(async (options: { readonly config?: string }) => {
    const config = loadConfig(startSchema, {
      file: options.config,
      flags: { ...options },
      env: process.env,
      note: (line) => process.stderr.write(`talus: ${line}\n`),
    });
    await runCluster(config);
    process.exit(process.exitCode ?? 0);
  });
}

async function runCluster(config: StartConfig): Promise<void> {
  validatePlacement(config);
  const stopped = Promise.race([
    waitForStopSignal({ stopOnHangup: true }),
    waitForNpmExit(systemEnv(silentLog)),
  ]);
  const directory = resolve(config.dataDir);
  rejectNodeDirectory(directory);
  const environment = childEnvironment();
  const isBuiltInPm = usesBuiltInPm(directory, config);
  const plan = await prepare(launchSettings(directory, config, isBuiltInPm), environment);
  // TALUS_PM can only contain this cluster's own PM addresses (`launch-plan.ts`), and the nodes' files
  // already list all of them.
  const children = new ChildProcesses({ ...environment, TALUS_PM: undefined }, config.nodes);
  let isStopped = false;
  try {
    if (!isBuiltInPm) children.start('pm-1', ['pm', '--config', join(directory, 'pm-1', 'pm.yaml')]);
    for (const name of nodeNames(config))
      children.start(name, ['node', '--config', join(directory, name, 'node.yaml')]);
    const ready = waitUntilReady(config, plan, children, () => isStopped);
    const outcome = await Promise.race([ready, children.failure, stopped]);
    if (outcome instanceof Error) throw outcome;
    if (outcome !== undefined) warnAboutExistingTable(config, outcome);
    if (outcome !== undefined) printBanner(config, outcome, plan, isBuiltInPm ? plan.pmAddresses : undefined);
    children.reportExits((name, exitDescription) => {
      const kind = name.startsWith('pm') ? 'pm' : 'node';
      const file = join(config.dataDir, name, `${kind}.yaml`);
      process.stdout.write(
        `${name} ${exitDescription}; to restart it, run: npx talus ${kind} --config ${file}\n`,
      );
    });
    await stopped;
  } finally {
    isStopped = true;
    await children.stop();
  }
}

/**
 * Returns the environment without the launcher's own settings. For example, TALUS_PORT would give all
 * processes the same port.
 */
function childEnvironment(): NodeJS.ProcessEnv {
  const launcherVariables = new Set(Object.keys(startSchema.shape).map(environmentName));
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !launcherVariables.has(name)));
}

function nodeNames(config: StartConfig): string[] {
  return Array.from({ length: config.nodes }, (_, i) => `node-${i + 1}`);
}

/**
 * Rejects placement options that cannot be satisfied. Otherwise the `default` table would never become ready.
 */
function validatePlacement(config: StartConfig): void {
  const { nodes, hosts, leader, replicas = 1 } = config;
  if (leader !== undefined && !nodeNames(config).includes(leader))
    throw new Error(`leader: ${JSON.stringify(leader)} is not one of node-1 to node-${nodes}`);
  if (hosts !== undefined && hosts > nodes)
    throw new Error(
      `hosts: ${hosts} exceeds the number of nodes (${nodes}): increase --nodes or decrease --hosts`,
    );
  if (hosts !== undefined && replicas > hosts)
    throw new Error(
      `replicas: ${replicas} replicas require ${replicas} hosts, but --hosts is ${hosts}: two replicas of a slot cannot share a host`,
    );
}

/** Assigns nodes to the simulated hosts round-robin. */
function simulatedHost({ hosts }: StartConfig, at: number): string | undefined {
  return hosts === undefined ? undefined : `host-${(at % hosts) + 1}`;
}

/**
 * Validates the configuration, and only then writes the directories, the cluster token and the YAML files.
 */
async function prepare(settings: LaunchSettings, environment: NodeJS.ProcessEnv): Promise<LaunchPlan> {
  const { directory, nodes } = settings;
  // Check before writing anything, so that the files of a running cluster are not overwritten.
  for (const name of ['pm-1', ...nodes.map(({ name }) => name)])
    await rejectIfDirectoryLocked(join(directory, name));
  // Import lazily, because every command loads this file and `talus node` does not need PM's code.
  const { planLaunch, writePlan } = await import('./launch-plan.js');
  try {
    const source = await readRestoredSecurity(directory);
    const inherited = await planLocalSecurity(directory, source, systemEnv(silentLog).wallMs());
    const plan = await planLaunch({ ...settings, inherited }, environment);
    await writePlan(plan);
    warnIfLessSecure(source, plan.firstNode);
    return plan;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw code === undefined ? error : new Error(`cannot write to data-dir ${directory}: ${code}`);
  }
}

function launchSettings(directory: string, config: StartConfig, isBuiltInPm: boolean): LaunchSettings {
  const pmSettings = {
    'default-table-slots': config.slots,
    'default-table-replicas': config.replicas,
    'preferred-leader': config.leader,
  };
  const pm = {
    'data-dir': join(directory, 'pm-1'),
    port: config.pmPort,
    metadata: config.metadata ?? 'embedded',
    'bootstrap-nodes': config.nodes,
    ...pmSettings,
  };
  const nodes = nodeNames(config).map((name, i) => ({
    name,
    'data-dir': join(directory, name),
    port: config.port + i,
    ...(config.sentinelPort && { 'sentinel-port': config.sentinelPort + i }),
    machine: simulatedHost(config, i),
    ...(isBuiltInPm && { ...managerPorts(config, i), ...pmSettings }),
  }));
  return { directory, pm: isBuiltInPm ? undefined : pm, nodes };
}

function managerPorts({ port, pmPort }: StartConfig, at: number): object {
  if (at === 0) return { 'manager-port': pmPort };
  return { 'manager-port': port + at + MANAGER_OFFSET, 'manager-http-port': port + at + MANAGER_HTTP_OFFSET };
}

/**
 * Polls PM until all nodes know the `default` table, and each of its slots has a leader. Retries while PM is
 * unavailable. Returns undefined if the launcher stops first.
 */
async function waitUntilReady(
  config: StartConfig,
  { pm, pmAddresses }: LaunchPlan,
  children: ChildProcesses,
  isStopped: () => boolean,
): Promise<AdminCluster | undefined> {
  const env = systemEnv(silentLog);
  const client = new AdminClient({
    addresses: pmAddresses.slice(0, 1),
    security: loadSecurityFromSettings(pm),
    env,
    timeoutMs: 2000,
  });
  const startedAtMs = env.monotonicMs();
  let warned = false;
  let epochWithTable: number | undefined;
  while (!isStopped()) {
    const cluster = await client.getCluster().catch(() => undefined);
    const table = cluster?.tables.find(({ name }) => name === 'default');
    const slotsWithLeader = table?.slotList.filter(({ leaderNodeId }) => leaderNodeId !== 0).length ?? 0;
    // Count only our own children. Another PM may have just taken the port, and would report a different
    // cluster.
    const alive = cluster?.nodes.filter((node) => node.alive && children.has(node.pid)) ?? [];
    if (table !== undefined && alive.length > 0) epochWithTable ??= cluster?.epoch;
    if (
      cluster !== undefined &&
      table !== undefined &&
      slotsWithLeader === table.slots &&
      alive.filter(({ epoch }) => epoch >= epochWithTable!).length >= config.nodes
    ) {
      client.close();
      return cluster;
    }
    if (!warned && env.monotonicMs() - startedAtMs > SLOW_START_MS) {
      warned = true;
      const risks = cluster?.risks?.map(({ text }) => `  ${text}\n`).join('') ?? '';
      process.stdout.write(
        `still waiting for the cluster: ${plural(alive.length, 'node')} up, ${plural(slotsWithLeader, 'slot')} with a leader; see the logs in ${config.dataDir}/*/log\n${risks}`,
      );
    }
    await pause(env, READY_POLL_MS);
  }
  client.close();
  return undefined;
}

/** `slots` and `replicas` apply only when the default table is created. */
function warnAboutExistingTable({ slots, replicas }: StartConfig, { tables }: AdminCluster): void {
  const table = tables.find(({ name }) => name === 'default')!;
  const warn = (setting: string, value: number): void =>
    void process.stderr.write(
      `talus: warning: --${setting} does not change an existing table; run: talus table ${setting} default ${value}\n`,
    );
  if (slots > table.slots) warn('slots', slots);
  if (replicas !== undefined && replicas !== (table.replicasWanted || table.replicas))
    warn('replicas', replicas);
}

/**
 * Prints how to connect to the cluster. `builtInPmAddresses` is undefined if PM is a separate process.
 * Scripts and `startCluster` wait for the last line, which must end in `: ready`.
 */
function printBanner(
  config: StartConfig,
  cluster: AdminCluster,
  { firstNode, pm: { adminTokenRequired, clusterTokenFile } }: LaunchPlan,
  builtInPmAddresses: readonly string[] | undefined,
): void {
  const processes = `started ${plural(config.nodes, 'node')} ${builtInPmAddresses === undefined ? 'and a separate PM' : 'with built-in PM'}`;
  const isDefaultPm =
    config.pmPort === 9300 &&
    (builtInPmAddresses === undefined || resolve(config.dataDir) === resolve(DEFAULT_START_DIRECTORY));
  const pm = builtInPmAddresses?.slice(0, PM_ADDRESSES_PRINTED_MAX).join(',') ?? `127.0.0.1:${config.pmPort}`;
  const lastPort = config.port + config.nodes - 1;
  const table = cluster.tables.find(({ name }) => name === 'default')!;
  const { ca, server } = localTlsPaths(resolve(config.dataDir));
  const tls =
    redisCliTlsOptions(firstNode) +
    (firstNode.respTlsCertFile === server ? ` --cacert ${shellQuote(ca)}` : '');
  const token =
    adminTokenRequired && clusterTokenFile ? ` --cluster-token-file ${shellQuote(clusterTokenFile)}` : '';
  const lines = [
    `${processes}; data directory: ${config.dataDir}${describePlacement(config)}`,
    `  Redis client    redis-cli -p ${config.port}${tls}            (ports ${config.port}-${lastPort}; every node serves every key)`,
    `  cluster client  redis-cli -c -p ${config.port + 100}${tls}         (ports ${config.port + 100}-${lastPort + 100})`,
    `  status          npx talus status${isDefaultPm ? '' : ` --pm ${pm}`}${token}`,
    `  admin API       127.0.0.1:${config.pmPort} (gRPC with reflection), http://127.0.0.1:${config.pmPort + 1}/metrics`,
    `  dashboard       http://127.0.0.1:${config.pmPort + 1}/board/`,
    `table default: ${plural(table.slots, 'slot')}, ${formatReplicaCount(table)}, every slot has a leader: ready`,
  ];
  process.stdout.write(`${lines.join('\n')}\n`);
}

function describePlacement({ leader, hosts }: StartConfig): string {
  const simulated = hosts === undefined ? '' : `; simulating ${plural(hosts, 'host')}`;
  return leader === undefined ? simulated : `${simulated}; preferred leader: ${leader}`;
}
