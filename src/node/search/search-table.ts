/** Connects a client's search command to the slots of its table. */
import { SEARCH_LEVEL, SKIP_INITIAL_SCAN_LEVEL } from '../../cluster/features.js';
import { type Args, CommandError } from '../../commands/core/command-spec.js';
import type { Reply } from '../../resp/reply.js';
import { pause } from '../../runtime/env.js';
import type { SearchTable } from '../../search/coordinator.js';
import { internalBatch } from '../../slot/model/request-body.js';
import { outcomeToReply, TABLE_DROPPED } from '../routing/error-replies.js';
import { REROUTE_PAUSE_MS } from '../routing/reroute.js';
import { type SessionQueue, sendToSlot } from '../routing/session-queue.js';
import type { TopologyView } from '../topology/topology-view.js';

export interface SearchClient extends Pick<SearchTable, 'tableId' | 'user' | 'mayAccessPrefixes'> {
  readonly queue: SessionQueue;
  topology(): TopologyView;
  execute(argv: Args): Promise<Reply>;
}

/** Resolves once the client's earlier requests have completed, so that the command sees their writes. */
export async function openSearchTable(client: SearchClient): Promise<SearchTable> {
  const { queue, tableId, user, execute, mayAccessPrefixes } = client;
  const requireLevel = (feature: string, level: number): void => {
    if (client.topology().featureLevel < level)
      throw new CommandError(`ERR ${feature} needs feature level ${level}; upgrade all nodes first`);
  };
  requireLevel('search', SEARCH_LEVEL);
  await new Promise<void>((resolve) => queue.afterPendingRequests(resolve));
  const { env, settings } = queue.router;
  const send: SearchTable['send'] = async (kind, to, message) => {
    const body = internalBatch({ kind, message });
    const deadlineMs = env.monotonicMs() + settings.noLeaderTimeoutMs;
    for (;;) {
      const topology = client.topology();
      const groups = topology.tableById(tableId)?.groups;
      if (groups === undefined) return [TABLE_DROPPED];
      const outcomes = await Promise.all(
        (to === 'first' ? groups.slice(0, 1) : groups).map(({ groupId }) =>
          sendToSlot(
            queue,
            groupId,
            kind === 'search' ? 'read' : 'write',
            body,
            topology.expectedRange(groupId),
          ),
        ),
      );
      // After a split or merge, the message is sent again to all slots of the new layout.
      const hasMoved = outcomes.some((outcome) => outcome.kind === 'rejected' && outcome.reason === 'moved');
      if (!hasMoved || env.monotonicMs() >= deadlineMs) return outcomes.map(outcomeToReply);
      await pause(env, REROUTE_PAUSE_MS);
    }
  };
  const requireOption = (name: string): void => requireLevel(name, SKIP_INITIAL_SCAN_LEVEL);
  return { tableId, env, user, send, execute, requireOption, mayAccessPrefixes };
}
