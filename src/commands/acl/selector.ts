/**
 * An ACL selector: one set of allowed keys, channels and commands. This file defines the data, applies rules
 * to it, and formats it.
 *
 * Command rules are stored in the order in which they were given, so that they can be printed and parsed
 * again without loss, even by a node that supports different commands. commands/acl/permissions.ts evaluates
 * them.
 */

import { MODULE_TYPES } from '../../util/data-types.js';
import type { CommandRegistry } from '../core/command-registry.js';
import { CommandError } from '../core/command-spec.js';
import { isKnownToRedis, REDIS_CATEGORIES, takesFirstArgument } from './redis-names.js';

export interface KeyPattern {
  /** A latin1 string with one character per byte. Channels are stored in the same way. */
  readonly pattern: string;
  readonly reads: boolean;
  readonly writes: boolean;
}

export interface Selector {
  /** The allowed key patterns, or `all` if keys are not checked. */
  readonly keys: 'all' | readonly KeyPattern[];
  readonly channels: 'all' | readonly string[];
  /** Whether the rules in `commands` start from all commands, including future ones, or from none. */
  readonly allCommands: boolean;
  /** The command rules in order, such as `+get`, `-@hash` or `+select|0`. */
  readonly commands: readonly string[];
}

export const EMPTY_SELECTOR: Selector = { keys: [], channels: [], allCommands: false, commands: [] };

const SYNTAX = 'Syntax error';
const UNKNOWN = 'Unknown command or category name in ACL';
const ADDED_TO_ALL = (what: string, option: string, reset: string): string =>
  `Adding a pattern after the * pattern (or the '${option}' flag) is not valid and does not have any effect. ` +
  `Try '${reset}' to start with an empty list of ${what}`;

/**
 * Returns the selector with a rule applied. Throws a `CommandError` if the rule is invalid. Pass undefined
 * for `registry` if the rule has already been validated.
 */
export function applyRule(selector: Selector, rule: string, registry: CommandRegistry | undefined): Selector {
  switch (rule.toLowerCase()) {
    case 'allkeys':
    case '~*':
      return { ...selector, keys: 'all' };
    case 'resetkeys':
      return { ...selector, keys: [] };
    case 'allchannels':
    case '&*':
      return { ...selector, channels: 'all' };
    case 'resetchannels':
      return { ...selector, channels: [] };
    case 'allcommands':
    case '+@all':
      return { ...selector, allCommands: true, commands: [] };
    case 'nocommands':
    case '-@all':
      return { ...selector, allCommands: false, commands: [] };
  }
  switch (rule[0]) {
    case '~':
      return withKeys(selector, { pattern: rule.slice(1), reads: true, writes: true });
    case '%':
      return withKeys(selector, parseKeyPattern(rule));
    case '&':
      return withChannel(selector, rule.slice(1));
    case '+':
    case '-':
      return withCommand(selector, registry === undefined ? rule : normalizeCommandRule(rule, registry));
    default:
      throw new CommandError(SYNTAX);
  }
}

/** Parses a key pattern with access flags, such as `%R~a*`. */
function parseKeyPattern(rule: string): KeyPattern {
  const [match, access = '', pattern = ''] = /^%([RW]{1,2})~(.*)$/is.exec(rule) ?? [];
  const kinds = access.toUpperCase();
  if (match === undefined || kinds === 'RR' || kinds === 'WW') throw new CommandError(SYNTAX);
  return { pattern, reads: kinds.includes('R'), writes: kinds.includes('W') };
}

function withKeys(selector: Selector, added: KeyPattern): Selector {
  const { keys } = selector;
  if (keys === 'all') throw new CommandError(ADDED_TO_ALL('patterns', 'allkeys', 'resetkeys'));
  if (hasWhitespaceOrNul(added.pattern)) throw new CommandError(SYNTAX);
  if (!keys.some(({ pattern }) => pattern === added.pattern)) return { ...selector, keys: [...keys, added] };
  const merged = keys.map((existing) => {
    if (existing.pattern !== added.pattern) return existing;
    return { ...existing, reads: existing.reads || added.reads, writes: existing.writes || added.writes };
  });
  return { ...selector, keys: merged };
}

