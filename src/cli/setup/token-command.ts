/**
 * Implements `talus join-token` (alias `talus ticket`), which prints the command for adding a node to the
 * cluster. It works on any node of the cluster, even while the others are down.
 */
import { readFileSync } from 'node:fs';
import type { Command } from 'commander';
import { createJoinToken } from '../../join/join-token.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { integerOption } from '../common/admin-client.js';
import { fetchClusterTime } from '../common/local-node.js';
import { findLocalMembership, type LocalMembership } from '../config/node-directory.js';

const HOUR_MS = 3_600_000;
const DEFAULT_TTL_HOURS = 24;

interface JoinTokenOptions {
  readonly hours?: string;
}

export function registerJoinToken(program: Command): void {
  program
    .command('join-token')
    .alias('ticket')
    .description('create a join token and print the command that adds a new node to this cluster')
    .option('--hours <number>', `number of hours until the token expires (default: ${DEFAULT_TTL_HOURS})`)
    .action(async ({ hours }: JoinTokenOptions) => {
      const cluster = await findLocalMembership();
      if (cluster === undefined)
        throw new Error(
          'no node owned by the current user was found on this machine; run this command on a node created by `talus init` or `talus join`, as the owner of its data directory',
        );
      const ttlHours = hours === undefined ? DEFAULT_TTL_HOURS : integerOption('hours', 1)(hours);
      process.stdout.write(`${formatJoinCommand(cluster, ttlHours, await fetchClusterTime(cluster))}\n`);
    });
}

/**
 * Number of addresses embedded in a token. It has several in case the first node is down, but not all, so
 * that it stays short enough to copy and paste.
 */
const ADDRESSES_MAX = 3;

/**
 * Creates a join token and returns the `talus join` command to run on the new machine. The token is the last
 * argument, which scripts rely on.
 */
export function formatJoinCommand(
  { pm, files }: Pick<LocalMembership, 'pm' | 'files'>,
  hours = DEFAULT_TTL_HOURS,
  nowMs = systemEnv(silentLog).wallMs(),
): string {
  const ca = {
    certificate: readFileSync(files.ca, 'utf8'),
    key: readFileSync(files.caKey, 'utf8'),
  };
  const expiresAtMs = nowMs + hours * HOUR_MS;
  return `npx talus join ${pm[0]} ${createJoinToken(ca, expiresAtMs, pm.slice(0, ADDRESSES_MAX))}`;
}
