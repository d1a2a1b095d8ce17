/**
 * A machine of a cluster: one node process, whose settings and secrets lie in the machine's data folder (cli/config/node-directory.ts). What `talus init` and
 * `talus join` have in common: options, checks before anything is written, and the start.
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
import { hostPort, isLoopback, securityOf } from '../../rpc/security/credentials.js';
import { loadConfig } from '../../runtime/config.js';
import { filledPath } from '../../runtime/config-parsing.js';
import { refuseLiveOwner } from '../../runtime/directory-lock.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { shellWord } from '../common/shell-quote.js';
import { type PlannedFile, planFile, writePrivately } from '../config/config-file.js';
import {
  defaultFolder,
  type MachineFiles,
  machineFiles,
  managersOf,
  secretSettings,
  withCurrentAddress,
} from '../config/node-directory.js';
import { runNodeProcess } from '../server/node-process.js';
import { rejectSudoUsersNode } from './existing-data.js';
import { installService, planService } from './systemd-unit.js';

/** All but the last two are written into node.yaml. */
export interface MachineOptions {
  readonly name?: string;
  readonly host?: string;
  readonly machine?: string;
  readonly zone?: string;
  readonly port?: string;
  readonly managerPort?: string;
  readonly dataDir?: string;
  readonly service?: boolean;
}

export const MANAGER_PORT = 9300;
const READY_POLL_MS = 200;
const SLOW_START_MS = 30_000;

export function addMachineOptions(command: Command): Command {
  return command
    .option('--name <name>', "what operators call the node (default the machine's host name)")
    .option(
      '--host <address>',
      'this machine, for others; nothing listens elsewhere then (default found out)',
    )
    .option('--machine <name>', 'what never holds two copies of the same data (default its address)')
    .option('--zone <name>', 'failure domain: copies are spread over zones')
    .option('--port <number>', 'RESP port; three other ports follow from it (default 9221)')
    .option('--manager-port <number>', 'port for `talus join` and `talus status` (default 9300)')
    .option('--data-dir <folder>', `folder for everything (default ${defaultFolder()})`)
    .option('--service', 'write a unit for systemd instead of running in the foreground');
}

/** Operators export these for commands that ask a cluster; they would also override the settings of this machine's node. */
const OF_OTHER_CLUSTERS = ['TALUS_PM', 'TALUS_CLUSTER_TOKEN', 'TALUS_CLUSTER_TOKEN_FILE'];

/** Rejects while another process uses the folder. */
async function openMachine({ dataDir }: MachineOptions): Promise<MachineFiles> {
  const variable = OF_OTHER_CLUSTERS.find((name) => process.env[name] !== undefined);
  if (variable !== undefined)
    throw new Error(`${variable} would lead this machine to another cluster than its own: unset it`);
  const folder = resolve(filledPath(dataDir ?? process.env.TALUS_DATA_DIR ?? defaultFolder()));
  await refuseLiveOwner(folder);
  return machineFiles(folder);
}

/** What is in a machine's folder. `founded`: `init` was stopped before it had written the settings. */
export type FolderState = 'empty' | 'founded' | 'member';

/** Throws for a node that neither `init` nor `join` has made. */
function folderStateOf({ folder, settings, own }: MachineFiles): FolderState {
  if (existsSync(settings) && existsSync(own)) return 'member';
  if (!existsSync(join(folder, IDENTITY_FILE))) return 'empty';
  if (existsSync(own)) return 'founded';
  throw new Error(
    `data-dir ${folder} belongs to a node with a configuration file of its own: start that, or choose another --data-dir`,
  );
}

/** Plans node.yaml with the given options and the `decided` keys. What people have added to it stays. */
function planSettings(
  files: MachineFiles,
  options: MachineOptions,
  decided: Readonly<Record<string, unknown>> = {},
): Promise<PlannedFile> {
  const given = {
    name: options.name,
    host: options.host,
    machine: options.machine,
    zone: options.zone,
    port: numberIn(options.port),
    'manager-port': numberIn(options.managerPort),
  };
  const isGiven = ([, value]: readonly [string, unknown]): boolean => value !== undefined;
  const chosen = Object.fromEntries(Object.entries(given).filter(isGiven));
  return planFile(files.settings, { ...decided, ...chosen });
}

/** Text that is no number stays: reading the settings refuses it, with its name. */
function numberIn(text: string | undefined): string | number | undefined {
  return text !== undefined && /^\d+$/.test(text) ? Number(text) : text;
}

export interface Membership {
  readonly name: string;
  /** Where others reach this machine. */
  readonly address: string;
  /** Absent: the cluster's nodes carry no manager. */
  readonly manager?: true;
  readonly pm: readonly string[];
}

/** Plans node.yaml of a machine that has just become one of a cluster's, and has its secrets. It listens everywhere, unless the options say where. */
export function planMember(
  files: MachineFiles,
  options: MachineOptions,
  { name, address, ...managers }: Membership,
): Promise<PlannedFile> {
  const host = address.includes(':') ? '::' : '0.0.0.0';
  return planSettings(files, options, {
    ...{ name, 'data-dir': files.folder, ...secretSettings(files) },
    ...{ host, 'advertise-host': address, machine: address, ...managers },
  });
}

/** The configuration that the node will read from this file. `notes` are for its log. */
export function configIn({ path, text }: PlannedFile, notes: string[] = []): NodeConfig {
  const note = (line: string) => notes.push(line);
  // TALUS_DATA_DIR may name another machine's folder.
  const flags = { dataDir: dirname(path) };
  return loadConfig(nodeConfigSchema, { file: path, text, flags, env: process.env, note });
}

