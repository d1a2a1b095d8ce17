/** Runs reads whose replies may be large: identical ones share an execution (resp/reply-sharing.ts), and all wait for room (resp/reply-throttle.ts). */
import type { Request } from '../../commands/core/command-table.js';
import type { Connection } from '../../resp/connection.js';
import type { ReplyCallback } from '../../resp/handler.js';
import type { SessionQueue } from '../routing/session-queue.js';
import type { ClientContext } from './client-context.js';
import type { PubSubClient } from './pubsub-client.js';

/** A longer request is not compared with others. */
const REQUEST_BYTES_MAX = 512;

export interface ReadingClient {
  readonly connection: Connection;
  readonly context: ClientContext;
  readonly pubsub: PubSubClient;
  readonly queue: SessionQueue;
  readonly allowFollowerRead: boolean;
  runOnSlots(request: Request, respond: ReplyCallback): 'go' | 'hold';
}

/** Takes the request over, or returns undefined if the session should run it as usual. */
export function runLargeRead(
  client: ReadingClient,
  request: Request,
  respond: ReplyCallback,
): 'go' | 'hold' | undefined {
  const { replyThrottle, replySharing } = client.connection;
  const admit = (done: ReplyCallback): boolean => replyThrottle.admit(() => client.runOnSlots(request, done));
  const id = sharingKey(client, request);
  if (id === undefined || replySharing === undefined) return admit(respond) ? undefined : 'hold';
  const run = (done: ReplyCallback): 'go' | 'hold' =>
    admit(done) ? client.runOnSlots(request, done) : 'hold';
  if (!replySharing.mustWait(id)) return run(replySharing.track(id, respond));
  // The execution may run in another client's session, so it would not wait for this client's earlier writes.
  client.queue.afterPendingRequests(() => replySharing.wait(id, { run, respond }));
  return 'hold';
}

/** Equal for requests that can be given the same reply; undefined if the request needs its own. */
function sharingKey({ context, pubsub, allowFollowerRead }: ReadingClient, { spec, argv, keys }: Request) {
  const table = context.currentTable;
  if (table === undefined || keys.length === 0 || spec.scripts !== undefined || spec.isRandom)
    return undefined;
  // A replica must learn of each client that keeps a copy.
  if (pubsub.tracking.state !== undefined) return undefined;
  let id = `${table.tableId} ${allowFollowerRead}`;
  for (const argument of argv) {
    if (id.length + argument.length > REQUEST_BYTES_MAX) return undefined;
    id += ` ${argument.length} ${argument.toString('latin1')}`;
  }
  return id;
}
