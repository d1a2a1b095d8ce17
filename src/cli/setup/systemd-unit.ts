/**
 * Writes the systemd unit that runs a machine's node. It does not enable the unit, but prints the command that does.
 *
 * `planService` runs before the node is created, so a unit that cannot be written or could not start leaves no half-installed cluster behind.
 */
import { accessSync, constants, existsSync, readdirSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { packageRoot } from '../../rpc/grpc/package-root.js';
import { shellWord } from '../common/shell-quote.js';
import type { MachineFiles } from '../config/node-directory.js';
import { chooseAccount, PROGRAM, READ_ALL_FILES, ROOT, type ServiceAccount } from './service-account.js';

const UNIT_DIRECTORY = '/etc/systemd/system';

/** Returns the account that the service will use. Throws with the reason if the unit cannot be written or could not start. */
export function planService(files: MachineFiles): ServiceAccount {
  if (!existsSync(UNIT_DIRECTORY))
    throw new Error(`--service needs systemd, but ${UNIT_DIRECTORY} does not exist; nothing was changed`);
  try {
    accessSync(UNIT_DIRECTORY, constants.W_OK);
  } catch (error) {
    const problem = `cannot write to ${UNIT_DIRECTORY} (${(error as NodeJS.ErrnoException).code}); nothing was changed`;
    throw new Error(process.getuid?.() === 0 ? problem : `${problem}. Run: ${commandForRoot(files)}`);
  }
  return chooseAccount(files);
}

/** Root has another PATH and another default data directory, so the command names the program and an existing node's directory in full. */
function commandForRoot({ folder, own }: MachineFiles): string {
  const isChosen = process.argv.some((word) => /^--data-dir(=|$)/.test(word));
  const needsDirectory = !isChosen && (existsSync(own) || process.env.TALUS_DATA_DIR !== undefined);
  const words = [...PROGRAM, ...process.argv.slice(2), ...(needsDirectory ? ['--data-dir', folder] : [])];
  return `sudo ${words.map(shellWord).join(' ')}`;
}

export async function installService(
  files: MachineFiles,
  nodeName: string,
  account: ServiceAccount,
): Promise<void> {
  const template = readFileSync(join(packageRoot(), 'deploy', 'systemd', 'talus-node@.service'), 'utf8');
  const path = chooseUnitPath(UNIT_DIRECTORY, files, nodeName);
  await writeFile(path, unitOf(template, files, account), { mode: 0o644 });
  const lines = [
    `Wrote ${path}. To start the node now and at every boot, run:`,
    `  systemctl daemon-reload && systemctl enable --now ${basename(path, '.service')}`,
    ...account.notes,
  ];
  process.stdout.write(`${lines.join('\n')}\n`);
}

/** Returns the unit that already runs this node, or else an unused name: `talus` for the first node, `talus-<name>` for further ones. */
export function chooseUnitPath(directory: string, { settings }: MachineFiles, nodeName: string): string {
  const units = readdirSync(directory).filter((name) => /^talus(-.+)?\.service$/.test(name));
  const runsThisNode = (name: string): boolean =>
    existsSync(join(directory, name)) &&
    readFileSync(join(directory, name), 'utf8').includes(` ${commandWord(settings)}\n`);
  let unit = units.find(runsThisNode);
  for (let number = 0; unit === undefined; number++) {
    const suffix = ['', `-${nodeName}`][number] ?? `-${nodeName}-${number}`;
    if (!units.includes(`talus${suffix}.service`)) unit = `talus${suffix}.service`;
  }
  return join(directory, unit);
}

/** Fills in the paths of this machine. The process can write to its data directory only. */
export function unitOf(template: string, { folder, settings }: MachineFiles, account = ROOT): string {
  const command = [...PROGRAM, 'node', '--config', settings];
  const isRoot = account.uid === 0;
  // A private /tmp would hide these files from the service.
  const usesTmp = command.some((path) => /^(\/var)?\/tmp\//.test(path));
  const own: Readonly<Record<string, readonly string[]>> = {
    Description: ['Description=Talus'],
    ExecStart: [`ExecStart=${command.map(commandWord).join(' ')}`],
    User: isRoot ? [] : [`User=${account.uid}`],
    Group: isRoot ? [] : [`Group=${account.gid}`],
    StateDirectory: [`ReadWritePaths=${quoted(folder)}`],
    WorkingDirectory: [`WorkingDirectory=${unspecified(folder)}`],
    CapabilityBoundingSet: [`CapabilityBoundingSet=${account.readsAllFiles ? READ_ALL_FILES : ''}`],
    // Talus, or Node, may be installed there.
    ProtectHome: ['ProtectHome=read-only'],
    ...(usesTmp && { PrivateTmp: ['PrivateTmp=no', 'ReadWritePaths=/tmp'] }),
  };
  const lines = template.split('\n').slice(template.split('\n').indexOf('[Unit]'));
  return `# Written by Talus.\n${lines.flatMap((line) => own[line.split('=')[0]!] ?? line).join('\n')}`;
}

/** Quotes a word of ExecStart, where systemd also expands variables. */
function commandWord(word: string): string {
  return quoted(word).replaceAll('$', '$$$$');
}

/** Quotes a path as one word for systemd. */
function quoted(path: string): string {
  return `"${unspecified(path).replace(/["\\]/g, '\\$&')}"`;
}

/** systemd expands specifiers, which begin with `%`. */
function unspecified(path: string): string {
  return path.replaceAll('%', '%%');
}
