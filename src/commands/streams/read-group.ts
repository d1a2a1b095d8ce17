/**
 * XREADGROUP, which delivers a stream's new entries to one consumer of a group, or redelivers the entries
 * that the consumer has received but not acknowledged. With CLAIM, the new entries are preceded by idle
 * pending entries of any consumer.
 */
import { STREAMS_8_LEVEL } from '../../cluster/features.js';
import { array, bulk, integer, keyed, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { Change, EditableStream, Pair, Txn } from '../../slot/model/txn.js';
import { invariant } from '../../util/assert.js';
import { elementsInRange } from '../collections/collection.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type WriteCommand } from '../core/command-spec.js';
import { quoteArg } from '../core/errors.js';
import { keys, streamKeys } from '../core/key-specs.js';
import { groupReadBlockingSpec } from './blocking-reads.js';
import { advanceEntriesRead, readExtent } from './group-lag.js';
import {
  type Consumer,
  type ConsumerGroup,
  consumerRow,
  countDelivery,
  findConsumer,
  findGroup,
  groupRow,
  notifyIfNewConsumer,
  ownedRange,
  PendingEdits,
} from './group-rows.js';
import { formatId, ID_MAX, idArgument, type StreamId } from './id.js';
import { findIdleEntries } from './idle-entries.js';
import { parseReadOptions, type ReadOptions } from './read-options.js';
import { entriesBetween, entryKey, entryReply, openStream, rowEntryId } from './storage-format.js';

/**
 * Represents the special ID `>`. No entry can follow the maximum ID, so that value is free for this purpose.
 */
const NEW_ENTRIES = ID_MAX;

function meaninglessIdError(sign: '$' | '+'): CommandError {
  return new CommandError(
    `ERR The ${sign} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The ${sign} ID would just return an empty result set.`,
  );
}

const xreadgroup = {
  name: 'xreadgroup',
  summary: 'Returns new or historical messages from a stream for a consumer in a group.',
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity:
    'O(M*log(N)) for each stream, with M being the number of elements returned. CLAIM also scans the pending entries of the group.',
  arity: -7,
  ...flagsAndCategories(['stream', 'blocking'], ['write', 'blocking']),
  keys: keys(streamKeys(4)),
  optionsLevel: (args: Args) =>
    parseReadOptions(args, 'xreadgroup').minIdleMs === undefined ? 2 : STREAMS_8_LEVEL,
  blocking: groupReadBlockingSpec,
  validate: (args: Args) => void parseReadOptions(args, 'xreadgroup'),
  write(txn, args, { nowMs, featureLevel }) {
    const options = parseReadOptions(args, 'xreadgroup');
    txn.prefetch(options.keys);
    const after = options.keys.map((key, i) =>
      parseStartId(txn, key, options.group!.name, options.after[i]!, featureLevel),
    );
    const results = options.keys.flatMap((key, i): [Reply, Reply][] => {
      const stream = txn.editStream(key);
      notifyIfNewConsumer(txn, key, stream, options.group!.name, options.group!.consumer);
      const entries = new GroupRead(stream, options, nowMs, featureLevel).read(after[i]!);
      return entries === undefined ? [] : [[bulk(key), array(entries)]];
    });
    return results.length === 0 ? NULL_ARRAY : keyed(results);
  },
} as const satisfies WriteCommand;

function parseStartId(txn: Txn, key: Buffer, group: Buffer, after: Buffer, featureLevel: number): StreamId {
  const stream = openStream(txn, key);
  if (stream === undefined || findGroup(stream, group) === undefined) {
    throw new CommandError(
      `NOGROUP No such key '${quoteArg(key)}' or consumer group '${quoteArg(group)}' in XREADGROUP with GROUP option`,
    );
  }
  if (isKeyword(after, '$')) throw meaninglessIdError('$');
  if (isKeyword(after, '+') && featureLevel >= STREAMS_8_LEVEL) throw meaninglessIdError('+');
  return isKeyword(after, '>') ? NEW_ENTRIES : idArgument(after);
}

/** Formats an entry for a call with CLAIM, which adds its idle time and its number of earlier deliveries. */
function claimReply(entry: Pair, idleMs: number, deliveries: bigint): Reply {
  const reply = entryReply(entry);
  invariant(reply.kind === 'array', 'stream entry reply is not an array');
  return array([...reply.items, integer(idleMs), integer(deliveries)]);
}

/** Runs XREADGROUP on one of its streams. */
class GroupRead {
  private readonly group: ConsumerGroup;
  private readonly consumer: Consumer;
  private readonly edits: PendingEdits;

  constructor(
    private readonly stream: EditableStream,
    private readonly options: ReadOptions,
    private readonly nowMs: number,
    private readonly featureLevel: number,
  ) {
    const { name, consumer } = options.group!;
    this.group = findGroup(stream, name)!;
    const existing = findConsumer(stream, name, consumer);
    this.consumer = { name: consumer, seenMs: nowMs, activeMs: existing?.activeMs };
    this.edits = new PendingEdits(stream.rows, name);
  }

  /**
   * Returns the entries to deliver, or undefined if there are no new entries and the stream is omitted from
   * the reply.
   */
  read(after: StreamId): readonly Reply[] | undefined {
    return after === NEW_ENTRIES ? this.readNew() : this.readPending(after);
  }

  private readNew(): readonly Reply[] | undefined {
    const { options, group, consumer, nowMs } = this;
    const { minIdleMs } = options;
    const claimed = minIdleMs === undefined ? [] : this.claimIdle(minIdleMs);
    const entries = this.entriesAfter(group.lastId, options.count - claimed.length);
    const changes = entries.length === 0 ? [] : [this.deliver(entries.map(rowEntryId))];
    const isActive = claimed.length > 0 || (entries.length > 0 && !options.noAck);
    this.finish(isActive ? { ...consumer, activeMs: nowMs } : consumer, changes);
    if (claimed.length + entries.length === 0) return undefined;
    if (minIdleMs === undefined) return entries.map(entryReply);
    return claimed.concat(entries.map((entry) => claimReply(entry, 0, 0n)));
  }

  /** Transfers idle entries to this consumer. They stay pending even with NOACK. */
  private claimIdle(minIdleMs: number): readonly Reply[] {
    const { stream, edits, group, consumer, nowMs } = this;
    const idle = findIdleEntries(stream, { group: group.name, minIdleMs, count: this.options.count, nowMs });
    edits.load(idle.map(({ id }) => id));
    return idle.map(({ id, value, idleMs, deliveries }) => {
      edits.set(id, {
        consumer: consumer.name,
        deliveredMs: nowMs,
        deliveries: countDelivery(deliveries, this.featureLevel),
      });
      return claimReply({ key: entryKey(id), value }, idleMs, deliveries);
    });
  }

  /** Records the delivery of new entries, and returns the change that advances the group past them. */
  private deliver(ids: readonly StreamId[]): Change {
    const { stream, group, consumer, nowMs } = this;
    const entriesRead = advanceEntriesRead(readExtent(stream), group, ids, this.featureLevel);
    // After XGROUP SETID, some entries may already be pending. They are transferred to this consumer.
    if (!this.options.noAck)
      this.edits.setAll(ids, { consumer: consumer.name, deliveredMs: nowMs, deliveries: 1n });
    return groupRow({ ...group, lastId: ids.at(-1)!, entriesRead });
  }

  private entriesAfter(last: StreamId, count: number): readonly Pair[] {
    if (last === ID_MAX || count === 0) return [];
    const { from, to } = entriesBetween(this.stream, { from: last + 1n, to: ID_MAX });
    return [...elementsInRange(this.stream.rows, { from, to: Math.min(to, from + count) })];
  }

  private readPending(after: StreamId): readonly Reply[] {
    const { stream, edits, group, consumer, nowMs } = this;
    const { from, to } = ownedRange(stream, group.name, consumer.name, { from: after + 1n, to: ID_MAX });
    const range = { from, to: Math.min(to, from + this.options.count) };
    const ids = [...elementsInRange(stream.rows, range)].map(rowEntryId);
    edits.load(ids);
    const values = stream.rows.getAll(ids.map(entryKey));
    const replies = ids.map((id, i) => {
      const value = values[i];
      // The entry was deleted or trimmed, but still has to be acknowledged.
      if (value === undefined) return array([bulk(formatId(id)), NULL_ARRAY]);
      const pending = edits.get(id)!;
      edits.set(id, {
        ...pending,
        deliveredMs: nowMs,
        deliveries: countDelivery(pending.deliveries, this.featureLevel),
      });
      return entryReply({ key: entryKey(id), value });
    });
    this.finish(consumer, []);
    return replies;
  }

  private finish(consumer: Consumer, changes: readonly Change[]): void {
    this.stream.write([...changes, consumerRow(this.group.name, consumer), ...this.edits.changes()]);
  }
}

export const streamReadGroupCommands = [xreadgroup] as const;
