/**
 * Sends idempotent commands to several slots on the node's own behalf: to get WATCH tokens or a stream's last
 * id, or to distribute scripts and function libraries.
 */
import type { TableInfo } from '../../cluster/topology.js';
import type { Args } from '../../commands/core/command-spec.js';
import { pause } from '../../runtime/env.js';
import { REROUTE_PAUSE_MS, type RouteOutcome } from './route.js';
import { type SessionQueue, sendToSlot } from './session-queue.js';

export interface SlotCommand {
  readonly groupId: number;
  readonly argv: Args;
}

/**
 * Sends the commands that `commandsFor` returns for the table, and returns each command with its outcome. If
 * a split or merge has moved some keys, all commands are sent again using the table's current layout, until
 * the no-leader timeout expires.
 */
export async function sendToSlots(
  queue: Pick<SessionQueue, 'router' | 'execute'>,
  knownTable: TableInfo,
  kind: 'read' | 'write',
  commandsFor: (table: TableInfo) => readonly SlotCommand[],
): Promise<readonly (SlotCommand & { readonly outcome: RouteOutcome })[]> {
  const { env, node, settings } = queue.router;
  const deadlineMs = env.monotonicMs() + settings.noLeaderTimeoutMs;
  for (;;) {
    const table = node.topology().tableById(knownTable.tableId) ?? knownTable;
    const results = await Promise.all(
      commandsFor(table).map(async (command) => {
        const body = { kind: 'pipelined', commands: [command.argv] } as const;
        return { ...command, outcome: await sendToSlot(queue, command.groupId, kind, body) };
      }),
    );
    const hasMoved = results.some(({ outcome }) => outcome.kind === 'rejected' && outcome.reason === 'moved');
    if (!hasMoved || env.monotonicMs() >= deadlineMs) return results;
    await pause(env, REROUTE_PAUSE_MS);
  }
}
