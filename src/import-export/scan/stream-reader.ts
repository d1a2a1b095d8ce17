/**
 * Reads a stream and its consumer groups with XINFO, XPENDING and XRANGE. It avoids exclusive ranges and
 * XINFO STREAM FULL, which older versions of Redis, Kvrocks and Pika lack or implement only in part.
 */

import type { StreamConsumer, StreamEntry, StreamGroup, StreamPending } from '../../rdb/value.js';
import type { Reply } from '../../resp/reply.js';
import { fromLatin1, toLatin1 } from '../../util/bytes.js';
import { AdaptiveBatch } from '../client/adaptive-batch.js';
import {
  replyBytes,
  replyField,
  replyItems,
  replyNumber,
  replyStrings,
  replyText,
} from '../client/reply-accessors.js';
import { formatStreamId, parseStreamId } from '../import/stream-metadata-commands.js';
import { CHUNK_LIMITS, type Piece, pieceBytes } from './piece.js';
import type { ReadConnection } from './read-connection.js';

const ID_MAX = 2n ** 128n - 1n;
const UNKNOWN_ENTRIES_READ = -1n;

export async function* readStream(server: ReadConnection, key: Buffer): AsyncGenerator<Piece, void> {
  // The groups are read first, so that they never refer to an entry that is newer than the last ID.
  const groups: StreamGroup[] = [];
  for (const group of replyItems(await server.send(['XINFO', 'GROUPS', key])))
    groups.push(await readGroup(server, key, group));
  const info = await server.send(['XINFO', 'STREAM', key]);
  const lastId = toId(replyField(info, 'last-generated-id'));
  yield { kind: 'streamGroups', groups };
  const batch = new AdaptiveBatch(CHUNK_LIMITS);
  let count = 0;
  for (let from = 1n; from <= lastId;) {
    const { size } = batch;
    const reply = await server.send([
      'XRANGE',
      key,
      formatStreamId(from),
      formatStreamId(lastId),
      'COUNT',
      size,
    ]);
    const entries = replyItems(reply).map(toEntry);
    const piece: Piece = { kind: 'streamEntries', entries };
    batch.record(entries.length, pieceBytes(piece));
    count += entries.length;
    yield piece;
    if (entries.length < size) break;
    from = entries.at(-1)!.id + 1n;
  }
  // Redis 6 does not report the counters.
  const reportedAdded = toBigInt(replyField(info, 'entries-added')) ?? 0n;
  const counters = {
    firstId: 0n,
    maxDeletedId: toId(replyField(info, 'max-deleted-entry-id')),
    entriesAdded: reportedAdded > count ? reportedAdded : BigInt(count),
  };
  yield { kind: 'streamEnd', metadata: { count, lastId, counters, groups: [] } };
}

async function readGroup(server: ReadConnection, key: Buffer, info: Reply): Promise<StreamGroup> {
  const name = replyBytes(replyField(info, 'name'))!;
  const { pending, idsByConsumer } = await readPending(server, key, name);
  const listed = replyItems(await server.send(['XINFO', 'CONSUMERS', key, name]));
  const nowMs = Math.floor(server.env.wallMs());
  const consumers = listed.map((consumer): StreamConsumer => {
    const consumerName = replyBytes(replyField(consumer, 'name'))!;
    const ids = idsByConsumer.get(toLatin1(consumerName)) ?? [];
    idsByConsumer.delete(toLatin1(consumerName));
    const seenMs = timeBefore(nowMs, replyField(consumer, 'idle')) ?? nowMs;
    return { name: consumerName, seenMs, activeMs: timeBefore(nowMs, replyField(consumer, 'inactive')), ids };
  });
  // Entries that XNACK has released have an empty consumer name, which becomes the placeholder consumer.
  for (const [owner, ids] of idsByConsumer)
    consumers.push({ name: fromLatin1(owner), seenMs: 0, activeMs: undefined, ids });
  const entriesRead = toBigInt(replyField(info, 'entries-read')) ?? UNKNOWN_ENTRIES_READ;
  return { name, lastId: toId(replyField(info, 'last-delivered-id')), entriesRead, pending, consumers };
}

async function readPending(
  server: ReadConnection,
  key: Buffer,
  group: Buffer,
): Promise<{ pending: StreamPending[]; idsByConsumer: Map<string, bigint[]> }> {
  const pending: StreamPending[] = [];
  const idsByConsumer = new Map<string, bigint[]>();
  const count = CHUNK_LIMITS.max;
  for (let from = 0n; from <= ID_MAX; from = pending.at(-1)!.id + 1n) {
    const page = replyItems(await server.send(['XPENDING', key, group, formatStreamId(from), '+', count]));
    const nowMs = Math.floor(server.env.wallMs());
    for (const item of page) {
      const [idReply, consumer, idle, deliveries] = replyItems(item);
      const id = toId(idReply);
      pending.push({ id, deliveredMs: timeBefore(nowMs, idle) ?? 0, deliveries: toBigInt(deliveries)! });
      const owner = toLatin1(replyBytes(consumer)!);
      if (!idsByConsumer.has(owner)) idsByConsumer.set(owner, []);
      idsByConsumer.get(owner)!.push(id);
    }
    if (page.length < count) break;
  }
  return { pending, idsByConsumer };
}

/** Converts an idle time to a timestamp. Returns undefined if the idle time is missing or negative. */
function timeBefore(nowMs: number, idle: Reply | undefined): number | undefined {
  const idleMs = replyNumber(idle) ?? -1;
  return idleMs < 0 ? undefined : Math.max(0, nowMs - idleMs);
}

function toEntry(reply: Reply): StreamEntry {
  const [id, fields] = replyItems(reply);
  return { id: toId(id), fieldsAndValues: replyStrings(fields) };
}

function toId(reply: Reply | undefined): bigint {
  return parseStreamId(replyText(reply) ?? '0-0');
}

function toBigInt(reply: Reply | undefined): bigint | undefined {
  return reply?.kind === 'integer' ? BigInt(reply.value) : undefined;
}
