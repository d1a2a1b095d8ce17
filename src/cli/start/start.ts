/**
 * `talus start`: a whole cluster on this machine, each node a process of its own. PM is one more, or the nodes carry it (`--manager`,
 * which `npm start` passes).
 *
 * It writes one YAML file for each process, so that each can be stopped and started again alone; starts them; says `ready` when
 * every slot of table default has a leader; and takes all of them down with itself. A process that dies is reported with the
 * line that starts it again, and is not restarted: on a laptop a user may have killed it on purpose.
 */
import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import { z } from 'zod';
import { AdminClient } from '../../rpc/admin/admin-client.js';
import type { AdminCluster } from '../../rpc/admin/admin-wire.js';
import { securityOf } from '../../rpc/security/credentials.js';
import { addConfigOptions, environmentName, loadConfig } from '../../runtime/config.js';
import { refuseLiveOwner } from '../../runtime/directory-lock.js';
import { pause, silentLog } from '../../runtime/env.js';
import { stopSignal } from '../../runtime/process.js';
import { systemEnv } from '../../runtime/system-env.js';
import { many } from '../common/admin-client.js';
import { isManagerCarried, START_FOLDER } from '../config/start-directory.js';
import { replicasText } from '../diagnostics/status.js';
import { rejectNodeDirectory } from '../setup/existing-data.js';
import { ChildProcesses } from './child-processes.js';
import type { LaunchPlan, LaunchSettings } from './launch-plan.js';
import { npmEnd } from './npm-parent.js';

const port = z.int().min(1).max(65535);

const startSchema = z.object({
  nodes: z.int().min(1).max(64).default(3).describe('node processes'),
  slots: z.int().min(1).max(16384).default(1).describe('least slots of table default, when it is made'),
  replicas: z
    .literal([1, 3, 5, 7])
    .optional()
    .describe('replicas of table default (default 3, or the nodes or hosts if fewer)'),
  leader: z
    .string()
    .min(1)
    .optional()
    .describe('node that shall lead all slots, for example node-1 (default: leaders are spread)'),
  hosts: z
    .int()
    .min(1)
    .max(64)
    .optional()
    .describe('pretend that the nodes run on so many hosts: two replicas of a slot never share one'),
  port: port.default(9221).describe('RESP port of node 1; the others follow, cluster ports are 100 higher'),
  pmPort: port.default(9300).describe('gRPC port of PM; its HTTP port is one higher'),
  dataDir: z.string().min(1).default(START_FOLDER).describe('folder for everything'),
  metadata: z
    .string()
    .regex(/^(embedded|etcds?:\/\/[^/\s]+(\/\S*)?)$/, '"embedded" or "etcd://host:port"')
    .optional()
    .describe('where a PM process keeps metadata: embedded, or etcd://host:port (default embedded)'),
  manager: z
    .boolean()
    .default(false)
    .describe(
      'the nodes of a new cluster carry PM, unless metadata is set; a cluster that exists stays as it is',
    ),
});

type StartConfig = z.output<typeof startSchema>;

/** Distances from a node's RESP port to the ports of its manager. The first node has those of PM instead. */
const MANAGER_OFFSET = 300;
const MANAGER_HTTP_OFFSET = 700;

const MANAGERS_SHOWN_MAX = 3;
const READY_POLL_MS = 200;
const SLOW_START_MS = 60_000;

export function registerStart(program: Command): void {
  const command = program.command('start').description('run a whole cluster on this machine');
  addConfigOptions(command, startSchema).action(async (options: { readonly config?: string }) => {
    const config = loadConfig(startSchema, {
      file: options.config,
      flags: { ...options },
      env: process.env,
      note: (line) => process.stderr.write(`talus: ${line}\n`),
    });
    await run(config);
    process.exit(process.exitCode ?? 0);
  });
}

