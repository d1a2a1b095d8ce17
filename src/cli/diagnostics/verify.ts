/**
 * Implements `talus verify`, which runs the replica consistency check on every slot immediately instead of
 * waiting for the background check.
 */

import type { Command } from 'commander';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import type { VerifyProblem, VerifyResponse } from '../../rpc/admin/verify-wire.js';
import { silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { plural } from '../../util/plural.js';
import { addClientOptions, withAdminClient } from '../common/admin-client.js';
import { ProgressLine } from '../common/progress-line.js';

/** Exit code 1 is reserved for failures of the command itself. */
const [EXIT_MISMATCH, EXIT_INCOMPLETE] = [2, 3];
const MIB = 1 << 20;

export function registerVerify(program: Command): void {
  addClientOptions(
    program
      .command('verify [table]')
      .description(
        'check that the replicas of a table (default: all tables) are consistent, and rebuild any that have diverged',
      ),
  )
    .addHelpText(
      'after',
      `
Exit codes: 0 if all replicas are consistent, ${EXIT_MISMATCH} if any diverged, ${EXIT_INCOMPLETE} if any could not be compared, 1 on any other error.`,
    )
    .action((table: string | undefined, options: Readonly<Record<string, unknown>>) =>
      withAdminClient(options, (client) => verify(client, table ?? '')),
    );
}

async function verify(client: AdminClient, table: string): Promise<void> {
  const progressLine = new ProgressLine(systemEnv(silentLog));
  const kinds = new Set<VerifyProblem['kind']>();
  try {
    for await (const progress of client.verify(table)) {
      for (const problem of progress.problems) {
        progressLine.clear();
        process.stdout.write(`table ${problem.table}, slot ${problem.slot}: ${problem.text}\n`);
        kinds.add(problem.kind);
      }
      if (progress.done) {
        progressLine.clear();
        return printSummary(progress, kinds);
      }
      progressLine.update(
        () => `checked ${progress.slotsDone} of ${plural(progress.slots, 'slot')}, ${formatAmount(progress)}`,
      );
    }
  } finally {
    progressLine.clear();
  }
  throw new Error('PM stopped the check before it completed: run the command again');
}

function printSummary(result: VerifyResponse, kinds: ReadonlySet<VerifyProblem['kind']>): void {
  const { slotsDone, slotsUnreplicated } = result;
  const hasMismatch = kinds.has('diverged') || kinds.has('no-majority');
  const verdict = hasMismatch
    ? 'found inconsistent replicas'
    : kinds.has('unchecked')
      ? 'no inconsistencies found, but some replicas could not be compared'
      : 'all replicas are consistent';
  const compared = slotsDone - slotsUnreplicated;
  if (slotsUnreplicated > 0)
    process.stdout.write(`skipped ${plural(slotsUnreplicated, 'slot')} with a single replica\n`);
  if (compared > 0)
    process.stdout.write(`checked ${plural(compared, 'slot')}, ${formatAmount(result)}: ${verdict}\n`);
  if (kinds.size > 0) process.exitCode = hasMismatch ? EXIT_MISMATCH : EXIT_INCOMPLETE;
}

function formatAmount({ rows, bytes }: VerifyResponse): string {
  return `${plural(rows, 'row')} (${(bytes / MIB).toFixed(1)} MiB)`;
}
