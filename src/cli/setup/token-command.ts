/** `talus ticket`: lets further machines in. Any machine of the cluster can make one, also while the others are down. */
import { readFileSync } from 'node:fs';
import type { Command } from 'commander';
import { writeTicket } from '../../join/join-token.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { integerOption } from '../common/admin-client.js';
import { type OwnCluster, ownCluster } from '../config/node-directory.js';

const HOUR_MS = 3_600_000;
const HOURS = 24;

interface TicketOptions {
  readonly hours?: string;
}

export function registerTicket(program: Command): void {
  program
    .command('ticket')
    .description('show what to type on a new machine, to make it one of this cluster')
    .option('--hours <number>', `how long it lets machines in (default ${HOURS})`)
    .action(async ({ hours }: TicketOptions) => {
      const cluster = await ownCluster();
      if (cluster === undefined)
        throw new Error(
          'no cluster of `talus init` is on this machine, or it belongs to another user: run this where a node is, as the user whose data it is',
        );
      const lasts = hours === undefined ? HOURS : integerOption('hours', 1)(hours);
      process.stdout.write(`${joinLine(cluster, lasts)}\n`);
    });
}

/** A ticket names several machines, since the first may be lost, but not all, since people copy it. */
const ADDRESSES_MAX = 3;

/** What to type on another machine. */
export function joinLine({ pm, files }: Pick<OwnCluster, 'pm' | 'files'>, hours = HOURS): string {
  const authority = {
    certificate: readFileSync(files.authority, 'utf8'),
    key: readFileSync(files.authorityKey, 'utf8'),
  };
  const untilMs = systemEnv(silentLog).wallMs() + hours * HOUR_MS;
  return `npx talus join ${pm[0]} ${writeTicket(authority, untilMs, pm.slice(0, ADDRESSES_MAX))}`;
}
