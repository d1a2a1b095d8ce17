/**
 * A user of ACL SETUSER: plain data, how the rules of Redis 7.2 change it, and how it is written down (cluster/topology.ts, UserInfo).
 *
 * Passwords are SHA-256 hashes, as in Redis: whoever manages users hands such hashes over, and compares them with what is here. Tables are
 * Valkey's `db=0,1`, by number or name; a user that has none named may use all databases, and tables that need no password.
 */
import type { UserInfo } from '../../cluster/topology.js';
import type { Catalogue } from '../core/command-registry.js';
import { CommandError } from '../core/command-spec.js';
import { BLANKS, NO_RIGHTS, type Selector, selectorText, withRule } from './selector.js';

export interface User {
  readonly isOn: boolean;
  /** Any password lets it in. */
  readonly needsNone: boolean;
  readonly skipsSanitizing: boolean;
  /** SHA-256, in hex. */
  readonly passwords: readonly string[];
  readonly root: Selector;
  /** Further sets of rights, each for itself. */
  readonly selectors: readonly Selector[];
  readonly tables: readonly string[] | undefined;
}

export const NEW_USER: User = {
  isOn: false,
  needsNone: false,
  skipsSanitizing: false,
  passwords: [],
  root: NO_RIGHTS,
  selectors: [],
  tables: undefined,
};

/** What is left to the default user before anybody takes something from it. */
export const UNLIMITED_USER: User = {
  ...NEW_USER,
  isOn: true,
  root: { keys: 'all', channels: 'all', allCommands: true, commands: [] },
};

export interface RuleTools {
  readonly catalogue: Catalogue;
  sha256(password: Buffer): string;
}

const HASH = /^[0-9a-f]{64}$/;
const BAD_HASH =
  'The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters';

/** All rules or none: throws a CommandError that names the one that is wrong, but for its secret. */
export function changedUser(before: User, rules: readonly Buffer[], tools: RuleTools): User {
  return merged(rules).reduce((user, rule) => {
    try {
      return withUserRule(user, rule, tools);
    } catch (thrown) {
      if (!(thrown instanceof CommandError)) throw thrown;
      const text = rule.toString('latin1');
      const shown = /^[><#!]/.test(text) ? `${text[0]}(redacted)` : text;
      throw new CommandError(`ERR Error in ACL SETUSER modifier '${shown}': ${thrown.message}`);
    }
  }, before);
}

/** A selector may be spread over several words: from one that opens a parenthesis to one that closes it. */
function merged(rules: readonly Buffer[]): readonly Buffer[] {
  const whole: Buffer[] = [];
  let open: Buffer[] = [];
  for (const rule of rules) {
    const text = rule.toString('latin1');
    if (open.length > 0 || (text.startsWith('(') && !text.endsWith(')'))) {
      open.push(rule);
      if (!text.endsWith(')')) continue;
      whole.push(Buffer.from(open.map((part) => part.toString('latin1')).join(' '), 'latin1'));
      open = [];
    } else whole.push(rule);
  }
  if (open.length === 0) return whole;
  throw new CommandError(
    `ERR Unmatched parenthesis in acl selector starting at '${open[0]!.toString('latin1')}'.`,
  );
}

function withUserRule(user: User, rule: Buffer, tools: RuleTools): User {
  const text = rule.toString('latin1');
  switch (text.toLowerCase()) {
    case '':
      return user;
    case 'on':
      return { ...user, isOn: true };
    case 'off':
      return { ...user, isOn: false };
    case 'skip-sanitize-payload':
      return { ...user, skipsSanitizing: true };
    case 'sanitize-payload':
      return { ...user, skipsSanitizing: false };
    case 'nopass':
      return { ...user, needsNone: true, passwords: [] };
    case 'resetpass':
      return { ...user, needsNone: false, passwords: [] };
    case 'clearselectors':
      return { ...user, selectors: [] };
    case 'reset':
      return NEW_USER;
    case 'alldbs':
      return { ...user, tables: undefined };
    case 'resetdbs':
      return { ...user, tables: [] };
  }
  if (/^[>#<!]/.test(text)) return withPassword(user, rule, tools);
  if (/^db=/i.test(text)) return { ...user, tables: named(user.tables, text.slice('db='.length)) };
  if (text.startsWith('(') && text.endsWith(')'))
    return { ...user, selectors: [...user.selectors, selectorOf(text, tools.catalogue)] };
  return { ...user, root: withRule(user.root, text, tools.catalogue) };
}

function selectorOf(text: string, catalogue: Catalogue | undefined): Selector {
  const rules = text
    .slice(1, -1)
    .split(BLANKS)
    .filter((rule) => rule !== '');
  return rules.reduce((selector, rule) => withRule(selector, rule, catalogue), NO_RIGHTS);
}

function named(tables: readonly string[] = [], words: string): readonly string[] {
  const names = words.split(',');
  if (names.includes('')) throw new CommandError('Syntax error');
  return [...new Set([...tables, ...names])];
}

function withPassword(user: User, rule: Buffer, { sha256 }: RuleTools): User {
  const kind = String.fromCharCode(rule[0]!);
  const word = rule.subarray(1);
  const isHash = kind === '#' || kind === '!';
  const hash = isHash ? word.toString('latin1') : sha256(word);
  if (!HASH.test(hash)) throw new CommandError(BAD_HASH);
  const others = user.passwords.filter((one) => one !== hash);
  const isKnown = others.length < user.passwords.length;
  if (kind === '>' || kind === '#')
    return { ...user, needsNone: false, passwords: isKnown ? user.passwords : [...others, hash] };
  if (!isKnown) throw new CommandError('The password you are trying to remove from the user does not exist');
  return { ...user, passwords: others };
}

// --- written down ------------------------------------------------------------------------------------------

export function flagsOf({ isOn, needsNone, skipsSanitizing }: User): readonly string[] {
  return [
    isOn ? 'on' : 'off',
    ...(needsNone ? ['nopass'] : []),
    skipsSanitizing ? 'skip-sanitize-payload' : 'sanitize-payload',
  ];
}

export function rulesText(user: User): string {
  return [...flagsOf(user), ...user.passwords.map((hash) => `#${hash}`), rightsText(user)].join(' ');
}

/** Without flags and passwords. */
export function rightsText({ root, selectors }: User): string {
  return [selectorText(root), ...selectors.map((selector) => `(${selectorText(selector)})`)].join(' ');
}

export function infoOf(name: string, user: User): UserInfo {
  return { name, rules: rulesText(user), ...(user.tables && { tables: user.tables }) };
}

/** Commands that this node doesn't know are kept: another one may. */
export function userOf({ rules, tables }: UserInfo): User {
  const [text = '', ...selectors] = rules.split(/ (?=\()/);
  const words = text.split(' ');
  const isRule = (word: string): boolean => !FLAGS.includes(word) && !word.startsWith('#');
  return {
    isOn: words.includes('on'),
    needsNone: words.includes('nopass'),
    skipsSanitizing: words.includes('skip-sanitize-payload'),
    passwords: words.filter((word) => word.startsWith('#')).map((word) => word.slice(1)),
    root: words.filter(isRule).reduce((selector, rule) => withRule(selector, rule, undefined), NO_RIGHTS),
    selectors: selectors.map((selector) => selectorOf(selector, undefined)),
    tables,
  };
}

const FLAGS = ['on', 'off', 'nopass', 'sanitize-payload', 'skip-sanitize-payload'];
