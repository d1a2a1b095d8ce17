/** FT.CONFIG. Like CONFIG SET, it changes only the client's node, until that node stops. */

import { CommandError } from '../../commands/core/command-spec.js';
import { globMatches } from '../../commands/util/glob.js';
import { array, either, latin1, OK, type Reply } from '../../resp/reply.js';
import { fromLatin1 } from '../../util/bytes.js';
import { type ArgumentReader, quote } from '../arguments.js';
import type { Coordinator } from '../coordinator.js';
import { AFFIX_LENGTH_MIN } from '../query/patterns.js';
import { namedMap } from './info.js';
import { DIALECT_MAX, parseScorer, parseTimeout, type QuerySettings, RESULTS_MAX } from './query-options.js';

export async function config({ settings }: Coordinator, input: ArgumentReader): Promise<Reply> {
  const [action, name] = [input.keyword('subcommand'), input.keyword('option')];
  if (action !== 'GET' && action !== 'SET') throw new CommandError(`Unknown subcommand \`${quote(action)}\``);
  const change = action === 'SET' ? parseChange(settings, name, input) : undefined;
  if (input.hasMore) throw input.unknownArgument();
  if (change === undefined) return settingsReply(settings, fromLatin1(name));
  Object.assign(settings, change);
  return OK;
}

function valuesOf({ dialect, timeoutMs, scorer = 'BM25STD' }: QuerySettings): ReadonlyMap<string, string> {
  return new Map([
    ['DEFAULT_DIALECT', String(dialect)],
    ['DEFAULT_SCORER', scorer],
    ['TIMEOUT', String(timeoutMs)],
    ['ON_TIMEOUT', 'fail'],
    ['MINPREFIX', String(AFFIX_LENGTH_MIN)],
    ['MAXSEARCHRESULTS', String(RESULTS_MAX)],
  ]);
}

function parseChange(settings: QuerySettings, name: string, input: ArgumentReader): Partial<QuerySettings> {
  if (name === 'DEFAULT_DIALECT') return { dialect: input.integer(name, 1, DIALECT_MAX) };
  if (name === 'DEFAULT_SCORER') return { scorer: parseScorer(input) };
  if (name === 'TIMEOUT') return { timeoutMs: parseTimeout(input) };
  const fixed = valuesOf(settings).get(name);
  if (fixed === undefined) throw new CommandError(`Invalid option \`${quote(name)}\``);
  if (input.text(name).toLowerCase() === fixed) return {};
  throw new CommandError(`ERR ${name} cannot be changed from ${fixed}`);
}

function settingsReply(settings: QuerySettings, pattern: Buffer): Reply {
  const found = [...valuesOf(settings)].filter(([name]) => globMatches(pattern, fromLatin1(name)));
  return either(
    array(found.map((pair) => array(pair.map(latin1)))),
    namedMap(found.map(([name, value]) => [name, latin1(value)])),
  );
}
