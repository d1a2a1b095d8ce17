/** Connects a client's search command to the slots of its table. */

import type { Args } from '../../commands/core/command-spec.js';
import { integer, type Reply } from '../../resp/reply.js';
import { pause } from '../../runtime/env.js';
import type { SearchTable } from '../../search/coordinator.js';
import { internalBatch } from '../../slot/model/request-body.js';
import { groupIdOfKey } from '../../slot/model/table-layout.js';
import { outcomeToReply, TABLE_DROPPED } from '../routing/error-replies.js';
import type { Pipeline } from '../routing/pipeline.js';
import { REROUTE_PAUSE_MS } from '../routing/route.js';
import { sendToSlot } from '../routing/session-queue.js';
import type { TopologyView } from '../topology/topology-view.js';

export interface SearchClient extends Pick<SearchTable, 'tableId' | 'user' | 'mayAccessPrefixes'> {
  readonly queue: Pipeline;
  topology(): TopologyView;
  execute(argv: Args): Promise<Reply>;
}

/** Resolves once the client's earlier requests have completed, so that the command sees their writes. */
export async function openSearchTable(client: SearchClient): Promise<SearchTable> {
  const { queue, tableId, user, execute, mayAccessPrefixes } = client;
  await new Promise<void>((resolve) => queue.afterPendingRequests(resolve));
  const { env, settings } = queue.router;
  const exchange: SearchTable['exchange'] = async (kind, to, talk) => {
    let tried: { readonly layout: string; readonly untilMs: number } | undefined;
    for (; ; await pause(env, REROUTE_PAUSE_MS)) {
      const topology = client.topology();
      const groups = topology.tableById(tableId)?.groups;
      if (groups === undefined) return [await talk(async () => TABLE_DROPPED, 0, 1)];
      let hasMoved = false;
      const askerOf =
        (groupId: number) =>
        async (message: Buffer): Promise<Reply> => {
          const outcome = await sendToSlot(
            queue,
            groupId,
            kind === 'search' ? 'read' : 'write',
            internalBatch({ kind, message }),
            topology.expectedRange(groupId),
          );
          hasMoved ||= outcome.kind === 'rejected' && outcome.reason === 'moved';
          return outcomeToReply(outcome);
        };
      const talks = (to === 'first' ? groups.slice(0, 1) : groups).map(({ groupId }, at) =>
        talk(askerOf(groupId), at, groups.length),
      );
      await Promise.allSettled(talks);
      if (!hasMoved) return Promise.all(talks);
      // After a split or merge, the exchange starts over with all slots of the new layout.
      const layout = groups.map(({ groupId }) => groupId).join();
      if (tried?.layout !== layout)
        tried = { layout, untilMs: env.monotonicMs() + settings.noLeaderTimeoutMs };
      if (env.monotonicMs() >= tried.untilMs) return Promise.all(talks);
    }
  };
  return {
    tableId,
    env,
    user,
    featureLevel: client.topology().featureLevel,
    exchange,
    execute,
    unlinkIndexed: (indexId, key) => unlinkIndexed(client, indexId, key),
    mayAccessPrefixes,
  };
}

async function unlinkIndexed(client: SearchClient, indexId: number, key: Buffer): Promise<Reply> {
  const topology = client.topology();
  const table = topology.tableById(client.tableId);
  if (table === undefined) return TABLE_DROPPED;
  const body = internalBatch({ kind: 'evict', keys: [key], onlyVolatile: false, indexId });
  const groupId = groupIdOfKey(table, key);
  const outcome = await sendToSlot(client.queue, groupId, 'write', body, topology.expectedRange(groupId));
  return outcome.kind === 'rejected' && outcome.reason === 'moved' ? integer(0) : outcomeToReply(outcome);
}
