/** Sends a node's own commands, which are safe to repeat: to get WATCH tokens or a stream's last id, or to copy scripts and libraries. */
import type { TableInfo } from '../../cluster/topology.js';
import type { Args } from '../../commands/core/command-spec.js';
import { pause } from '../../runtime/env.js';
import { REROUTE_PAUSE_MS } from './reroute.js';
import type { RouteOutcome } from './route.js';
import { type SessionQueue, sendToSlot } from './session-queue.js';

export interface Question {
  readonly groupId: number;
  readonly argv: Args;
}

/**
 * Sends the commands that `questionsFor` gives for the table, and returns each with its outcome. If a split or merge has moved some keys, all are
 * sent again by the table's current layout, until the no-leader timeout ends.
 */
export async function askSlots(
  queue: SessionQueue,
  known: TableInfo,
  kind: 'read' | 'write',
  questionsFor: (table: TableInfo) => readonly Question[],
): Promise<readonly (Question & { readonly outcome: RouteOutcome })[]> {
  const { env, node, settings } = queue.router;
  const untilMs = env.monotonicMs() + settings.noLeaderTimeoutMs;
  for (;;) {
    const table = node.topology().tableById(known.tableId) ?? known;
    const answers = await Promise.all(
      questionsFor(table).map(async (question) => {
        const group = { kind: 'lone', commands: [question.argv] } as const;
        return { ...question, outcome: await sendToSlot(queue, question.groupId, kind, group) };
      }),
    );
    const hasMoved = answers.some(({ outcome }) => outcome.kind === 'refused' && outcome.why === 'moved');
    if (!hasMoved || env.monotonicMs() >= untilMs) return answers;
    await pause(env, REROUTE_PAUSE_MS);
  }
}
