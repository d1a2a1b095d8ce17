/**
 * `talus init`: a cluster of one machine, ready for clients and for more machines. It makes the cluster's authority and secrets on the way. Run again
 * it starts the node again. In a directory from `talus restore` the cluster starts with the restored data.
 */
import { randomBytes } from 'node:crypto';
import type { Command } from 'commander';
import { makeAuthority } from '../../join/certificate-authority.js';
import type { NodeConfig } from '../../node/config/config.js';
import { addressOf } from '../../node/disk/data-directory-check.js';
import { foundCluster } from '../../node/disk/init-cluster.js';
import type { AdminCluster, AdminNode } from '../../rpc/admin/admin-wire.js';
import { hostPort } from '../../rpc/security/credentials.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import type { PlannedFile } from '../config/config-file.js';
import { ownAddresses, ownName } from '../config/local-address.js';
import { type MachineFiles, managersOf, writeSecrets } from '../config/node-directory.js';
import { isRestoredCluster, rejectExistingData } from './existing-data.js';
import {
  addMachineOptions,
  boardLines,
  clientLines,
  configIn,
  environmentLines,
  type FolderState,
  MANAGER_PORT,
  type MachineOptions,
  planMember,
  runMachine,
} from './node-setup.js';
import { joinLine } from './token-command.js';

const TOKEN_BYTES = 24;

export function registerInit(program: Command): void {
  const about = 'make this machine the first of a cluster, and run its node; others come by `talus join`';
  addMachineOptions(program.command('init').description(about)).action(init);
}

function init(options: MachineOptions): Promise<void> {
  return runMachine(options, {
    isMember: (folderState) => folderState === 'member',
    enter: (files, folderState) => found(files, options, folderState),
    screen,
  });
}

async function found(
  files: MachineFiles,
  options: MachineOptions,
  folderState: FolderState,
): Promise<PlannedFile> {
  const [address = '127.0.0.1'] = options.host === undefined ? ownAddresses() : [options.host];
  const name = options.name ?? ownName();
  const pm = [hostPort(address, Number(options.managerPort ?? MANAGER_PORT))];
  const file = await planMember(files, options, { name, address, manager: true, pm });
  if (folderState === 'founded') return file;
  const restored = isRestoredCluster(files.folder)
    ? await import('../../backup/adopt-restored-cluster.js')
    : undefined;
  if (restored === undefined) rejectExistingData(files.folder);
  else await restored.readRestoredTopology(files.folder);
  const nowMs = systemEnv(silentLog).wallMs();
  const clusterToken = randomBytes(TOKEN_BYTES).toString('base64url');
  await writeSecrets(files, await makeAuthority(nowMs), { name, clusterToken, nowMs });
  if (restored === undefined) await foundCluster(configIn(file));
  else await restored.adoptRestoredCluster(files.folder, addressOf(configIn(file)));
  return file;
}

function screen(cluster: AdminCluster, _own: AdminNode, config: NodeConfig, files: MachineFiles): string {
  const lines = [
    `${config.name} runs, and takes clients; data in ${files.folder}`,
    ...clientLines(cluster, config),
    `  more machines       ${joinLine({ pm: managersOf(config), files })}`,
    '                      for a day; `npx talus ticket` makes another. Data gets its second and third copy by itself',
    ...boardLines(config),
    ...environmentLines(config),
    '  state               npx talus status',
  ];
  return `${lines.join('\n')}\n`;
}
