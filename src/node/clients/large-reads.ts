/** Runs reads whose replies may be large: identical ones share an execution (resp/reply-sharing.ts), and all wait for room (resp/reply-throttle.ts). */
import type { Request } from '../../commands/core/command-table.js';
import type { Connection } from '../../resp/connection.js';
import type { Answer } from '../../resp/handler.js';
import type { SessionQueue } from '../routing/session-queue.js';
import type { CurrentTable } from './client-context.js';
import type { Listener } from './pubsub-client.js';

/** A longer request is not compared with others. */
const REQUEST_BYTES_MAX = 512;

export interface ReadingClient {
  readonly connection: Connection;
  readonly current: CurrentTable;
  readonly channels: Listener;
  readonly queue: SessionQueue;
  readonly readsHere: boolean;
  runOnSlots(request: Request, answer: Answer): 'go' | 'hold';
}

/** Takes the request over, or returns undefined if the session should run it as usual. */
export function runLargeRead(
  client: ReadingClient,
  request: Request,
  answer: Answer,
): 'go' | 'hold' | undefined {
  const { heldReplies, replySharing } = client.connection;
  const admit = (done: Answer): boolean => heldReplies.admit(() => client.runOnSlots(request, done));
  const id = sharingId(client, request);
  if (id === undefined || replySharing === undefined) return admit(answer) ? undefined : 'hold';
  const run = (done: Answer): 'go' | 'hold' => (admit(done) ? client.runOnSlots(request, done) : 'hold');
  if (!replySharing.mustWait(id)) return run(replySharing.track(id, answer));
  // The execution may run in another client's session, so it would not wait for this client's earlier writes.
  client.queue.whenAnswered(() => replySharing.wait(id, { run, answer }));
  return 'hold';
}

/** Equal for requests that can be given the same reply; undefined if the request needs its own. */
function sharingId({ current, channels, readsHere }: ReadingClient, { row, argv, keys }: Request) {
  const table = current.info;
  if (table === undefined || keys.length === 0 || row.scripts !== undefined || row.isRandom) return undefined;
  // A replica must learn of each client that keeps a copy.
  if (channels.tracking.state !== undefined) return undefined;
  let id = `${table.tableId} ${readsHere}`;
  for (const argument of argv) {
    if (id.length + argument.length > REQUEST_BYTES_MAX) return undefined;
    id += ` ${argument.length} ${argument.toString('latin1')}`;
  }
  return id;
}
