/**
 * Runs reads whose replies may be large, such as LRANGE or HGETALL, so that many such replies do not exhaust
 * the node's memory. Identical concurrent reads share one execution (resp/reply-sharing.ts), and a read
 * whose reply does not fit is repeated later (resp/reply-admission.ts).
 */
import type { Request } from '../../commands/core/command-table.js';
import type { Connection } from '../../resp/connection.js';
import type { ReplyCallback } from '../../resp/handler.js';
import type { Pipeline } from '../routing/pipeline.js';
import type { ClientContext } from './client-context.js';
import type { PubSubClient } from './pubsub-client.js';

/** Requests longer than this never share a reply. */
const REQUEST_BYTES_MAX = 512;

export interface ReadingClient {
  readonly connection: Connection;
  readonly context: ClientContext;
  readonly pubsub: PubSubClient;
  readonly queue: Pipeline;
  readonly allowFollowerRead: boolean;
  runOnSlots(request: Request, respond: ReplyCallback): void;
}

/**
 * Runs a read, or attaches it to an identical read. Returns undefined if the session should run
 * the request as usual. Otherwise this function has taken over the request, and returns whether the
 * connection may start its next request now (`'resume'`) or only after the reply (`'hold'`).
 */
export function runLargeRead(
  client: ReadingClient,
  request: Request,
  respond: ReplyCallback,
): 'resume' | 'hold' | undefined {
  const { replySharing } = client.connection;
  const id = sharingKey(client, request);
  if (id === undefined || replySharing === undefined) return undefined;
  const run = (done: ReplyCallback): void => client.runOnSlots(request, done);
  if (!replySharing.mustWait(id)) {
    run(replySharing.track(id, respond));
    return 'resume';
  }
  // The shared execution may run in another client's session, where it would not be ordered after this
  // client's earlier writes.
  client.queue.afterPendingRequests(() => replySharing.wait(id, { run, respond }));
  return 'hold';
}

/**
 * Returns a key that is equal for requests that can share a reply, or undefined if the request needs its own
 * execution.
 */
function sharingKey({ context, pubsub, allowFollowerRead }: ReadingClient, { spec, argv, keys }: Request) {
  const table = context.currentTable;
  if (table === undefined || keys.length === 0 || spec.scripts !== undefined || spec.isRandom)
    return undefined;
  // With client tracking, the replica must see the read of each client that caches the key.
  if (pubsub.tracking.state !== undefined) return undefined;
  let id = `${table.tableId} ${allowFollowerRead}`;
  for (const argument of argv) {
    if (id.length + argument.length > REQUEST_BYTES_MAX) return undefined;
    id += ` ${argument.length} ${argument.toString('latin1')}`;
  }
  return id;
}
