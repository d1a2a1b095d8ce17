/** What XREAD and XREADGROUP are asked for. */
import { integerArgument, isWord, timeoutArgument } from '../core/arguments.js';
import { type Args, CommandError } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';

export interface ReadOptions {
  /** How long to wait for entries where there are none; undefined: not at all. */
  readonly blockMs: number | undefined;
  /** Where the keys begin among the arguments. */
  readonly keysAt: number;
  /** Entries wanted of each stream. */
  readonly count: number;
  readonly keys: readonly Buffer[];
  /** After which to read; one a key. */
  readonly after: readonly Buffer[];
  readonly group: { readonly name: Buffer; readonly consumer: Buffer } | undefined;
  readonly isAcknowledged: boolean;
}

const forGroups = (option: string): string =>
  `ERR The ${option} option is only supported by XREADGROUP. You called XREAD instead.`;

/** The options of XREAD and XREADGROUP. */
export function readOptions(args: Args, name: 'xread' | 'xreadgroup'): ReadOptions {
  const isGroup = name === 'xreadgroup';
  let count = 0;
  let blockMs: number | undefined;
  let group: ReadOptions['group'];
  let isAcknowledged = false;
  for (let at = 1; at < args.length; at++) {
    const word = args[at]!;
    const left = args.length - at - 1;
    if (isWord(word, 'block') && left > 0) blockMs = timeoutArgument(args[++at]!);
    else if (isWord(word, 'count') && left > 0) count = Number(integerArgument(args[++at]!));
    else if (isWord(word, 'streams') && left > 0) {
      const { keys, after } = namedStreams(args.slice(at + 1), name);
      if (isGroup && group === undefined) throw new CommandError('ERR Missing GROUP option for XREADGROUP');
      const most = count > 0 ? count : Number.POSITIVE_INFINITY;
      return { blockMs, keysAt: at + 1, count: most, keys, after, group, isAcknowledged };
    } else if (isWord(word, 'group') && left > 1) {
      if (!isGroup) throw new CommandError(forGroups('GROUP'));
      group = { name: args[at + 1]!, consumer: args[at + 2]! };
      at += 2;
    } else if (isWord(word, 'noack')) {
      if (!isGroup) throw new CommandError(forGroups('NOACK'));
      isAcknowledged = true;
    } else throw syntaxError();
  }
  throw syntaxError();
}

function namedStreams(words: Args, name: 'xread' | 'xreadgroup'): Pick<ReadOptions, 'keys' | 'after'> {
  if (words.length % 2 !== 0) {
    const sign = name === 'xreadgroup' ? '>' : '$';
    throw new CommandError(
      `ERR Unbalanced '${name}' list of streams: for each stream key an ID or '${sign}' must be specified.`,
    );
  }
  return { keys: words.slice(0, words.length / 2), after: words.slice(words.length / 2) };
}
