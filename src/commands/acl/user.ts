/**
 * An ACL user. This file defines the data, applies ACL SETUSER rules to it as Redis 7.2 does, and converts it
 * to and from its stored form (`UserInfo` in cluster/topology.ts).
 *
 * As in Redis, passwords are stored as SHA-256 hashes, because user management tools supply such hashes and
 * compare them with the stored ones. Table access uses Valkey's `db=0,1` syntax, with numbers or names. A
 * user without a list of tables may use all numbered databases and all tables that have no password.
 */
import type { UserInfo } from '../../cluster/topology.js';
import type { CommandRegistry } from '../core/command-registry.js';
import { CommandError } from '../core/command-spec.js';
import { applyRule, EMPTY_SELECTOR, formatSelector, type Selector, WHITESPACE } from './selector.js';

export interface User {
  readonly isEnabled: boolean;
  /** Set by `nopass`. Any password is accepted. */
  readonly isNoPass: boolean;
  readonly skipsSanitizing: boolean;
  /** SHA-256 hashes in hex. */
  readonly passwords: readonly string[];
  readonly root: Selector;
  /** Additional selectors, each of which is evaluated independently. */
  readonly selectors: readonly Selector[];
  readonly tables: readonly string[] | undefined;
}

export const NEW_USER: User = {
  isEnabled: false,
  isNoPass: false,
  skipsSanitizing: false,
  passwords: [],
  root: EMPTY_SELECTOR,
  selectors: [],
  tables: undefined,
};

/** The default user's permissions, until an operator restricts them. */
export const UNRESTRICTED_USER: User = {
  ...NEW_USER,
  isEnabled: true,
  root: { keys: 'all', channels: 'all', allCommands: true, commands: [] },
};

export interface RuleDeps {
  readonly registry: CommandRegistry;
  sha256(password: Buffer): string;
}

const HASH = /^[0-9a-f]{64}$/;
const BAD_HASH =
  'The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters';

/**
 * Applies all rules or none. Throws a `CommandError` that names the invalid rule, with any password redacted.
 */
