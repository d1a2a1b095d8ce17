/** XREAD, which returns the entries after a given ID from one or more streams. */
import { array, bulk, keyed, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { Stream, View } from '../../slot/model/txn.js';
import { elementsInRange } from '../collections/collection.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand } from '../core/command-spec.js';
import { keys, streamKeys } from '../core/key-specs.js';
import { readBlockingSpec } from './blocking-reads.js';
import { ID_MAX, idArgument, type StreamId } from './id.js';
import { parseReadOptions } from './read-options.js';
import {
  entriesBetween,
  entryReply,
  idBeforeLastEntry,
  openStream,
  readStreamHeader,
} from './storage-format.js';

const xread = {
  name: 'xread',
  summary: 'Returns messages from multiple streams with IDs greater than the ones requested.',
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)+M) for each stream, with M being the number of elements returned.',
  arity: -4,
  ...flagsAndCategories(['stream', 'blocking'], ['readonly', 'blocking']),
  keys: keys(streamKeys(1)),
  optionsLevel: (args: Args) =>
    parseReadOptions(args, 'xread').after.some((id) => isKeyword(id, '+')) ? 7 : 2,
  blocking: readBlockingSpec,
  validate: (args: Args) => void parseReadOptions(args, 'xread'),
  read(view, args) {
    const { keys, after, count } = parseReadOptions(args, 'xread');
    view.prefetch(keys);
    const positions = keys.map((key, i) => resolvePosition(view, key, after[i]!));
    const results = positions.flatMap(({ key, stream, last }): [Reply, Reply][] => {
      const entries = stream === undefined ? [] : entriesAfter(stream, last, count);
      return entries.length === 0 ? [] : [[bulk(key), array(entries)]];
    });
    return results.length === 0 ? NULL_ARRAY : keyed(results);
  },
} as const satisfies ReadCommand;

interface ReadPosition {
  readonly key: Buffer;
  readonly stream: Stream | undefined;
  readonly last: StreamId;
}

function resolvePosition(view: View, key: Buffer, after: Buffer): ReadPosition {
  const stream = openStream(view, key);
  if (isKeyword(after, '$'))
    return { key, stream, last: stream === undefined ? 0n : readStreamHeader(stream).lastId };
  if (isKeyword(after, '+'))
    return { key, stream, last: stream === undefined ? 0n : idBeforeLastEntry(stream) };
  if (isKeyword(after, '>')) {
    throw new CommandError(
      'ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.',
    );
  }
  return { key, stream, last: idArgument(after) };
}

function entriesAfter(stream: Stream, last: StreamId, count: number): Reply[] {
  if (last === ID_MAX) return [];
  const { from, to } = entriesBetween(stream, { from: last + 1n, to: ID_MAX });
  return [...elementsInRange(stream.rows, { from, to: Math.min(to, from + count) })].map(entryReply);
}

export const streamReadCommands = [xread] as const;