/** Checks options and ports of a new machine, before anything is written or a ticket is shown. Returns the settings that the options imply. */
async function checkNewMachine(files: MachineFiles, options: MachineOptions): Promise<NodeConfig> {
  if ((options.dataDir ?? process.env.TALUS_DATA_DIR) === undefined) rejectSudoUsersNode(files.folder);
  const planned = await planSettings(files, options, { host: '0.0.0.0', manager: true });
  const config = loadConfig(nodeConfigSchema, {
    ...{ file: planned.path, text: planned.text, env: process.env },
    // So that messages name the option, and not the file that would be written.
    flags: { ...options, dataDir: undefined },
  });
  await requireFreePorts(config).catch(({ message }: Error) => {
    const isTaken = /EADDRINUSE| are both /.test(message);
    throw new Error(isTaken ? `${message}: choose another --port or --manager-port` : message);
  });
  return config;
}

/** How a machine comes into its cluster: what `talus init` and `talus join` have of their own. */
export interface Entrance {
  /** False for a new machine. Throws for a folder that belongs to another cluster. */
  isMember(folderState: FolderState, files: MachineFiles): boolean;
  /** Settings that the command changes on a machine that is a member already. */
  memberSettings?(files: MachineFiles): Readonly<Record<string, unknown>>;
  /** Makes the machine a member, and plans its settings. They are written last: without them the next attempt begins here. */
  enter(files: MachineFiles, folderState: FolderState, checked: NodeConfig): Promise<PlannedFile>;
  /** What the operator reads once the node serves clients. */
  screen(cluster: AdminCluster, own: AdminNode, config: NodeConfig, files: MachineFiles): string;
}

/** Runs the machine's node until it is stopped: then the process ends. With `--service` it writes systemd's unit instead. */
export async function runMachine(options: MachineOptions, entrance: Entrance): Promise<void> {
  const files = await openMachine(options);
  const folderState = folderStateOf(files);
  const isMember = entrance.isMember(folderState, files);
  const account = options.service ? planService(files) : undefined;
  const file = isMember
    ? await planSettings(files, options, entrance.memberSettings?.(files))
    : await entrance.enter(files, folderState, await checkNewMachine(files, options));
  const notes: string[] = [];
  const stored = configIn(file, notes);
  await writePrivately(file);
  if (account !== undefined) return installService(files, stored.name, account);
  const config = withCurrentAddress(stored);
  const isOver = { now: false };
  void untilReady(config, isOver).then((ready) => {
    if (ready !== undefined) process.stdout.write(entrance.screen(...ready, config, files));
  });
  await runNodeProcess(stored, notes);
  isOver.now = true;
  process.exit(0);
}

/** The lines that say how clients connect. Without a password only clients on the machine itself can, as with Redis. */
export function clientLines({ tables }: AdminCluster, config: NodeConfig): readonly string[] {
  const { host, advertiseHost = host, port } = config;
  const isProtected = tables.find(({ name }) => name === 'default')?.passwordProtected ?? false;
  const password = isProtected ? ' --askpass' : '';
  const lines: string[] = [];
  if (isWildcard(host) || isLoopback(host))
    lines.push(`  clients here        redis-cli -p ${port}${password}`);
  if (isLoopback(host)) return lines;
  const shown = isWildcard(advertiseHost) ? "<this machine's address>" : advertiseHost;
  lines.push(`  clients elsewhere   redis-cli -h ${shown} -p ${port} --askpass`);
  if (!isProtected)
    lines.push(
      '                      once they have a password: npx talus table password default --password-prompt',
    );
  return lines;
}

/** The line that says where the board is, which the machine's manager serves. */
export function boardLines(config: NodeConfig): readonly string[] {
  const { manager, host, advertiseHost = host, managerPort, managerHttpPort = managerPort + 1 } = config;
  const url = `https://${hostPort(reachableHost(advertiseHost), managerHttpPort)}/board/`;
  return manager ? [`  board               ${url}, with the token in ${config.clusterTokenFile}`] : [];
}

/** The line that lets admin commands find the keys of a node outside the default data directory. */
export function environmentLines({ dataDir }: NodeConfig): readonly string[] {
  if (dataDir === defaultFolder()) return [];
  return [`  admin commands      need: export TALUS_DATA_DIR=${shellWord(dataDir)}`];
}

/** Polls until this process is one of the cluster's nodes, and table default has a leader. */
async function untilReady(
  config: NodeConfig,
  isOver: { readonly now: boolean },
): Promise<readonly [AdminCluster, AdminNode] | undefined> {
  const env = systemEnv(silentLog);
  const startedAtMs = env.monotonicMs();
  const client = new AdminClient({
    addresses: managersOf(config),
    security: securityOf(config),
    env,
    timeoutMs: 2000,
  });
  let hasWarned = false;
  try {
    while (!isOver.now) {
      const cluster = await client.getCluster().catch(() => undefined);
      const own = cluster?.nodes.find(
        ({ pid, alive, name }) => alive && pid === process.pid && name === config.name,
      );
      const table = cluster?.tables.find(({ name }) => name === 'default');
      const isLed = table?.slotList.every(({ leaderNodeId }) => leaderNodeId !== 0) ?? false;
      if (cluster !== undefined && own !== undefined && isLed) return [cluster, own];
      if (!hasWarned && env.monotonicMs() - startedAtMs > SLOW_START_MS) {
        hasWarned = true;
        const why = cluster?.risks?.map(({ text }) => `  ${text}\n`).join('') ?? '';
        process.stdout.write(
          `still waiting for the cluster; the log is in ${join(config.dataDir, 'log')}\n${why}`,
        );
      }
      await pause(env, READY_POLL_MS);
    }
    return undefined;
  } finally {
    client.close();
  }
}
