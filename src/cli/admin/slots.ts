/**
 * `talus slot transfer`: hands one slot's leadership to another node. `talus slot move`: one copy of its data. `talus slot split` and `merge`:
 * makes two of one, or one of two. `talus slot recover`: goes on without a majority that is lost for good.
 */
import type { Command } from 'commander';
import { MANAGER_TABLE } from '../../cluster/manager-table.js';
import type { AdminClient } from '../../rpc/admin/admin-client.js';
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
  const slot = program.command('slot').description('act on one slot');
  addClientOptions(
    slot
      .command('recover <table> [slot]')
      .description(
        'go on without a majority that is lost for good; without a number, all slots without leader',
      ),
  )
    .option('--unsafe', 'writes that only the lost copies had are lost')
    .option('--yes', 'really; else it is only shown')
    .action(recover);
  addWaitOptions(
    slot
      .command('move <table> <slot> <from> <to>')
      .description("move a node's copy of a slot to another node"),
  ).action((table: string, slotText: string, fromNode: string, toNode: string, options: WaitOptions) =>
    withAdminClient(options, async (client) => {
      const request = { table, slot: integerOption('slot', 0)(slotText), fromNode, toNode };
      await reportOperation(client, await client.moveSlot(request), options);
    }),
  );
  registerSplitAndMerge(slot);
  addClientOptions(
    slot.command('transfer <table> <slot> <node>').description('make a node lead a slot'),
  ).action(
    async (table: string, slotText: string, nodeText: string, options: Readonly<Record<string, unknown>>) => {
      const slotNumber = integerOption('slot', 0)(slotText);
      await withAdminClient(options, async (client) => {
        // The id is sent, as PMs of earlier versions take no names.
        const { nodeId: toNodeId, name } = await resolveNode(client, nodeText, 'alive');
        const { fromNodeId } = await client.transferLeader({ table, slot: slotNumber, toNodeId });
        const outcome = fromNodeId === toNodeId ? 'already led by' : `led by node ${fromNodeId}, now by`;
        process.stdout.write(`slot ${slotNumber} of ${table}: ${outcome} node ${toNodeId} (${name})\n`);
      });
    },
  );
}

function registerSplitAndMerge(slot: Command): void {
  addWaitOptions(slot.command('split <table> <slot>').description('make two slots of one'))
    .option(
      '--at <place>',
      'the first hash slot of the new one, or in a table by range its first key (default: the middle)',
    )
    .action((table: string, slotText: string, { at = '', ...options }: SplitOptions) =>
      withAdminClient(options, async (client) => {
        // Both forms are sent: PM knows by the table which one is meant.
        const splitPoint = { at: /^\d{1,5}$/.test(at) ? Number(at) : 0, atKey: Buffer.from(at) };
        const request = { table, slot: integerOption('slot', 0)(slotText), ...splitPoint };
        await reportOperation(client, await client.splitSlot(request), options);
      }),
    );
  addWaitOptions(
    slot.command('merge <table> <slot>').description('make one slot of it and the one whose keys follow'),
  ).action((table: string, slotText: string, options: WaitOptions) =>
    withAdminClient(options, async (client) => {
      const request = { table, slot: integerOption('slot', 0)(slotText) };
      await reportOperation(client, await client.mergeSlot(request), options);
    }),
  );
}

/** Always shows first what may be lost, which is known only now. */
async function recover(table: string, slotText: string | undefined, options: RecoverOptions): Promise<void> {
  if (table === MANAGER_TABLE)
    throw new Error("the placement manager's metadata is recovered with `talus pm recover --in-nodes`");
  if (!options.unsafe)
    throw new Error(
      'what only the lost copies held would be gone: repeat with --unsafe, and see what it says',
    );
  const failures = await withAdminClient(options, async (client) => {
    const slots =
      slotText === undefined ? await slotsWithoutQuorum(client, table) : [integerOption('slot', 0)(slotText)];
    if (slots.length === 0) throw new Error(`each slot of ${table} has a leader: nothing is to be recovered`);
    const errors: string[] = [];
    for (const slot of slots) {
      const text = await client.recoverSlot({ table, slot, dryRun: !options.yes }).then(
        (result) => result.text,
        // The other slots are recovered all the same.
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
      'nothing was changed. If the other nodes are lost for good, repeat with --yes; never start them again with their folders',
    );
  process.stdout.write(
    'talus status shows them with a leader within seconds, and copies come as there are machines\n',
  );
}

async function slotsWithoutQuorum(client: AdminClient, table: string): Promise<readonly number[]> {
  const slots = await client.listSlots(table);
  return slots.filter((info) => info.leaderNodeId === 0 || info.isRecoverable).map(({ slot }) => slot);
}
