/**
 * How commands reach PM: its address, the token, and one client for the length of a command.
 */

import type { Command } from 'commander';
import { z } from 'zod';
import { AdminClient, type AdminClientOptions, AdminError } from '../../rpc/admin/admin-client.js';
import type { AdminCluster } from '../../rpc/admin/admin-wire.js';
import { type Security, securityOf } from '../../rpc/security/credentials.js';
import { followSecretFiles, type SecretFiles } from '../../rpc/security/secret-files.js';
import { collect, loadConfig } from '../../runtime/config.js';
import { ADDRESS } from '../../runtime/config-parsing.js';
import { type Log, pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { maxOf } from '../../util/lists.js';
import { ownCluster } from '../config/node-directory.js';
import { startedManagers } from '../config/start-directory.js';
import {
  credentialsFor,
  findUsableCluster,
  hasCredentials,
  identifyPeer,
  isGiven,
  missingCredentials,
} from './local-credentials.js';

const DEFAULT_PM = '127.0.0.1:9300';

const WARNINGS_TO_STDERR: Log = {
  ...silentLog,
  warn: (message, fields) => void process.stderr.write(`talus: ${message}: ${JSON.stringify(fields)}\n`),
};

const clientSchema = z.object({
  pm: z.array(z.string().regex(ADDRESS, 'host:port')).min(1).default([DEFAULT_PM]),
  clusterToken: z.string().min(1).optional().meta({ secret: true }),
  clusterTokenFile: z.string().optional(),
  tlsCertFile: z.string().optional(),
  tlsKeyFile: z.string().optional(),
  tlsCaFile: z.string().optional(),
});

export function addClientOptions(command: Command): Command {
  return command
    .option('--pm <host:port,...>', 'where PM listens (default 127.0.0.1:9300, TALUS_PM)', collect)
    .option('--cluster-token-file <file>', 'file that holds the cluster token (or TALUS_CLUSTER_TOKEN)')
    .option('--tls-cert-file <file>', 'PEM certificate to show')
    .option('--tls-key-file <file>', 'PEM key of the certificate')
    .option('--tls-ca-file <file>', "PEM certificate of the cluster's authority");
}

/** How to reach the PM that the options and the environment name, or else the cluster that this machine belongs to, or that of `npm start`. */
export async function clientOptions(
  options: Readonly<Record<string, unknown>>,
): Promise<AdminClientOptions & { readonly files: SecretFiles }> {
  const own = await defaultsFor(options);
  const config = loadConfig(clientSchema, { flags: { ...own, ...options }, env: process.env });
  return { addresses: config.pm, security: securityOf(config), env: systemEnv(silentLog), files: config };
}

/** Returns the PM addresses and the credentials that this machine adds to the operator's options. */
async function defaultsFor(options: Readonly<Record<string, unknown>>): Promise<object> {
  if (isGiven(options, ['pm'])) {
    const { pm } = loadConfig(clientSchema.pick({ pm: true }), { flags: options, env: process.env });
    return credentialsFor(pm, options);
  }
  if (!hasCredentials(options)) return (await ownCluster()) ?? { pm: startedManagers(DEFAULT_PM) };
  // The credentials may be meant for another cluster at the default address.
  const own = await findUsableCluster();
  if (own === undefined || (await identifyPeer(own, DEFAULT_PM)) === 'foreign') return {};
  return { pm: own.pm, ...missingCredentials(own, options) };
}

/** Runs `use` with a client for that PM. The token and the certificates are reloaded from their files meanwhile. */
export async function withAdmin<T>(
  options: Readonly<Record<string, unknown>>,
  use: (client: AdminClient, security: Security) => Promise<T>,
): Promise<T> {
  const reach = await clientOptions(options);
  const client = new AdminClient(reach);
  const stopReloading = followSecretFiles(reach.files, reach.security, systemEnv(WARNINGS_TO_STDERR));
  try {
    return await use(client, reach.security);
  } finally {
    stopReloading();
    client.close();
  }
}

const SETTLE_POLL_MS = 200;

/** Waits for a PM that has just begun to lead to get the nodes' reports: before that they would look as if they were down. */
export async function settledCluster(client: AdminClient): Promise<AdminCluster> {
  const env = systemEnv(silentLog);
  for (;;) {
    const cluster = await client.getCluster();
    if (cluster.settling !== true) return cluster;
    await pause(env, SETTLE_POLL_MS);
  }
}

/** For commands that wait: while no PM is available the answer counts as "not done yet". Throws any other error. */
export function whenUnavailable(error: unknown): string {
  if (error instanceof AdminError && ['UNAVAILABLE', 'DEADLINE_EXCEEDED'].includes(error.code))
    return error.message;
  throw error;
}

/** A whole number from the command line; the message names the option. */
export function integerOption(name: string, least: number): (text: string) => number {
  return (text) => {
    if (/^\d+$/.test(text) && Number(text) >= least) return Number(text);
    throw new Error(`${name}: ${JSON.stringify(text)} is not valid, expected an integer, at least ${least}`);
  };
}

/** `1 slot`, `2 slots`. */
export function many(number: number, one: string): string {
  return `${number} ${one}${number === 1 ? '' : 's'}`;
}

/** Columns as wide as their widest cell; numbers to the right. */
export function textTable(
  header: readonly string[],
  rows: readonly (readonly (string | number)[])[],
): string {
  const widths = header.map((title, column) =>
    maxOf(
      rows.map((row) => String(row[column] ?? '').length),
      title.length,
    ),
  );
  const line = (cells: readonly (string | number)[]): string =>
    cells
      .map((cell, column) =>
        typeof cell === 'number' ? String(cell).padStart(widths[column]!) : cell.padEnd(widths[column]!),
      )
      .join('  ')
      .trimEnd();
  return [line(header), ...rows.map(line)].join('\n');
}