async function run(config: StartConfig): Promise<void> {
  checkPlaces(config);
  const stopped = Promise.race([stopSignal({ stopOnHangup: true }), npmEnd(systemEnv(silentLog))]);
  const folder = resolve(config.dataDir);
  rejectNodeDirectory(folder);
  const environment = childEnvironment();
  const isCarried = isManagerCarried(folder, config);
  const plan = await prepare(launchSettings(folder, config, isCarried), environment);
  // TALUS_PM names none but the cluster's own managers (launch-plan.ts), and the nodes' files name all of them.
  const children = new ChildProcesses({ ...environment, TALUS_PM: undefined }, config.nodes);
  let over = false;
  try {
    if (!isCarried) children.start('pm-1', ['pm', '--config', join(folder, 'pm-1', 'pm.yaml')]);
    for (const name of nodeNames(config))
      children.start(name, ['node', '--config', join(folder, name, 'node.yaml')]);
    const ready = waitUntilReady(config, plan, children, () => over);
    const first = await Promise.race([ready, children.failure, stopped]);
    if (first instanceof Error) throw first;
    if (first !== undefined) announce(config, first, isCarried ? plan.pmAddresses : undefined);
    children.reportDeaths((name, how) => {
      const kind = name.startsWith('pm') ? 'pm' : 'node';
      const file = join(config.dataDir, name, `${kind}.yaml`);
      process.stdout.write(`${name} ${how}; start it again with: npx talus ${kind} --config ${file}\n`);
    });
    await stopped;
  } finally {
    over = true;
    await children.stop();
  }
}

/** The environment without the launcher's own settings: TALUS_PORT would give all processes one port. */
function childEnvironment(): NodeJS.ProcessEnv {
  const own = new Set(Object.keys(startSchema.shape).map(environmentName));
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !own.has(name)));
}

function nodeNames(config: StartConfig): string[] {
  return Array.from({ length: config.nodes }, (_, i) => `node-${i + 1}`);
}

/** Refuses impossible settings at once. Else table default would never be ready. */
function checkPlaces(config: StartConfig): void {
  const { nodes, hosts, leader, replicas = 1 } = config;
  if (leader !== undefined && !nodeNames(config).includes(leader))
    throw new Error(`leader: ${JSON.stringify(leader)} is not one of node-1 to node-${nodes}`);
  if (hosts !== undefined && hosts > nodes)
    throw new Error(`hosts: ${hosts} are more than the ${nodes} nodes: choose more --nodes or fewer --hosts`);
  if (hosts !== undefined && replicas > hosts)
    throw new Error(
      `replicas: ${replicas} need as many hosts, and --hosts is ${hosts}: two of a slot never share one`,
    );
}

/** Gives the nodes the hosts in turn. */
function hostOf({ hosts }: StartConfig, at: number): string | undefined {
  return hosts === undefined ? undefined : `host-${(at % hosts) + 1}`;
}

/** Checks everything first, then writes the folders, the cluster token and the YAML files. */
async function prepare(settings: LaunchSettings, environment: NodeJS.ProcessEnv): Promise<LaunchPlan> {
  const { folder, nodes } = settings;
  // Checked before a file is written: the files of a running cluster are in use.
  for (const name of ['pm-1', ...nodes.map(({ name }) => name)]) await refuseLiveOwner(join(folder, name));
  // Imported here, as every command loads this file, and `talus node` needs nothing of PM.
  const { planLaunch, writePlan } = await import('./launch-plan.js');
  try {
    const plan = await planLaunch(settings, environment);
    await writePlan(plan);
    return plan;
  } catch (why) {
    const { code } = why as NodeJS.ErrnoException;
    throw code === undefined ? why : new Error(`data-dir ${folder} cannot be written: ${code}`);
  }
}

function launchSettings(folder: string, config: StartConfig, isCarried: boolean): LaunchSettings {
  const managing = {
    'default-table-slots': config.slots,
    'default-table-replicas': config.replicas,
    'preferred-leader': config.leader,
  };
  const pm = {
    'data-dir': join(folder, 'pm-1'),
    port: config.pmPort,
    metadata: config.metadata ?? 'embedded',
    'bootstrap-nodes': config.nodes,
    ...managing,
  };
  const nodes = nodeNames(config).map((name, i) => ({
    name,
    'data-dir': join(folder, name),
    port: config.port + i,
    machine: hostOf(config, i),
    ...(isCarried && { ...managerPorts(config, i), ...managing }),
  }));
  return { folder, pm: isCarried ? undefined : pm, nodes };
}