export function applyUserRules(before: User, rules: readonly Buffer[], deps: RuleDeps): User {
  return joinSelectorArgs(rules).reduce((user, rule) => {
    try {
      return applyUserRule(user, rule, deps);
    } catch (thrown) {
      if (!(thrown instanceof CommandError)) throw thrown;
      const text = rule.toString('latin1');
      const redacted = /^[><#!]/.test(text) ? `${text[0]}(redacted)` : text;
      throw new CommandError(`ERR Error in ACL SETUSER modifier '${redacted}': ${thrown.message}`);
    }
  }, before);
}

/**
 * Joins the arguments of a selector, which may extend from an argument that opens a parenthesis to one that
 * closes it.
 */
function joinSelectorArgs(rules: readonly Buffer[]): readonly Buffer[] {
  const joined: Buffer[] = [];
  let open: Buffer[] = [];
  for (const rule of rules) {
    const text = rule.toString('latin1');
    if (open.length > 0 || (text.startsWith('(') && !text.endsWith(')'))) {
      open.push(rule);
      if (!text.endsWith(')')) continue;
      joined.push(Buffer.from(open.map((part) => part.toString('latin1')).join(' '), 'latin1'));
      open = [];
    } else joined.push(rule);
  }
  if (open.length === 0) return joined;
  throw new CommandError(
    `ERR Unmatched parenthesis in acl selector starting at '${open[0]!.toString('latin1')}'.`,
  );
}

function applyUserRule(user: User, rule: Buffer, deps: RuleDeps): User {
  const text = rule.toString('latin1');
  switch (text.toLowerCase()) {
    case '':
      return user;
    case 'on':
      return { ...user, isEnabled: true };
    case 'off':
      return { ...user, isEnabled: false };
    case 'skip-sanitize-payload':
      return { ...user, skipsSanitizing: true };
    case 'sanitize-payload':
      return { ...user, skipsSanitizing: false };
    case 'nopass':
      return { ...user, isNoPass: true, passwords: [] };
    case 'resetpass':
      return { ...user, isNoPass: false, passwords: [] };
    case 'clearselectors':
      return { ...user, selectors: [] };
    case 'reset':
      return NEW_USER;
    case 'alldbs':
      return { ...user, tables: undefined };
    case 'resetdbs':
      return { ...user, tables: [] };
  }
  if (/^[>#<!]/.test(text)) return applyPasswordRule(user, rule, deps);
  if (/^db=/i.test(text)) return { ...user, tables: addTables(user.tables, text.slice('db='.length)) };
  if (text.startsWith('(') && text.endsWith(')'))
    return { ...user, selectors: [...user.selectors, parseSelector(text, deps.registry)] };
  return { ...user, root: applyRule(user.root, text, deps.registry) };
}

function parseSelector(text: string, registry: CommandRegistry | undefined): Selector {
  const rules = text
    .slice(1, -1)
    .split(WHITESPACE)
    .filter((rule) => rule !== '');
  return rules.reduce((selector, rule) => applyRule(selector, rule, registry), EMPTY_SELECTOR);
}

function addTables(tables: readonly string[] = [], list: string): readonly string[] {
  const names = list.split(',');
  if (names.includes('')) throw new CommandError('Syntax error');
  return [...new Set([...tables, ...names])];
}

function applyPasswordRule(user: User, rule: Buffer, { sha256 }: RuleDeps): User {
  const kind = String.fromCharCode(rule[0]!);
  const value = rule.subarray(1);
  const isHash = kind === '#' || kind === '!';
  const hash = isHash ? value.toString('latin1') : sha256(value);
  if (!HASH.test(hash)) throw new CommandError(BAD_HASH);
  const others = user.passwords.filter((existing) => existing !== hash);
  const isKnown = others.length < user.passwords.length;
  if (kind === '>' || kind === '#')
    return { ...user, isNoPass: false, passwords: isKnown ? user.passwords : [...others, hash] };
  if (!isKnown) throw new CommandError('The password you are trying to remove from the user does not exist');
  return { ...user, passwords: others };
}

// --- Serialization ---------------------------------------------------------------------------------------

export function userFlags({ isEnabled, isNoPass, skipsSanitizing }: User): readonly string[] {
  return [
    isEnabled ? 'on' : 'off',
    ...(isNoPass ? ['nopass'] : []),
    skipsSanitizing ? 'skip-sanitize-payload' : 'sanitize-payload',
  ];
}

export function formatUserRules(user: User): string {
  return [...userFlags(user), ...user.passwords.map((hash) => `#${hash}`), formatSelectors(user)].join(' ');
}

/** Formats the user's permissions, without flags and passwords. */
export function formatSelectors({ root, selectors }: User): string {
  return [formatSelector(root), ...selectors.map((selector) => `(${formatSelector(selector)})`)].join(' ');
}

export function serializeUser(name: string, user: User): UserInfo {
  return { name, rules: formatUserRules(user), ...(user.tables && { tables: user.tables }) };
}

/**
 * Parses a stored user. Rules for commands that this node does not know are kept, because another node may
 * know them.
 */
export function parseUser({ rules, tables }: UserInfo): User {
  const [text = '', ...selectors] = rules.split(/ (?=\()/);
  const tokens = text.split(' ');
  const isRule = (token: string): boolean => !FLAGS.includes(token) && !token.startsWith('#');
  return {
    isEnabled: tokens.includes('on'),
    isNoPass: tokens.includes('nopass'),
    skipsSanitizing: tokens.includes('skip-sanitize-payload'),
    passwords: tokens.filter((token) => token.startsWith('#')).map((token) => token.slice(1)),
    root: tokens
      .filter(isRule)
      .reduce((selector, rule) => applyRule(selector, rule, undefined), EMPTY_SELECTOR),
    selectors: selectors.map((selector) => parseSelector(selector, undefined)),
    tables,
  };
}

const FLAGS = ['on', 'off', 'nopass', 'sanitize-payload', 'skip-sanitize-payload'];