function withChannel(selector: Selector, channel: string): Selector {
  const { channels } = selector;
  if (channels === 'all') throw new CommandError(ADDED_TO_ALL('channels', 'allchannels', 'resetchannels'));
  if (hasWhitespaceOrNul(channel)) throw new CommandError(SYNTAX);
  return channels.includes(channel) ? selector : { ...selector, channels: [...channels, channel] };
}

/** Appends a command rule, and removes the earlier rules for the same name or its subcommands. */
function withCommand(selector: Selector, rule: string): Selector {
  const name = rule.slice(1);
  const others = selector.commands.filter((existing) => {
    const existingName = existing.slice(1);
    return existingName !== name && !existingName.startsWith(`${name}|`);
  });
  return { ...selector, commands: [...others, rule] };
}

/** Validates a command rule, and returns it in lowercase, as the registry spells command names. */
function normalizeCommandRule(rule: string, registry: CommandRegistry): string {
  const sign = rule[0]!;
  const name = rule.slice(1).toLowerCase();
  if (name.startsWith('@')) {
    if (![...CATEGORIES, ...REDIS_CATEGORIES].includes(name.slice(1))) throw new CommandError(UNKNOWN);
    return sign + name;
  }
  if (registry.findByName(name) !== undefined || isKnownToRedis(name)) return sign + name;
  const at = name.lastIndexOf('|');
  if (sign === '+' && at < name.length - 1 && takesFirstArgument(name.slice(0, at))) return sign + name;
  const container = at === -1 || sign === '-' ? undefined : registry.findByName(name.slice(0, at));
  if (container === undefined) throw new CommandError(UNKNOWN);
  if (container.name.includes('|'))
    throw new CommandError('Allowing first-arg of a subcommand is not supported');
  if (at === name.length - 1) throw new CommandError(SYNTAX);
  if (container.subcommands !== undefined) throw new CommandError(UNKNOWN);
  return sign + name;
}

/** The ACL categories in Redis' order, including those that contain no command yet. */
export const CATEGORIES: readonly string[] = [
  ...['keyspace', 'read', 'write', 'set', 'sortedset', 'list', 'hash', 'string', 'bitmap', 'hyperloglog'],
  ...['geo', 'stream', 'pubsub', 'admin', 'fast', 'slow', 'blocking', 'dangerous', 'connection'],
  ...['transaction', 'scripting', ...Object.values(MODULE_TYPES).map(({ group }) => group), 'search'],
];

/**
 * ASCII whitespace, which separates rules when they are formatted. Other characters are excluded, because
 * each character represents a byte.
 */
export const WHITESPACE = /[ \t\n\v\f\r]+/;

export function hasWhitespaceOrNul(text: string): boolean {
  return WHITESPACE.test(text) || text.includes('\0');
}

// --- Formatting ------------------------------------------------------------------------------------------

export function formatCommandRules({ allCommands, commands }: Selector): string {
  return [allCommands ? '+@all' : '-@all', ...commands].join(' ');
}

export function formatKeyRules({ keys }: Selector): string {
  if (keys === 'all') return '~*';
  return keys
    .map(({ pattern, reads, writes }) =>
      reads && writes ? `~${pattern}` : `%${reads ? 'R' : 'W'}~${pattern}`,
    )
    .join(' ');
}

export function formatChannelRules({ channels }: Selector): string {
  return channels === 'all' ? '&*' : channels.map((channel) => `&${channel}`).join(' ');
}

export function formatSelector(selector: Selector): string {
  const channels = selector.channels === 'all' ? '' : 'resetchannels';
  return [formatKeyRules(selector), channels, formatChannelRules(selector), formatCommandRules(selector)]
    .filter((part) => part !== '')
    .join(' ');
}
