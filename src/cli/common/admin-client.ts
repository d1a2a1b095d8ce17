/**
 * Shared code for the CLI commands that call the admin API of the placement manager (PM): resolves PM's
 * address and the credentials, and opens a client for the duration of a command. Also contains helpers for
 * parsing options and formatting output.
 */

import type { Command } from 'commander';
import { z } from 'zod';
import { AdminClient, type AdminClientOptions, AdminError } from '../../rpc/admin/admin-client.js';
import type { AdminCluster } from '../../rpc/admin/admin-wire.js';
import { loadSecurityFromSettings, type Security } from '../../rpc/security/credentials.js';
import { type SecretFiles, watchSecretFiles } from '../../rpc/security/secret-files.js';
import { collectListOption, loadConfig } from '../../runtime/config.js';
import { ADDRESS_PATTERN } from '../../runtime/config-parsing.js';
import { type Log, pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { maxOf } from '../../util/lists.js';
import { findLocalMembership } from '../config/node-directory.js';
import { localPmAddresses, localTokenFile } from '../config/start-directory.js';
import { readCredential } from './admin-credential.js';
import {
  hasCredentials,
  identifyPeer,
  isOptionSet,
  localCredentialsFor,
  missingCredentials,
  tryFindLocalMembership,
} from './local-credentials.js';

const DEFAULT_PM = '127.0.0.1:9300';

const WARNINGS_TO_STDERR: Log = {
  ...silentLog,
  warn: (message, fields) => void process.stderr.write(`talus: ${message}: ${JSON.stringify(fields)}\n`),
};

const clientSchema = z.object({
  pm: z.array(z.string().regex(ADDRESS_PATTERN, 'host:port')).min(1).default([DEFAULT_PM]),
  clusterToken: z.string().min(1).optional().meta({ secret: true }),
  clusterTokenFile: z.string().optional(),
  tlsCertFile: z.string().optional(),
  tlsKeyFile: z.string().optional(),
  tlsCaFile: z.string().optional(),
});

export function addClientOptions(command: Command): Command {
  return command
    .option(
      '--pm <host:port,...>',
      'placement manager (PM) addresses (default: 127.0.0.1:9300; env: TALUS_PM)',
      collectListOption,
    )
    .option(
      '--credential <directory>',
      'admin credential from `talus ca issue-admin` (env: TALUS_CREDENTIAL)',
    )
    .option(
      '--cluster-token-file <file>',
      'path to the cluster token file (or set TALUS_CLUSTER_TOKEN to the token)',
    )
    .option('--tls-cert-file <file>', 'path to the TLS client certificate (PEM)')
    .option('--tls-key-file <file>', 'path to the TLS client key (PEM)')
    .option('--tls-ca-file <file>', "path to the cluster's CA certificate (PEM)");
}

/**
 * Resolves PM's address and credentials. Flags and environment variables take precedence. Otherwise, uses the
 * cluster of the node on this machine or, if there is none, the local cluster of `npm start`.
 */
export async function resolveClientOptions(
  options: Readonly<Record<string, unknown>>,
): Promise<AdminClientOptions & { readonly files: SecretFiles }> {
  const flags = { ...(await localDefaults(options)), ...options };
  let config = loadConfig(clientSchema, { flags, env: process.env });
  const clusterTokenFile = config.clusterToken === undefined ? localTokenFile(config.pm) : undefined;
  if (clusterTokenFile !== undefined)
    config = loadConfig(clientSchema, { flags: { ...flags, clusterTokenFile }, env: process.env });
  return {
    addresses: config.pm,
    security: loadSecurityFromSettings(config),
    env: systemEnv(silentLog),
    files: config,
  };
}

/**
 * Returns default PM addresses and credentials, taken from this machine, for the options that the operator
 * did not set.
 */
async function localDefaults(options: Readonly<Record<string, unknown>>): Promise<object> {
  const credential = options.credential ?? process.env.TALUS_CREDENTIAL;
  if (typeof credential === 'string' && credential !== '') {
    const defaults = Object.entries(readCredential(credential));
    return Object.fromEntries(defaults.filter(([key]) => !isOptionSet(options, [key])));
  }
  if (isOptionSet(options, ['pm'])) {
    const { pm } = loadConfig(clientSchema.pick({ pm: true }), { flags: options, env: process.env });
    return localCredentialsFor(pm, options);
  }
  if (!hasCredentials(options)) return (await findLocalMembership()) ?? { pm: localPmAddresses(DEFAULT_PM) };
  // The operator's credentials may be for a different cluster that listens on the default address.
  const local = await tryFindLocalMembership();
  if (local === undefined || (await identifyPeer(local, DEFAULT_PM)) === 'foreign') return {};
  return { pm: local.pm, ...missingCredentials(local, options) };
}

/**
 * Runs `action` with an admin client and closes the client afterwards. While `action` runs, the token and
 * certificates are reloaded from their files.
 */
export async function withAdminClient<T>(
  options: Readonly<Record<string, unknown>>,
  action: (client: AdminClient, security: Security) => Promise<T>,
): Promise<T> {
  const connection = await resolveClientOptions(options);
  const client = new AdminClient(connection);
  const stopReloading = watchSecretFiles(
    connection.files,
    connection.security,
    systemEnv(WARNINGS_TO_STDERR),
  );
  try {
    return await action(client, connection.security);
  } finally {
    stopReloading();
    client.close();
  }
}

const SETTLE_POLL_MS = 200;

/**
 * Returns the cluster state. If PM has only just become leader, first waits until it has received the nodes'
 * reports, because until then the nodes appear to be down.
 */
export async function getSettledCluster(client: AdminClient): Promise<AdminCluster> {
  const env = systemEnv(silentLog);
  for (;;) {
    const cluster = await client.getCluster();
    if (cluster.settling !== true) return cluster;
    await pause(env, SETTLE_POLL_MS);
  }
}

/**
 * Error handler for commands that poll. Returns the error message if PM is temporarily unavailable, so that
 * the caller keeps waiting, and rethrows any other error.
 */
export function tolerateUnavailable(error: unknown): string {
  if (error instanceof AdminError && ['UNAVAILABLE', 'DEADLINE_EXCEEDED'].includes(error.code))
    return error.message;
  throw error;
}

/** A larger number would wrap around in an `int32` field of the admin API. */
const INT32_MAX = 2 ** 31 - 1;

/**
 * Returns a parser for an integer argument from `min` to `max`. Error messages refer to the argument
 * as `name`.
 */
export function integerOption(name: string, min: number, max = INT32_MAX): (text: string) => number {
  return (text) => {
    if (Number(text) > max)
      throw new Error(`${name}: ${JSON.stringify(text)} is not valid, expected an integer of at most ${max}`);
    if (/^\d+$/.test(text) && Number(text) >= min) return Number(text);
    throw new Error(`${name}: ${JSON.stringify(text)} is not valid, expected an integer of at least ${min}`);
  };
}

/** Formats rows as a text table. Each column is as wide as its widest cell, and numbers are right-aligned. */
export function formatTable(
  header: readonly string[],
  rows: readonly (readonly (string | number)[])[],
): string {
  const widths = header.map((title, column) =>
    maxOf(
      rows.map((row) => String(row[column] ?? '').length),
      title.length,
    ),
  );
  const formatRow = (cells: readonly (string | number)[]): string =>
    cells
      .map((cell, column) =>
        typeof cell === 'number' ? String(cell).padStart(widths[column]!) : cell.padEnd(widths[column]!),
      )
      .join('  ')
      .trimEnd();
  return [formatRow(header), ...rows.map(formatRow)].join('\n');
}
