/**
 * Writes the systemd unit for `talus init --service` and `talus join --service`. It does not enable the unit,
 * but prints the command to do so. The units of scheduled backups (`backup-unit.ts`) use the same template.
 *
 * `planService` runs before the node is created, so a unit that cannot be written or started does not leave a
 * partially installed cluster behind.
 */
import { accessSync, constants, existsSync, readdirSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { packageRoot } from '../../rpc/grpc/package-root.js';
import { shellQuote } from '../common/shell-quote.js';
import type { NodePaths } from '../config/node-directory.js';
import {
  chooseAccount,
  findDirectoryProblem,
  ownerOf,
  READ_ALL_FILES,
  ROOT,
  type ServiceAccount,
  TALUS_COMMAND,
} from './service-account.js';

export const UNIT_DIRECTORY = '/etc/systemd/system';

/**
 * Returns the account that the service will run as. Throws if the unit cannot be written or would fail to
 * start.
 */
export function planService(paths: NodePaths): ServiceAccount {
  requireUnitDirectory('--service', sudoCommand(paths));
  return chooseAccount(ownerOf(paths.nodePem), (account) => findDirectoryProblem(account, paths));
}

/** Throws if units cannot be written. `asRoot` is the command to suggest to other users. */
export function requireUnitDirectory(feature: string, asRoot: string): void {
  if (!existsSync(UNIT_DIRECTORY))
    throw new Error(`${feature} requires systemd, but ${UNIT_DIRECTORY} does not exist; nothing was changed`);
  try {
    accessSync(UNIT_DIRECTORY, constants.W_OK);
  } catch (error) {
    const problem = `cannot write to ${UNIT_DIRECTORY} (${(error as NodeJS.ErrnoException).code}); nothing was changed`;
    throw new Error(process.getuid?.() === 0 ? problem : `${problem}. Run: ${asRoot}`);
  }
}

/**
 * Returns the current command line, rewritten for `sudo`. Root has a different PATH and default data
 * directory, so the command uses the full path of the program and of an existing node's directory.
 */
function sudoCommand({ directory, nodePem }: NodePaths): string {
  const hasDataDirFlag = process.argv.some((arg) => /^--data-dir(=|$)/.test(arg));
  const needsDirectory = !hasDataDirFlag && (existsSync(nodePem) || process.env.TALUS_DATA_DIR !== undefined);
  const args = [
    ...TALUS_COMMAND,
    ...process.argv.slice(2),
    ...(needsDirectory ? ['--data-dir', directory] : []),
  ];
  return `sudo ${args.map(shellQuote).join(' ')}`;
}

export function readUnitTemplate(): string {
  return readFileSync(join(packageRoot(), 'deploy', 'systemd', 'talus-node@.service'), 'utf8');
}

export async function installService(
  paths: NodePaths,
  nodeName: string,
  account: ServiceAccount,
): Promise<void> {
  const path = chooseUnitPath(UNIT_DIRECTORY, paths, nodeName);
  await writeFile(path, renderUnit(readUnitTemplate(), paths, account), { mode: 0o644 });
  const lines = [
    `Wrote ${path}. To start the node now and at every boot, run:`,
    `  systemctl daemon-reload && systemctl enable --now ${basename(path, '.service')}`,
    ...account.notes,
  ];
  process.stdout.write(`${lines.join('\n')}\n`);
}

/**
 * Returns the path of the unit that already runs this node, or else an unused one: `talus` for the first node
 * and `talus-<name>` for additional nodes.
 */
export function chooseUnitPath(directory: string, { configFile }: NodePaths, nodeName: string): string {
  const units = readdirSync(directory).filter((name) => /^talus(-.+)?\.service$/.test(name));
  const runsThisNode = (name: string): boolean =>
    existsSync(join(directory, name)) &&
    readFileSync(join(directory, name), 'utf8').includes(` ${quoteExecArg(configFile)}\n`);
  let unit = units.find(runsThisNode);
  for (let number = 0; unit === undefined; number++) {
    const suffix = ['', `-${nodeName}`][number] ?? `-${nodeName}-${number}`;
    if (!units.includes(`talus${suffix}.service`)) unit = `talus${suffix}.service`;
  }
  return join(directory, unit);
}

/**
 * Renders the unit template with this machine's paths. The unit restricts writes to the node's data
 * directory.
 */
export function renderUnit(template: string, { directory, configFile }: NodePaths, account = ROOT): string {
  const settings = {
    Description: ['Description=Talus'],
    StateDirectory: [`ReadWritePaths=${quotePath(directory)}`],
    WorkingDirectory: [`WorkingDirectory=${escapeSpecifiers(directory)}`],
    // The service may run several nodes, and its supervisor restarts a node that runs out of memory.
    TasksMax: ['TasksMax=4096', 'OOMPolicy=continue'],
  };
  return renderService(template, { args: ['node', '--config', configFile], account, settings });
}

export interface Service {
  /** The arguments of `talus`. */
  readonly args: readonly string[];
  /** The paths that the service uses, other than those in `args`. */
  readonly paths?: readonly string[];
  readonly account: ServiceAccount;
  /** The lines that replace a setting of the template, by its key. */
  readonly settings: Readonly<Record<string, readonly string[]>>;
}

export function renderService(template: string, { args, paths = [], account, settings }: Service): string {
  const command = [...TALUS_COMMAND, ...args];
  const isRoot = account.uid === 0;
  // A private /tmp would hide these files from the service.
  const usesTmp = [...command, ...paths].some((path) => /^(\/var)?\/tmp\//.test(path));
  const overrides: Service['settings'] = {
    ExecStart: [`ExecStart=${command.map(quoteExecArg).join(' ')}`],
    User: isRoot ? [] : [`User=${account.uid}`],
    Group: isRoot ? [] : [`Group=${account.gid}`],
    CapabilityBoundingSet: [`CapabilityBoundingSet=${account.readsAllFiles ? READ_ALL_FILES : ''}`],
    // Talus or Node.js may be installed in a home directory.
    ProtectHome: ['ProtectHome=read-only'],
    ...(usesTmp && { PrivateTmp: ['PrivateTmp=no', 'ReadWritePaths=/tmp'] }),
    ...settings,
  };
  const lines = template.split('\n').slice(template.split('\n').indexOf('[Unit]'));
  return `# Written by Talus.\n${lines.flatMap((line) => overrides[line.split('=')[0]!] ?? line).join('\n')}`;
}

/** Quotes an argument of ExecStart, where systemd also expands variables. */
function quoteExecArg(arg: string): string {
  return quotePath(arg).replaceAll('$', '$$$$');
}

/** Quotes a path so that systemd parses it as a single value. */
export function quotePath(path: string): string {
  return `"${escapeSpecifiers(path).replace(/["\\]/g, '\\$&')}"`;
}

/** Escapes `%`, which systemd would otherwise expand as a specifier. */
function escapeSpecifiers(path: string): string {
  return path.replaceAll('%', '%%');
}