function managerPorts({ port, pmPort }: StartConfig, at: number): object {
  if (at === 0) return { 'manager-port': pmPort };
  return { 'manager-port': port + at + MANAGER_OFFSET, 'manager-http-port': port + at + MANAGER_HTTP_OFFSET };
}

/** Polls PM until every slot of table default has a leader, or the start has failed. A PM that doesn't answer yet is asked again. */
async function waitUntilReady(
  config: StartConfig,
  { pm, pmAddresses }: LaunchPlan,
  children: ChildProcesses,
  isOver: () => boolean,
): Promise<AdminCluster | undefined> {
  const env = systemEnv(silentLog);
  const client = new AdminClient({
    addresses: pmAddresses.slice(0, 1),
    security: securityOf(pm),
    env,
    timeoutMs: 2000,
  });
  const startedAtMs = env.monotonicMs();
  let warned = false;
  while (!isOver()) {
    const cluster = await client.getCluster().catch(() => undefined);
    const table = cluster?.tables.find(({ name }) => name === 'default');
    const led = table?.slotList.filter(({ leaderNodeId }) => leaderNodeId !== 0).length ?? 0;
    // Counts only own processes: another PM that took the port a moment ago may report another cluster.
    const alive = cluster?.nodes.filter((node) => node.alive && children.has(node.pid)).length ?? 0;
    if (cluster !== undefined && table !== undefined && led === table.slots && alive >= config.nodes) {
      client.close();
      return cluster;
    }
    if (!warned && env.monotonicMs() - startedAtMs > SLOW_START_MS) {
      warned = true;
      const why = cluster?.risks?.map(({ text }) => `  ${text}\n`).join('') ?? '';
      process.stdout.write(
        `still waiting: ${alive} nodes up, ${led} slots led; the logs are in ${config.dataDir}/*/log\n${why}`,
      );
    }
    await pause(env, READY_POLL_MS);
  }
  client.close();
  return undefined;
}

/** `managers`: their addresses, where the nodes carry PM. */
function announce(config: StartConfig, cluster: AdminCluster, managers: readonly string[] | undefined): void {
  const processes = `${config.nodes} nodes ${managers === undefined ? 'and PM run here' : 'run here, and carry PM'}`;
  const isFound =
    config.pmPort === 9300 && (managers === undefined || resolve(config.dataDir) === resolve(START_FOLDER));
  const pm = managers?.slice(0, MANAGERS_SHOWN_MAX).join(',') ?? `127.0.0.1:${config.pmPort}`;
  const last = config.port + config.nodes - 1;
  const table = cluster.tables.find(({ name }) => name === 'default')!;
  const lines = [
    `${processes}; data in ${config.dataDir}${placesOf(config)}`,
    `  any client      redis-cli -p ${config.port}            (ports ${config.port}-${last}: any node takes any key)`,
    `  cluster client  redis-cli -c -p ${config.port + 100}         (ports ${config.port + 100}-${last + 100})`,
    `  status          npx talus status${isFound ? '' : ` --pm ${pm}`}`,
    `  admin API       127.0.0.1:${config.pmPort} (gRPC with reflection), http://127.0.0.1:${config.pmPort + 1}/metrics`,
    `  board           http://127.0.0.1:${config.pmPort + 1}/board/`,
    `table default: ${many(table.slots, 'slot')}, ${replicasText(table)}, every slot has a leader: ready`,
  ];
  process.stdout.write(`${lines.join('\n')}\n`);
}

function placesOf({ leader, hosts }: StartConfig): string {
  const pretended = hosts === undefined ? '' : `; as on ${hosts} hosts`;
  return leader === undefined ? pretended : `${pretended}; ${leader} leads`;
}
