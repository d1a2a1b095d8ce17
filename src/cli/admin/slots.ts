/**
 * Implements the `talus slot` commands, which act on one slot (a shard replicated by one Raft group):
 *
 * - `transfer` transfers leadership to another node.
 * - `move` moves a replica to another node.
 * - `split` and `merge` split a slot in two, or merge two adjacent slots.
 * - `recover` performs unsafe recovery after a permanent loss of quorum.
 */

import type { Command } from 'commander';
import { MANAGER_TABLE } from '../../cluster/manager-table.js';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
import { plural } from '../../util/plural.js';
import { addClientOptions, integerOption, withAdminClient } from '../common/admin-client.js';
import { resolveNode } from './nodes.js';
import { addWaitOptions, reportOperation, type WaitOptions } from './operations.js';

interface RecoverOptions extends Readonly<Record<string, unknown>> {
  readonly unsafe?: boolean;
  readonly yes?: boolean;
}

interface SplitOptions extends WaitOptions {
  readonly at?: string;
}

export function registerSlot(program: Command): void {
  const slot = program.command('slot').description('manage individual slots (shards)');
  addClientOptions(
    slot
      .command('recover <table> [slot]')
      .description(
        'force a slot that has permanently lost quorum to continue from a surviving replica (default: all slots without a leader)',
      ),
  )
    .option('--unsafe', 'accept the loss of any writes that were stored only on the failed replicas')
    .option('--yes', 'perform the recovery; without this flag, only print what would happen')
    .action(recover);
  addWaitOptions(
    slot
      .command('move <table> <slot> <from> <to>')
      .description('move a replica of a slot from one node to another'),
  ).action((table: string, slotText: string, fromNode: string, toNode: string, options: WaitOptions) =>
    withAdminClient(options, async (client) => {
      const request = { table, slot: integerOption('slot', 0)(slotText), fromNode, toNode };
      await reportOperation(client, await client.moveSlot(request), options);
    }),
  );
  registerSplitAndMerge(slot);
  addClientOptions(
    slot.command('transfer <table> <slot> <node>').description('transfer the leadership of a slot to a node'),
  ).action(
    async (table: string, slotText: string, nodeText: string, options: Readonly<Record<string, unknown>>) => {
      const slotNumber = integerOption('slot', 0)(slotText);
      await withAdminClient(options, async (client) => {
        const { nodeId: toNodeId, name } = await resolveNode(client, nodeText, 'alive');
        const { fromNodeId } = await client.transferLeader({ table, slot: slotNumber, toNodeId });
        const outcome =
          fromNodeId === toNodeId ? 'already led by' : `leadership transferred from node ${fromNodeId} to`;
        process.stdout.write(`slot ${slotNumber} of table ${table}: ${outcome} node ${toNodeId} (${name})\n`);
      });
    },
  );
}

function registerSplitAndMerge(slot: Command): void {
  addWaitOptions(slot.command('split <table> <slot>').description('split a slot in two'))
    .option(
      '--at <split-point>',
      'where to split: a hash slot number, or a key if the table is range-partitioned (default: the midpoint)',
    )
    .action((table: string, slotText: string, { at = '', ...options }: SplitOptions) =>
      withAdminClient(options, async (client) => {
        // Send the split point both as a hash slot and as a key. PM picks the one that matches the table's
        // partitioning.
        const splitPoint = { at: /^\d{1,5}$/.test(at) ? Number(at) : 0, atKey: Buffer.from(at) };
        const request = { table, slot: integerOption('slot', 0)(slotText), ...splitPoint };
        await reportOperation(client, await client.splitSlot(request), options);
      }),
    );
  addWaitOptions(
    slot.command('merge <table> <slot>').description('merge a slot with the next slot in key order'),
  ).action((table: string, slotText: string, options: WaitOptions) =>
    withAdminClient(options, async (client) => {
      const request = { table, slot: integerOption('slot', 0)(slotText) };
      await reportOperation(client, await client.mergeSlot(request), options);
    }),
  );
}

/**
 * Runs unsafe recovery. Without --yes, it only prints what could be lost, which depends on the current state
 * of the replicas.
 */
async function recover(table: string, slotText: string | undefined, options: RecoverOptions): Promise<void> {
  if (table === MANAGER_TABLE)
    throw new Error("to recover the placement manager's metadata, use `talus pm recover --in-nodes`");
  if (!options.unsafe)
    throw new Error(
      'recovery discards any writes that were stored only on the failed replicas: run again with --unsafe to see what would be lost',
    );
  const failures = await withAdminClient(options, async (client) => {
    const slots =
      slotText === undefined ? await slotsWithoutQuorum(client, table) : [integerOption('slot', 0)(slotText)];
    if (slots.length === 0) throw new Error(`nothing to recover: every slot of table ${table} has a leader`);
    const errors: string[] = [];
    for (const slot of slots) {
      const text = await client.recoverSlot({ table, slot, dryRun: !options.yes }).then(
        (result) => result.text,
        // Continue with the remaining slots.
        (error: unknown) => void errors.push(error instanceof Error ? error.message : String(error)),
      );
      if (text !== undefined) process.stdout.write(`${text}\n`);
    }
    if (errors.length === slots.length) throw new Error(errors.join('\n'));
    return errors;
  });
  if (failures.length > 0) process.stderr.write(`${failures.join('\n')}\n`);
  if (!options.yes)
    throw new Error(
      'dry run, nothing was changed. If the other nodes are permanently lost, run again with --yes, and never restart those nodes with their old data directories',
    );
  process.stdout.write(
    'The recovered slots should have a leader within seconds; check with `talus status`. Replicas are added as hosts become available.\n',
  );
  if (failures.length > 0)
    throw new Error(`${plural(failures.length, 'slot was', 'slots were')} not recovered`);
}

async function slotsWithoutQuorum(client: AdminClient, table: string): Promise<readonly number[]> {
  const slots = await client.listSlots(table);
  return slots.filter((info) => info.leaderNodeId === 0 || info.isRecoverable).map(({ slot }) => slot);
}
