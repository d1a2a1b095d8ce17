/**
 * XREAD and XREADGROUP with BLOCK: what they wait for.
 *
 * All who read a stream by themselves get what comes; the consumers of a group share it. A group that is gone, with its stream or without,
 * is told to its consumers, who would wait for ever.
 */
import type { Reply } from '../../resp/reply.js';
import type { Stream, View } from '../../slot/model/txn.js';
import { isWord } from '../core/arguments.js';
import type { NowArguments, Waits } from '../core/blocking-spec.js';
import type { Args } from '../core/key-specs.js';
import { groupAt } from './group-rows.js';
import { ID_MAX, idArgument, type StreamId } from './id.js';
import { type ReadOptions, readOptions } from './read-options.js';
import { beforeLastEntry, entriesBetween } from './storage-format.js';

/** A reader without COUNT takes all that there is. */
const ALL = 2 ** 40;

/** `$`: what comes from now on. */
const lastIds: NowArguments = {
  keys(args) {
    const { keys, after } = readOptions(args, 'xread');
    return keys.filter((_, at) => isWord(after[at]!, '$'));
  },
  question: (key) => [Buffer.from('xinfo'), Buffer.from('stream'), key],
  put(args, answers) {
    const { keys, keysAt } = readOptions(args, 'xread');
    const left = answers.values();
    const put = [...args];
    for (let at = keysAt + keys.length; at < args.length; at++)
      if (isWord(args[at]!, '$')) put[at] = lastIdIn(left.next().value!);
    return put;
  },
};

/** An error is that of a missing stream, or one that the command will meet itself. */
function lastIdIn(reply: Reply): Buffer {
  const found = reply.kind === 'map' ? reply.entries.find(([name]) => isNamed(name)) : undefined;
  return found?.[1].kind === 'bulk' ? found[1].bytes : Buffer.from('0-0');
}

function isNamed(name: Reply): boolean {
  return name.kind === 'bulk' && name.bytes.toString() === 'last-generated-id';
}

function countAfter(stream: Stream, last: StreamId): number {
  if (last === ID_MAX) return 0;
  const { from, to } = entriesBetween(stream, { from: last + 1n, to: ID_MAX });
  return to - from;
}

function forKeys(name: 'xread' | 'xreadgroup'): NonNullable<Waits['forKeys']> {
  return (args, places) => {
    const { keys, after, keysAt } = readOptions(args, name);
    const own = (words: readonly Buffer[]): Buffer[] => places.map((place) => words[place]!);
    return [...args.slice(0, keysAt), ...own(keys), ...own(after)];
  };
}

export const readWaits: Waits = {
  timeoutMs: (args) => readOptions(args, 'xread').blockMs,
  queue: () => 'entries',
  takes: () => 0,
  stock(view, args, key) {
    if (view.get(key)?.kind !== 'stream') return 0;
    const { keys, after } = readOptions(args, 'xread');
    const id = after[keys.findIndex((each) => each.equals(key))]!;
    const stream = view.stream(key);
    return countAfter(stream, isWord(id, '+') ? beforeLastEntry(stream) : idArgument(id));
  },
  now: lastIds,
  forKeys: forKeys('xread'),
};

/** A consumer that asks for entries it already has is answered at once, even if there are none. */
function waitsForNew({ after }: ReadOptions): boolean {
  return after.every((id) => isWord(id, '>'));
}

export const groupReadWaits: Waits = {
  timeoutMs(args) {
    const options = readOptions(args, 'xreadgroup');
    return waitsForNew(options) ? options.blockMs : undefined;
  },
  queue: (args) => `group ${readOptions(args, 'xreadgroup').group!.name.toString('latin1')}`,
  takes: (args) => Math.min(ALL, readOptions(args, 'xreadgroup').count),
  stock(view: View, args: Args, key: Buffer) {
    const stream = view.get(key)?.kind === 'stream' ? view.stream(key) : undefined;
    const group = stream && groupAt(stream, readOptions(args, 'xreadgroup').group!.name);
    return group === undefined ? Number.POSITIVE_INFINITY : countAfter(stream!, group.lastId);
  },
  // Also for nothing: it tells the group that its consumer is there.
  isDue: () => true,
  forKeys: forKeys('xreadgroup'),
};
