/**
 * `talus table replicas`: asks PM for another number of replicas, and waits, if asked to, until every slot has them.
 *
 * PM keeps the number and the slots' leaders work towards it by themselves, so ending this command changes nothing: it only
 * watches. It can be repeated at any time.
 */
import type { Command } from 'commander';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import type { AdminSlot } from '../../rpc/admin/admin-wire.js';
import { pause, silentLog } from '../../runtime/env.js';
import { systemEnv } from '../../runtime/system-env.js';
import { addClientOptions, integerOption, whenUnavailable, withAdmin } from '../common/admin-client.js';

interface ReplicasOptions extends Readonly<Record<string, unknown>> {
  readonly wait?: boolean;
  readonly timeout: number;
}

const TIMEOUT_SECONDS = 600;
const POLL_MS = 500;
/** Slots that the message of a time-out names. */
const SLOTS_NAMED_MAX = 8;
const AWAY = 'which is down or damaged';

export function registerReplicas(table: Command): void {
  addClientOptions(
    table.command('replicas <name> <number>').description('give each slot of a table 1, 3, 5 or 7 replicas'),
  )
    .option('--wait', 'until every slot has exactly these')
    .option('--timeout <seconds>', 'wait no longer', integerOption('--timeout', 1), TIMEOUT_SECONDS)
    .action(change);
}

async function change(name: string, numberText: string, options: ReplicasOptions): Promise<void> {
  const replicas = integerOption('number', 1)(numberText);
  await withAdmin(options, async (client) => {
    const table = await client.updateTable({ name, replicas });
    if (table.replicas < replicas)
      process.stderr.write(
        `there are machines for ${table.replicas} of ${replicas}: the others come with more\n`,
      );
    if (options.wait) await awaitMembers(client, name, replicas, options.timeout);
  });
  const state = options.wait ? 'every slot has them' : 'the slots are changing';
  process.stdout.write(`table ${name}: ${replicas} replicas desired, ${state}\n`);
}

/** Waits until all slots have their replicas. While PM is away it goes on waiting, as the decision is saved. */
async function awaitMembers(
  client: AdminClient,
  name: string,
  replicas: number,
  timeoutSeconds: number,
): Promise<void> {
  const env = systemEnv(silentLog);
  const deadlineMs = env.monotonicMs() + timeoutSeconds * 1000;
  let said = '';
  for (;;) {
    const left = await client.listSlots(name).then((slots) => unsettled(slots, replicas), whenUnavailable);
    if (left === undefined) return;
    // A copy on a node that is down needs the operator, who must know it now and not after the time-out.
    if (left !== said && left.includes(AWAY)) process.stderr.write(`waiting: ${left}\n`);
    said = left;
    if (env.monotonicMs() >= deadlineMs)
      throw new Error(`after ${timeoutSeconds} seconds: ${left}; the change goes on in the background`);
    await pause(env, POLL_MS);
  }
}

/** What is still to be done, as text; undefined: nothing. A PM that doesn't have the change yet answers with the older number. */
function unsettled(slots: readonly AdminSlot[], replicas: number): string | undefined {
  const isOpen = ({ asWished, wishedNodeIds }: AdminSlot): boolean =>
    !asWished || wishedNodeIds.length !== replicas;
  const open = slots.filter(isOpen);
  if (open.length > 0) return `${open.length} slots are not changed yet (${named(open)})`;
  const short = slots.filter(({ missingNodeIds = [] }) => missingNodeIds.length > 0);
  if (short.length === 0) return undefined;
  const nodes = [...new Set(short.flatMap(({ missingNodeIds = [] }) => missingNodeIds))].sort(
    (a, b) => a - b,
  );
  return `${short.length} slots (${named(short)}) lack the copies of node ${nodes.join(' and ')}, ${AWAY}`;
}

function named(slots: readonly AdminSlot[]): string {
  const numbers = slots.slice(0, SLOTS_NAMED_MAX).map(({ slot }) => slot);
  return `${numbers.join(', ')}${slots.length > SLOTS_NAMED_MAX ? ', ...' : ''}`;
}
