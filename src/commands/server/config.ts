/**
 * CONFIG: reads and changes the settings of the node that the client is connected to.
 *
 * Settings are loaded at startup from the configuration file, flags and environment. Some can be changed at
 * runtime. Such changes last until the node stops, because Talus never writes to the configuration file.
 * The exceptions are in `table-limit-settings.ts`. RESETSTAT resets the INFO counters, but not the Prometheus metrics.
 */

import { bulk, error, map, OK, type Reply } from '../../resp/reply.js';
import { isKeyword } from '../core/arguments.js';
import { CONNECTION_FLAGS, flagsAndCategories } from '../core/command-flags.js';
import type { Args, LocalCommand } from '../core/command-spec.js';
import { SYNTAX_ERROR } from '../core/errors.js';
import { operatorOnly } from '../core/operator-only.js';
import { helpReply } from '../core/text-replies.js';
import { globMatches } from '../util/glob.js';
import type { Session } from './session.js';
import { isTableLimitSetting, parseTableLimitChange, tableLimitSettings } from './table-limit-settings.js';

const ADMIN = flagsAndCategories([], ['admin', ...CONNECTION_FLAGS]);

const get = {
  name: 'config|get',
  summary: 'Returns the effective values of configuration parameters.',
  since: '2.0.0',
  group: 'server',
  complexity: 'O(N) when N is the number of configuration parameters provided',
  arity: -3,
  ...ADMIN,
  local: getConfig,
} as const satisfies LocalCommand;

function getConfig(session: Session, args: Args): Reply {
  const patterns = args.slice(2);
  const matching = [...new Map([...session.node.config(), ...tableLimitSettings(session.tableLimit)])].filter(
    ([name]) => {
      const text = Buffer.from(name);
      return patterns.some((pattern) => globMatches(pattern, text, { ignoreCase: true }));
    },
  );
  return map(matching.map(([name, value]) => [bulk(name), bulk(value)] as const));
}

const set = {
  name: 'config|set',
  summary: 'Atomically sets configuration parameters of this node at runtime.',
  ordering: (args) =>
    args.some((arg) => isKeyword(arg, 'notify-keyspace-events')) ? { conflictsWith: 'writes' } : {},
  since: '2.0.0',
  group: 'server',
  complexity: 'O(N) when N is the number of configuration parameters provided',
  arity: -4,
  pausesPipeline: true,
  ...ADMIN,
  local: operatorOnly((session, args) => {
    if (args.length % 2 === 1) return error(SYNTAX_ERROR);
    const texts = args.slice(2).map(String);
    const settings = texts.flatMap((name, at) => (at % 2 === 0 ? [[name, texts[at + 1]!] as const] : []));
    const { tableLimit } = session;
    const limitChange = parseTableLimitChange(settings, tableLimit);
    session.node.changeSettings(settings.filter((setting) => !isTableLimitSetting(setting)));
    return limitChange === undefined ? OK : tableLimit.change(limitChange).then(() => OK);
  }),
} as const satisfies LocalCommand;

const rewrite = {
  name: 'config|rewrite',
  summary: 'Not supported: Talus never writes to the configuration file.',
  since: '2.8.0',
  group: 'server',
  complexity: 'O(1)',
  arity: 2,
  ...ADMIN,
  local: () =>
    error(
      'ERR CONFIG REWRITE is not supported: changes made with CONFIG SET last until the node stops; ' +
        'add them to the configuration file to make them permanent',
    ),
} as const satisfies LocalCommand;

const resetstat = {
  name: 'config|resetstat',
  summary: "Resets this node's INFO statistics.",
  ordering: () => ({ observes: 'all' }),
  since: '2.0.0',
  group: 'server',
  complexity: 'O(1)',
  arity: 2,
  ...ADMIN,
  local: operatorOnly((session) => {
    session.node.resetStats();
    return OK;
  }),
} as const satisfies LocalCommand;

const help = {
  name: 'config|help',
  summary: 'Returns helpful text about the different subcommands.',
  since: '5.0.0',
  group: 'server',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories([], ['loading', 'stale']),
  local: () =>
    helpReply('config', [
      'GET <pattern>',
      '    Return parameters matching the glob-like <pattern> and their values.',
      'SET <directive> <value> [<directive> <value> ...]',
      '    Atomically change settings of this node. The changes last until the node stops.',
      'RESETSTAT',
      '    Reset the statistics reported by INFO.',
      'REWRITE',
      '    Not supported. Edit the configuration file instead.',
    ]),
} as const satisfies LocalCommand;

export const configCommand: LocalCommand = {
  name: 'config',
  summary: 'A container for server configuration commands.',
  since: '2.0.0',
  group: 'server',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], []),
  subcommands: [get, help, resetstat, rewrite, set],
  local: () => error(SYNTAX_ERROR),
};
