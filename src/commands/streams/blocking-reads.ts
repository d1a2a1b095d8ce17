/**
 * The blocking behavior of XREAD and XREADGROUP with the BLOCK option.
 *
 * Every XREAD client receives each new entry, whereas the consumers of a group compete for entries. If a
 * group or its stream is deleted, its blocked consumers are woken, because they would otherwise wait forever.
 */

import type { Reply } from '../../resp/reply.js';
import type { Stream, View } from '../../slot/model/txn.js';
import { isKeyword } from '../core/arguments.js';
import type { BlockingSpec, RelativeArgs } from '../core/blocking-spec.js';
import type { Args } from '../core/key-specs.js';
import { findGroup } from './group-rows.js';
import { ID_MAX, idArgument, type StreamId } from './id.js';
import { findIdleEntries } from './idle-entries.js';
import { parseReadOptions, type ReadOptions } from './read-options.js';
import { entriesBetween, idBeforeLastEntry } from './storage-format.js';

/** A reader without COUNT consumes all available entries. */
const UNLIMITED_COUNT = 2 ** 40;

/**
 * Resolves the ID `$` to the stream's current last ID, so that the client receives exactly the entries added
 * from now on.
 */
const lastIdArgs: RelativeArgs = {
  keys(args) {
    const { keys, after } = parseReadOptions(args, 'xread');
    return keys.filter((_, at) => isKeyword(after[at]!, '$'));
  },
  queryCommand: (key) => [Buffer.from('xinfo'), Buffer.from('stream'), key],
  substitute(args, replies) {
    const { keys, keysIndex } = parseReadOptions(args, 'xread');
    const replyIterator = replies.values();
    const resolved = [...args];
    for (let at = keysIndex + keys.length; at < args.length; at++)
      if (isKeyword(args[at]!, '$')) resolved[at] = lastIdFromReply(replyIterator.next().value!);
    return resolved;
  },
};

/**
 * Extracts the last ID from an XINFO STREAM reply. An error reply yields 0-0: either the stream does not
 * exist, or the command itself will hit the same error.
 */
function lastIdFromReply(reply: Reply): Buffer {
  const field = reply.kind === 'map' ? reply.entries.find(([name]) => isLastIdField(name)) : undefined;
  return field?.[1].kind === 'bulk' ? field[1].bytes : Buffer.from('0-0');
}

function isLastIdField(name: Reply): boolean {
  return name.kind === 'bulk' && name.bytes.toString() === 'last-generated-id';
}

function countAfter(stream: Stream, last: StreamId): number {
  if (last === ID_MAX) return 0;
  const { from, to } = entriesBetween(stream, { from: last + 1n, to: ID_MAX });
  return to - from;
}

function forKeys(name: 'xread' | 'xreadgroup'): NonNullable<BlockingSpec['forKeys']> {
  return (args, keyIndexes) => {
    const { keys, after, keysIndex } = parseReadOptions(args, name);
    const select = (values: readonly Buffer[]): Buffer[] => keyIndexes.map((keyIndex) => values[keyIndex]!);
    return [...args.slice(0, keysIndex), ...select(keys), ...select(after)];
  };
}

export const readBlockingSpec: BlockingSpec = {
  timeoutMs: (args) => parseReadOptions(args, 'xread').blockMs,
  queueName: () => 'entries',
  consumeCount: () => 0,
  availableCount(view, args, key) {
    if (view.get(key)?.kind !== 'stream') return 0;
    const { keys, after } = parseReadOptions(args, 'xread');
    const id = after[keys.findIndex((candidate) => candidate.equals(key))]!;
    const stream = view.stream(key);
    return countAfter(stream, isKeyword(id, '+') ? idBeforeLastEntry(stream) : idArgument(id));
  },
  relativeArgs: lastIdArgs,
  forKeys: forKeys('xread'),
  servesAllKeys: true,
};

/**
 * Returns whether all IDs are `>`. A consumer that reads its pending entries gets a reply immediately, even
 * if there are none.
 */
function readsOnlyNew({ after }: ReadOptions): boolean {
  return after.every((id) => isKeyword(id, '>'));
}

/**
 * Describes how XREADGROUP waits. Each group has its own wait queue. A missing group reports an infinite
 * number of available entries, which wakes all of its consumers so that they get an error.
 */
export const groupReadBlockingSpec: BlockingSpec = {
  timeoutMs(args) {
    const options = parseReadOptions(args, 'xreadgroup');
    return readsOnlyNew(options) ? options.blockMs : undefined;
  },
  queueName: (args) => `group ${parseReadOptions(args, 'xreadgroup').group!.name.toString('latin1')}`,
  consumeCount: (args) => Math.min(UNLIMITED_COUNT, parseReadOptions(args, 'xreadgroup').count),
  availableCount(view: View, args: Args, key: Buffer) {
    const stream = view.get(key)?.kind === 'stream' ? view.stream(key) : undefined;
    const group = stream && findGroup(stream, parseReadOptions(args, 'xreadgroup').group!.name);
    return group === undefined ? Number.POSITIVE_INFINITY : countAfter(stream!, group.lastId);
  },
  claims: {
    minIdleMs: (args) => parseReadOptions(args, 'xreadgroup').minIdleMs,
    longestIdleMs(view, args, key, nowMs) {
      const query = {
        group: parseReadOptions(args, 'xreadgroup').group!.name,
        minIdleMs: 0,
        count: 1,
        nowMs,
      };
      const [oldest] = view.get(key)?.kind === 'stream' ? findIdleEntries(view.stream(key), query) : [];
      return oldest?.idleMs ?? Number.NEGATIVE_INFINITY;
    },
  },
  // The command always runs, even without new entries, because it registers the consumer with its group.
  isReady: () => true,
  forKeys: forKeys('xreadgroup'),
  servesAllKeys: true,
};
