/**
 * MODULE and ROLE. Client tools offer JSON, search and probabilistic types only if the server lists the Redis
 * modules that provide them, so Talus lists those modules as built in. No other module can be loaded. ROLE
 * always reports a master without replicas.
 */
import { array, bulk, error, integer, map, type Reply } from '../../resp/reply.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { LocalCommand } from '../core/command-spec.js';
import { wrongSubcommandUse } from '../core/errors.js';
import { helpReply } from '../core/text-replies.js';

/** The error that Redis returns while `enable-module-command` is off, which is its default. */
const NOT_ALLOWED = error(
  'ERR MODULE command not allowed. If the enable-module-command option is set to "local", you can run it from a local connection, otherwise you need to set this option in the configuration file, and then restart the server.',
);

/** The modules whose commands are built in, with the version of Redis that they follow: 80800 is 8.8.0. */
export const MODULES = [
  { name: 'ReJSON', version: 80800 },
  { name: 'bf', version: 80800 },
  { name: 'search', version: 80800 },
] as const;

/** Returns the reply of MODULE LIST, which is also part of the reply of HELLO. */
export function moduleList(): Reply {
  return array(
    MODULES.map(({ name, version }) =>
      map([
        [bulk('name'), bulk(name)],
        [bulk('ver'), integer(version)],
        [bulk('path'), bulk('')],
        [bulk('args'), array([])],
      ]),
    ),
  );
}

const ADMIN = { group: 'server', ...flagsAndCategories([], ['admin', 'noscript']) } as const;

const list = {
  name: 'module|list',
  summary: 'Returns the modules whose commands are built in.',
  since: '4.0.0',
  complexity: 'O(N) where N is the number of loaded modules.',
  arity: 2,
  ...ADMIN,
  local: moduleList,
} as const satisfies LocalCommand;

const load = {
  name: 'module|load',
  summary: 'Not supported: modules cannot be loaded or unloaded.',
  since: '4.0.0',
  complexity: 'O(1)',
  arity: -3,
  group: 'server',
  ...flagsAndCategories([], ['admin', 'noscript', 'no_async_loading']),
  local: () => NOT_ALLOWED,
} as const satisfies LocalCommand;

const loadex = { ...load, name: 'module|loadex', since: '7.0.0' } as const satisfies LocalCommand;
const unload = { ...load, name: 'module|unload', arity: 3 } as const satisfies LocalCommand;

const help = {
  name: 'module|help',
  summary: 'Returns helpful text about the different subcommands.',
  since: '5.0.0',
  group: 'server',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories([], ['loading', 'stale']),
  local: () => helpReply('module', ['LIST', '    Return the modules whose commands are built in.']),
} as const satisfies LocalCommand;

const moduleCommand: LocalCommand = {
  name: 'module',
  summary: 'A container for module commands.',
  since: '4.0.0',
  group: 'server',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], []),
  subcommands: [help, list, load, loadex, unload],
  local: (_session, args) => error(wrongSubcommandUse('module', args[1]!)),
};

const role = {
  name: 'role',
  summary: 'Returns the replication role, which is master except on the replica port.',
  since: '2.8.12',
  group: 'server',
  complexity: 'O(1)',
  arity: 1,
  ...flagsAndCategories(['admin', 'dangerous'], ['noscript', 'loading', 'stale', 'fast']),
  // Each slot has its own leader, so a replica has no single master to name.
  local: ({ isReplicaPort }) =>
    isReplicaPort
      ? array([bulk('slave'), bulk('?'), integer(0), bulk('connected'), integer(0)])
      : array([bulk('master'), integer(0), array([])]),
} as const satisfies LocalCommand;

export const moduleCommands = [moduleCommand, role] as const;
