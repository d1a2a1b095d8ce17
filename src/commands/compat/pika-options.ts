/** The arguments and replies that Pika's scan commands for keys and for hash fields have in common. */

import { array, bulk, type Reply } from '../../resp/reply.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { type Args, CommandError } from '../core/command-spec.js';
import { NOT_AN_INTEGER, syntaxError } from '../core/errors.js';

export const EMPTY: Buffer = Buffer.alloc(0);
const LIMIT_DEFAULT = 10;

export interface PageOptions {
  readonly pattern: Buffer | undefined;
  readonly limit: number;
}

/** A range of names that includes both ends. An empty name leaves that end open. */
export interface NameRange {
  readonly low: Buffer;
  readonly high: Buffer;
  readonly isBackwards: boolean;
}

/** Parses `[MATCH pattern] [<limitKeyword> n]`, starting at argument `first`. */
export function parsePageOptions(args: Args, first: number, limitKeyword: 'count' | 'limit'): PageOptions {
  let options: PageOptions = { pattern: undefined, limit: LIMIT_DEFAULT };
  for (let at = first; at < args.length; at += 2) {
    const value = args[at + 1];
    if (value === undefined) throw syntaxError();
    if (isKeyword(args[at]!, 'match')) options = { ...options, pattern: value };
    else if (isKeyword(args[at]!, limitKeyword))
      options = { ...options, limit: Number(integerArgument(value)) };
    else throw syntaxError();
    if (options.limit < 1) throw new CommandError(NOT_AN_INTEGER);
  }
  return options;
}

/** Parses the start and the end in arguments 2 and 3. A backward range starts at its highest name. */
export function parseNameRange(args: Args, isBackwards: boolean): NameRange {
  const [low, high] = isBackwards ? [args[3]!, args[2]!] : [args[2]!, args[3]!];
  if (high.length > 0 && low.compare(high) > 0)
    throw new CommandError('ERR the start of the range is past its end');
  return { low, high, isBackwards };
}

/** `next` is the start of the next page, and is empty after the last page. */
export function pageReply(next: Buffer, items: readonly Reply[]): Reply {
  return array([bulk(next), array(items)]);
}

/**
 * Where names are in hash order, a name cannot mark the start of the next page. An opaque token that contains
 * a SCAN or HSCAN cursor takes its place.
 */
const TOKEN_PREFIX = 'talus:cursor:';
const TOKEN = new RegExp(`^${TOKEN_PREFIX}(\\d{1,15})$`);

export function cursorToToken(cursor: string): Buffer {
  return cursor === '0' ? EMPTY : Buffer.from(TOKEN_PREFIX + cursor);
}

/** Returns undefined if `start` is not a token. */
export function tokenToCursor(start: Buffer): string | undefined {
  return TOKEN.exec(start.toString('latin1'))?.[1];
}
