/**
 * Implements `talus table replicas`, which changes a table's replication factor and optionally waits until
 * every slot has reached it.
 *
 * The placement manager (PM) stores the desired count, and the slot leaders converge on it in the background.
 * Interrupting the command therefore does not cancel the change, and the command is safe to repeat.
 */

import type { Command } from 'commander';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import type { AdminSlot } from '../../rpc/admin/admin-wire.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { plural } from '../../util/plural.js';
import {
  addClientOptions,
  integerOption,
  tolerateUnavailable,
  withAdminClient,
} from '../common/admin-client.js';
import { timeoutOption } from './operations.js';

interface ReplicasOptions extends Readonly<Record<string, unknown>> {
  readonly wait?: boolean;
  readonly timeout: number;
}

const TIMEOUT_SECONDS = 600;
const POLL_MS = 500;
/** Maximum number of slots listed in a message. */
const SLOTS_LISTED_MAX = 8;
const UNAVAILABLE_SUFFIX = 'down or corrupt';

export function registerTableReplicas(table: Command): void {
  addClientOptions(
    table
      .command('replicas <name> <number>')
      .description('set the number of replicas per slot to 1, 3, 5 or 7'),
  )
    .option('--wait', 'wait until every slot has exactly this many replicas')
    .addOption(timeoutOption(TIMEOUT_SECONDS))
    .action(setReplicaCount);
}

async function setReplicaCount(name: string, numberText: string, options: ReplicasOptions): Promise<void> {
  const replicas = integerOption('number', 1)(numberText);
  await withAdminClient(options, async (client) => {
    const table = await client.updateTable({ name, replicas });
    if (table.replicas < replicas)
      process.stderr.write(
        `there are only enough hosts for ${table.replicas} of ${replicas} replicas; the rest will be added when more hosts join\n`,
      );
    if (options.wait) await waitForReplicas(client, name, replicas, options.timeout);
  });
  const state = options.wait ? 'all slots have been updated' : 'slots are being updated in the background';
  process.stdout.write(`table ${name}: replica count set to ${replicas}; ${state}\n`);
}

/**
 * Waits until every slot has the desired replicas. Keeps waiting while PM is unavailable, because the change
 * has already been committed.
 */
async function waitForReplicas(
  client: AdminClient,
  name: string,
  replicas: number,
  timeoutSeconds: number,
): Promise<void> {
  const env = systemEnv(silentLog);
  const deadlineMs = env.monotonicMs() + timeoutSeconds * 1000;
  let previous = '';
  for (;;) {
    const remaining = await client
      .listSlots(name)
      .then((slots) => describeRemaining(slots, replicas), tolerateUnavailable);
    if (remaining === undefined) return;
    // A replica on a node that is down needs the operator's attention, so report it now instead of at the
    // timeout.
    if (remaining !== previous && remaining.includes(UNAVAILABLE_SUFFIX))
      process.stderr.write(`waiting: ${remaining}\n`);
    previous = remaining;
    if (env.monotonicMs() >= deadlineMs)
      throw new Error(
        `timed out after ${plural(timeoutSeconds, 'second')}: ${remaining}; the change continues in the background`,
      );
    await pause(env, POLL_MS);
  }
}

/**
 * Describes the remaining work, or returns undefined if the change is complete. Also compares the count,
 * because a PM that has not seen the change yet reports the old one.
 */
function describeRemaining(slots: readonly AdminSlot[], replicas: number): string | undefined {
  const isPending = ({ asWished: asDesired, wishedNodeIds: desiredNodeIds }: AdminSlot): boolean =>
    !asDesired || desiredNodeIds.length !== replicas;
  const pending = slots.filter(isPending);
  if (pending.length > 0)
    return `${plural(pending.length, 'slot')} not updated yet (${formatSlotList(pending)})`;
  const underReplicated = slots.filter(({ missingNodeIds = [] }) => missingNodeIds.length > 0);
  if (underReplicated.length === 0) return undefined;
  const nodes = [...new Set(underReplicated.flatMap(({ missingNodeIds = [] }) => missingNodeIds))].sort(
    (a, b) => a - b,
  );
  return `${plural(underReplicated.length, 'slot')} (${formatSlotList(underReplicated)}) missing replicas on ${nodes.length === 1 ? 'node' : 'nodes'} ${nodes.join(' and ')} (${UNAVAILABLE_SUFFIX})`;
}

function formatSlotList(slots: readonly AdminSlot[]): string {
  const numbers = slots.slice(0, SLOTS_LISTED_MAX).map(({ slot }) => slot);
  return `${numbers.join(', ')}${slots.length > SLOTS_LISTED_MAX ? ', ...' : ''}`;
}
