/**
 * XREAD: what came after given ids, of several streams at once.
 */
import { array, bulk, keyed, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { Stream, View } from '../../slot/model/txn.js';
import { within } from '../collections/collection.js';
import { isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type ReadRow } from '../core/command-spec.js';
import { keys, keysOfStreams } from '../core/key-specs.js';
import { readWaits } from './blocking-reads.js';
import { ID_MAX, idArgument, type StreamId } from './id.js';
import { readOptions } from './read-options.js';
import { beforeLastEntry, entriesBetween, entryReply, headOf, streamAt } from './storage-format.js';

const xread = {
  name: 'xread',
  summary: 'Returns messages from multiple streams with IDs greater than the ones requested.',
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)+M) for each stream, with M being the number of elements returned.',
  arity: -4,
  ...traits(['stream', 'blocking'], ['readonly', 'blocking']),
  keys: keys(keysOfStreams(1)),
  optionsLevel: (args: Args) => (readOptions(args, 'xread').after.some((id) => isWord(id, '+')) ? 7 : 2),
  waits: readWaits,
  validate: (args: Args) => void readOptions(args, 'xread'),
  read(view, args) {
    const { keys, after, count } = readOptions(args, 'xread');
    view.prefetch(keys);
    const wanted = keys.map((key, i) => wantedOf(view, key, after[i]!));
    const found = wanted.flatMap(({ key, stream, last }): [Reply, Reply][] => {
      const entries = stream === undefined ? [] : entriesAfter(stream, last, count);
      return entries.length === 0 ? [] : [[bulk(key), array(entries)]];
    });
    return found.length === 0 ? NULL_ARRAY : keyed(found);
  },
} as const satisfies ReadRow;

interface Wanted {
  readonly key: Buffer;
  readonly stream: Stream | undefined;
  readonly last: StreamId;
}

function wantedOf(view: View, key: Buffer, after: Buffer): Wanted {
  const stream = streamAt(view, key);
  if (isWord(after, '$')) return { key, stream, last: stream === undefined ? 0n : headOf(stream).lastId };
  if (isWord(after, '+')) return { key, stream, last: stream === undefined ? 0n : beforeLastEntry(stream) };
  if (isWord(after, '>')) {
    throw new CommandError(
      'ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.',
    );
  }
  return { key, stream, last: idArgument(after) };
}

function entriesAfter(stream: Stream, last: StreamId, count: number): Reply[] {
  if (last === ID_MAX) return [];
  const { from, to } = entriesBetween(stream, { from: last + 1n, to: ID_MAX });
  return [...within(stream.rows, { from, to: Math.min(to, from + count) })].map(entryReply);
}

export const streamReadRows = [xread] as const;
