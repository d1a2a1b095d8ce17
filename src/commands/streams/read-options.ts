/** Parses the arguments of XREAD and XREADGROUP. */
import { integerArgument, isKeyword, timeoutArgument } from '../core/arguments.js';
import { type Args, CommandError } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';

export interface ReadOptions {
  /** How long to block if there are no entries. Undefined if the call does not block. */
  readonly blockMs: number | undefined;
  /** The index of the first key among the arguments. */
  readonly keysIndex: number;
  /** The maximum number of entries to return per stream. */
  readonly count: number;
  readonly keys: readonly Buffer[];
  /** For each key, the ID after which to read. */
  readonly after: readonly Buffer[];
  readonly group: { readonly name: Buffer; readonly consumer: Buffer } | undefined;
  readonly noAck: boolean;
  /** With CLAIM, the time for which a pending entry must have been idle to be claimed. */
  readonly minIdleMs: number | undefined;
}

const groupOnlyMessage = (option: string): string =>
  `ERR The ${option} option is only supported by XREADGROUP. You called XREAD instead.`;

/** Parses the options of XREAD or XREADGROUP. Unless `allowsClaim` is set, CLAIM is an unknown option. */
export function parseReadOptions(args: Args, name: 'xread' | 'xreadgroup', allowsClaim = true): ReadOptions {
  const isGroup = name === 'xreadgroup';
  let count = 0;
  let blockMs: number | undefined;
  let group: ReadOptions['group'];
  let noAck = false;
  let minIdleMs: number | undefined;
  for (let at = 1; at < args.length; at++) {
    const keyword = args[at]!;
    const remaining = args.length - at - 1;
    if (isKeyword(keyword, 'block') && remaining > 0) blockMs = timeoutArgument(args[++at]!);
    else if (isKeyword(keyword, 'count') && remaining > 0) count = Number(integerArgument(args[++at]!));
    else if (isKeyword(keyword, 'streams') && remaining > 0) {
      const { keys, after } = splitKeysAndIds(args.slice(at + 1), name);
      if (isGroup && group === undefined) throw new CommandError('ERR Missing GROUP option for XREADGROUP');
      const limit = count > 0 ? count : Number.POSITIVE_INFINITY;
      return { blockMs, keysIndex: at + 1, count: limit, keys, after, group, noAck, minIdleMs };
    } else if (isKeyword(keyword, 'group') && remaining > 1) {
      if (!isGroup) throw new CommandError(groupOnlyMessage('GROUP'));
      group = { name: args[at + 1]!, consumer: args[at + 2]! };
      at += 2;
    } else if (isKeyword(keyword, 'noack')) {
      if (!isGroup) throw new CommandError(groupOnlyMessage('NOACK'));
      noAck = true;
    } else if (allowsClaim && isKeyword(keyword, 'claim') && remaining > 0) {
      if (!isGroup) throw new CommandError(groupOnlyMessage('CLAIM'));
      minIdleMs = minIdleArgument(args[++at]!);
    } else throw syntaxError();
  }
  throw syntaxError();
}

function minIdleArgument(arg: Buffer): number {
  const minIdleMs = Number(integerArgument(arg, 'ERR min-idle-time is not an integer or out of range'));
  if (minIdleMs < 0) throw new CommandError('ERR min-idle-time must be a positive integer');
  return minIdleMs;
}

function splitKeysAndIds(
  streamArgs: Args,
  name: 'xread' | 'xreadgroup',
): Pick<ReadOptions, 'keys' | 'after'> {
  if (streamArgs.length % 2 !== 0) {
    const sign = name === 'xreadgroup' ? '>' : '$';
    throw new CommandError(
      `ERR Unbalanced '${name}' list of streams: for each stream key an ID or '${sign}' must be specified.`,
    );
  }
  return { keys: streamArgs.slice(0, streamArgs.length / 2), after: streamArgs.slice(streamArgs.length / 2) };
}
