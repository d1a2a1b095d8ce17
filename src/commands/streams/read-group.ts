/**
 * XREADGROUP: new entries of streams for one consumer of a group, or those that it was given before and has not acknowledged.
 */
import { STREAMS_8_LEVEL } from '../../cluster/features.js';
import { array, bulk, keyed, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { Change, EditableStream, Pair, Txn } from '../../slot/model/txn.js';
import { within } from '../collections/collection.js';
import { isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type WriteRow } from '../core/command-spec.js';
import { quoted } from '../core/errors.js';
import { keys, keysOfStreams } from '../core/key-specs.js';
import { groupReadWaits } from './blocking-reads.js';
import { countRead, extentOf } from './group-lag.js';
import {
  type Consumer,
  consumerAt,
  consumerRow,
  countDelivery,
  type Group,
  groupAt,
  groupRow,
  ownedRange,
  PendingEdits,
  tellIfNew,
} from './group-rows.js';
import { ID_MAX, idArgument, idText, type StreamId } from './id.js';
import { type ReadOptions, readOptions } from './read-options.js';
import { entriesBetween, entryKey, entryReply, idOfRow, streamAt } from './storage-format.js';

/** `>`, as an id that no entry can follow. */
const NEW_ENTRIES = ID_MAX;

function meaninglessId(sign: '$' | '+'): CommandError {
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
  complexity: 'O(M*log(N)) for each stream, with M being the number of elements returned.',
  arity: -7,
  ...traits(['stream', 'blocking'], ['write', 'blocking']),
  keys: keys(keysOfStreams(4)),
  waits: groupReadWaits,
  validate: (args: Args) => void readOptions(args, 'xreadgroup'),
  write(txn, args, { nowMs, rules }) {
    const options = readOptions(args, 'xreadgroup');
    txn.prefetch(options.keys);
    const after = options.keys.map((key, i) =>
      afterArgument(txn, key, options.group!.name, options.after[i]!, rules),
    );
    const found = options.keys.flatMap((key, i): [Reply, Reply][] => {
      const stream = txn.editStream(key);
      tellIfNew(txn, key, stream, options.group!.name, options.group!.consumer);
      const entries = new GroupRead(stream, options, nowMs, rules).read(after[i]!);
      return entries === undefined ? [] : [[bulk(key), array(entries)]];
    });
    return found.length === 0 ? NULL_ARRAY : keyed(found);
  },
} as const satisfies WriteRow;

function afterArgument(txn: Txn, key: Buffer, group: Buffer, after: Buffer, rules: number): StreamId {
  const stream = streamAt(txn, key);
  if (stream === undefined || groupAt(stream, group) === undefined) {
    throw new CommandError(
      `NOGROUP No such key '${quoted(key)}' or consumer group '${quoted(group)}' in XREADGROUP with GROUP option`,
    );
  }
  if (isWord(after, '$')) throw meaninglessId('$');
  if (isWord(after, '+') && rules >= STREAMS_8_LEVEL) throw meaninglessId('+');
  return isWord(after, '>') ? NEW_ENTRIES : idArgument(after);
}

/** One stream's part of the command. */
class GroupRead {
  private readonly group: Group;
  private readonly consumer: Consumer;
  private readonly edits: PendingEdits;

  constructor(
    private readonly stream: EditableStream,
    private readonly options: ReadOptions,
    private readonly nowMs: number,
    private readonly rules: number,
  ) {
    const { name, consumer } = options.group!;
    this.group = groupAt(stream, name)!;
    const known = consumerAt(stream, name, consumer);
    this.consumer = { name: consumer, seenMs: nowMs, activeMs: known?.activeMs };
    this.edits = new PendingEdits(stream.rows, name);
  }

  /** undefined: there is nothing new, so the stream isn't named in the reply. */
  read(after: StreamId): readonly Reply[] | undefined {
    return after === NEW_ENTRIES ? this.readNew() : this.readAgain(after);
  }

  private readNew(): readonly Reply[] | undefined {
    const { stream, group, consumer, nowMs } = this;
    const entries = this.entriesAfter(group.lastId);
    if (entries.length === 0) {
      this.finish(consumer, []);
      return undefined;
    }
    const ids = entries.map(idOfRow);
    const entriesRead = countRead(extentOf(stream), group, ids, this.rules);
    const moved = groupRow({ ...group, lastId: ids.at(-1)!, entriesRead });
    if (this.options.isAcknowledged) {
      this.finish(consumer, [moved]);
    } else {
      // After XGROUP SETID some may be pending already: they change hands.
      this.edits.load(ids);
      for (const id of ids) {
        this.edits.set(id, { consumer: consumer.name, deliveredMs: nowMs, deliveries: 1n });
      }
      this.finish({ ...consumer, activeMs: nowMs }, [moved]);
    }
    return entries.map(entryReply);
  }

  private entriesAfter(last: StreamId): readonly Pair[] {
    if (last === ID_MAX) return [];
    const { from, to } = entriesBetween(this.stream, { from: last + 1n, to: ID_MAX });
    return [...within(this.stream.rows, { from, to: Math.min(to, from + this.options.count) })];
  }

  private readAgain(after: StreamId): readonly Reply[] {
    const { stream, edits, group, consumer, nowMs } = this;
    const { from, to } = ownedRange(stream, group.name, consumer.name, { from: after + 1n, to: ID_MAX });
    const range = { from, to: Math.min(to, from + this.options.count) };
    const ids = [...within(stream.rows, range)].map(idOfRow);
    edits.load(ids);
    const values = stream.rows.getAll(ids.map(entryKey));
    const replies = ids.map((id, i) => {
      const value = values[i];
      // Deleted or trimmed, but still to be acknowledged.
      if (value === undefined) return array([bulk(idText(id)), NULL_ARRAY]);
      const pending = edits.get(id)!;
      edits.set(id, {
        ...pending,
        deliveredMs: nowMs,
        deliveries: countDelivery(pending.deliveries, this.rules),
      });
      return entryReply({ key: entryKey(id), value });
    });
    this.finish(consumer, []);
    return replies;
  }

  private finish(consumer: Consumer, changes: readonly Change[]): void {
    this.stream.write([...this.edits.changes(), ...changes, consumerRow(this.group.name, consumer)]);
  }
}

export const streamReadGroupRows = [xreadgroup] as const;
