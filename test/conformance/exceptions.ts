/**
 * The known differences between Talus and Debian's Redis, each with its reason. The command definitions
 * follow Redis 7.4, and Debian has 7.0.15.
 */

import { hashExpiryCommands } from '../../src/commands/hashes/field-expiry.js';
import { jsonCommands } from '../../src/commands/json/json.js';
import { bloomCommands } from '../../src/commands/probabilistic/bloom-commands.js';
import { countMinCommands } from '../../src/commands/probabilistic/count-min-commands.js';
import { cuckooCommands } from '../../src/commands/probabilistic/cuckoo-commands.js';
import { tdigestCommands } from '../../src/commands/probabilistic/tdigest-commands.js';
import { topKCommands } from '../../src/commands/probabilistic/topk-commands.js';
import { searchCommands } from '../../src/commands/search/search-commands.js';
import { suggestionCommands } from '../../src/commands/search/suggestion-commands.js';
import { sentinelCommand } from '../../src/commands/server/sentinel.js';
import { streamDeleteCommands } from '../../src/commands/streams/delete.js';
import { streamIdempotenceCommands } from '../../src/commands/streams/idempotence.js';
import { streamNackCommands } from '../../src/commands/streams/nack.js';

const NEWER = 'came with Redis 7.2';
/** Corpus lines whose replies may differ, by prefix. They still run on both sides. */
const LINES: readonly (readonly [prefix: string, reason: string])[] = [
  [
    'command getkeys foo',
    'Redis 7.0 wants four words at least, 7.2 three: it then gets to "Invalid command specified"',
  ],
  ['command getkeys ping', 'as above'],

  ['object idletime s', 'Redis counts seconds, which may be one by now'],
  ['lpos m c rank -9223372036854775808', 'refused since Redis 7.2'],
  ['zrank z a withscore', NEWER],
  ['zrevrank z a withscore', NEWER],
  ['client setinfo', NEWER],
  ['xread streams s t 0', 'the words of Redis 7.2'],
  ['xreadgroup group g c streams s t >', 'the words of Redis 7.2'],
  ['xsetid s 4', 'refused since Redis 7.2'],
  ['xsetid s 18', 'refused since Redis 7.2'],
  ['xadd s 8-* a 1', 'Redis 7.0 takes the last id of a millisecond for too large an entry'],
  ['client no-touch', NEWER],
  ...['bitcount none 0', 'bitcount none x y', 'bitcount l 0', 'bitpos none 1 x'].map(
    (line) => [line, 'Redis 7.4 checks the arguments before the key (corpus-redis-8.ts)'] as const,
  ),
  ['module list', "Debian's Redis has no modules (test/node/info.test.ts)"],
];

/** Returns the reason why the line's replies may differ, or undefined if they must match. */
export function exceptionFor(line: string): string | undefined {
  return LINES.find(([prefix]) => line.startsWith(prefix))?.[1];
}

/** Commands whose COMMAND INFO may differ. */
export const commandExceptions: ReadonlyMap<string, string> = new Map([
  ['client|no-touch', NEWER],
  ['waitaof', NEWER],
  ['client|setinfo', NEWER],
  ...[
    'cas',
    'cad',
    'pksetexat',
    'scanx',
    'pkscanrange',
    'pkrscanrange',
    'hscanx',
    'pkhscanrange',
    'pkhrscanrange',
  ].map((name) => [name, 'from Kvrocks or Pika'] as const),
  ...['delifeq', 'delex', 'digest', 'msetex', 'increx'].map(
    (name) => [name, 'of Redis 8 or Valkey 9'] as const,
  ),
  ...[
    ...hashExpiryCommands,
    ...streamDeleteCommands,
    ...streamNackCommands,
    ...streamIdempotenceCommands,
  ].map(({ name }) => [name, 'of Redis 7.4 or 8'] as const),
  ...[...bloomCommands, ...cuckooCommands, ...countMinCommands, ...topKCommands, ...tdigestCommands].map(
    ({ name }) => [name, 'of Redis 8'] as const,
  ),
  ...[...searchCommands, ...suggestionCommands].map(
    ({ name }) => [name, 'of Redis 8; see test/search/'] as const,
  ),
  ...jsonCommands.map(({ name }) => [name, 'of Redis 8; see documents.test.ts'] as const),
  ...['hotkeys', 'hotkeys|get', 'hotkeys|help', 'hotkeys|reset', 'hotkeys|start', 'hotkeys|stop'].map(
    (name) => [name, 'of Redis 8'] as const,
  ),
  ...[sentinelCommand, ...sentinelCommand.subcommands!].map(
    ({ name }) => [name, 'only Redis Sentinel has it (test/node/sentinel.test.ts)'] as const,
  ),
  ['cluster|slot-stats', 'of Redis 8'],
  ['config|rewrite', 'refused: nodes have configuration files of their own'],
  ['acl|load', 'refused: the cluster keeps its users by itself'],
  ['acl|save', 'as above'],
  ...['save', 'bgsave', 'lastsave'].map(
    (name) => [name, 'depends on time (test/node/saves.test.ts)'] as const,
  ),
  ['memory|stats', "tells of the node's memory what there is to tell"],
  ['monitor', 'has no reply but what others do'],
  ['talus.range', 'our own (test/cluster/range-table.long.ts)'],
  ['sync', 'answers with an RDB, which is no reply (test/transfer/redis-cli.test.ts)'],
  ['psync', 'refused: no Redis can follow a table'],
  ['replconf', 'what comes before SYNC'],
  ['script|debug', 'refused: scripts run on all replicas'],
  ['cluster|shards', 'flag `loading` since Redis 7.2'],
  ['cluster|slots', 'flag `loading` since Redis 7.2'],
  ['zrank', 'arity 3 in Redis 7.0, -3 since 7.2 (WITHSCORE)'],
  ['zrevrank', 'as above'],
  ['watch', 'a slot answers with a word that the connection keeps for EXEC (test/node/session.test.ts)'],
  ['wait', 'flag `noscript` in Redis 7.0, `blocking` and its category since 7.2'],
  ...['blmove', 'blpop', 'brpop', 'brpoplpush', 'bzpopmax', 'bzpopmin'].map(
    (name) => [name, 'flag `noscript` until Redis 7.0'] as const,
  ),
  ['command|getkeys', 'arity -4 in Redis 7.0, -3 since 7.2'],
  ['command|getkeysandflags', 'as above'],
]);
