/**
 * `talus join`: makes this machine one of a cluster's, by a ticket that `talus init` or `talus ticket` has shown, and runs its node. Run again it
 * starts the node again.
 */
import { readFileSync } from 'node:fs';
import type { Command } from 'commander';
import { markOf } from '../../join/certificate-authority.js';
import { joinCluster } from '../../join/join-client.js';
import { readTicket, type Ticket } from '../../join/join-token.js';
import type { NodeConfig } from '../../node/config/config.js';
import type { AdminCluster, AdminNode } from '../../rpc/admin/admin-wire.js';
import { hostPort } from '../../rpc/security/credentials.js';
import { ADDRESS, HOST } from '../../runtime/config-parsing.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import type { PlannedFile } from '../config/config-file.js';
import { ownName } from '../config/local-address.js';
import { type MachineFiles, seedsWith, writeSecrets } from '../config/node-directory.js';
import { rejectExistingData } from './existing-data.js';
import {
  addMachineOptions,
  boardLines,
  clientLines,
  environmentLines,
  MANAGER_PORT,
  type MachineOptions,
  planMember,
  runMachine,
} from './node-setup.js';

export function registerJoin(program: Command): void {
  addMachineOptions(
    program
      .command('join <address> <ticket>')
      .description(
        'make this machine one of a cluster, and run its node: the cluster copies data to it by itself',
      ),
  ).action(join);
}

async function join(address: string, text: string, options: MachineOptions): Promise<void> {
  const ticket = readTicket(text);
  await runMachine(options, {
    isMember: (folderState, files) => {
      if (folderState !== 'empty') refuseOther(files, ticket);
      return folderState !== 'empty';
    },
    memberSettings: (files) => ({ pm: seedsWith(managerAt(address), files) }),
    enter: (files, _folderState, { port }) => enter(managerAt(address), ticket, files, options, port),
    screen,
  });
}

function managerAt(address: string): string {
  if (ADDRESS.test(address)) return address;
  if (HOST.test(address)) return hostPort(address, MANAGER_PORT);
  throw new Error(`${JSON.stringify(address)} is no address: expected host:port of a machine of the cluster`);
}

function refuseOther({ folder, authority }: MachineFiles, { mark }: Ticket): void {
  if (markOf(readFileSync(authority)).equals(mark)) return;
  throw new Error(
    `data-dir ${folder} belongs to another cluster than the ticket: choose another --data-dir, or remove the folder with its data`,
  );
}

async function enter(
  address: string,
  ticket: Ticket,
  files: MachineFiles,
  options: MachineOptions,
  port: number,
): Promise<PlannedFile> {
  rejectExistingData(files.folder);
  const env = systemEnv(silentLog);
  const isNameChosen = options.name !== undefined;
  const { name: wantedName = ownName(), host } = options;
  const wanted = { name: wantedName, isNameChosen, port, ...(host !== undefined && { host }) };
  const welcome = await joinCluster(ticket, [...new Set([address, ...ticket.addresses])], wanted, env);
  const { name, clusterToken, authorityCertificate: certificate, authorityKey: key } = welcome;
  await writeSecrets(files, { certificate, key }, { name, clusterToken, nowMs: env.wallMs() });
  return planMember(files, options, {
    name,
    address: options.host ?? welcome.ownAddress,
    ...(welcome.nodesCarryManager && { manager: true }),
    pm: [...new Set([welcome.manager, ...welcome.managers])],
  });
}

function screen(cluster: AdminCluster, own: AdminNode, config: NodeConfig): string {
  const lines = [
    ...joinedLines(cluster.nodes, own),
    ...clientLines(cluster, config),
    ...boardLines(config),
    ...environmentLines(config),
  ];
  return `${lines.join('\n')}\n`;
}

/** Counts the machines that can hold a copy now: those that are up, each once, however many nodes it runs. */
export function joinedLines(nodes: readonly AdminNode[], own: AdminNode): readonly string[] {
  const alive = nodes.filter((node) => node.alive);
  const machines = new Set(alive.map(({ machine, nodeId }) => machine || nodeId)).size;
  const among =
    machines === 1
      ? 'runs on the only machine that is up'
      : `is one of ${machines} machines now. Data is copied to it by itself`;
  const first = `${own.name} (${own.host}) ${among}: npx talus status`;
  const down = nodes.filter((node) => !node.alive).map(({ name, nodeId }) => `${name} (${nodeId})`);
  return down.length === 0 ? [first] : [first, `  down, not counted   ${down.join(', ')}`];
}
