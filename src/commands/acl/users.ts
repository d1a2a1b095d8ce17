/**
 * ACL SETUSER, DELUSER, GETUSER, LIST, USERS, DRYRUN.
 *
 * The user `default` is the owner of table default and of the databases: its password is the table's, and can't be changed here. What it may
 * do can be, as long as somebody else is left who may change users.
 */
import type { UserInfo } from '../../cluster/topology.js';
import { array, bulk, error, integer, map, NULL, OK, type Reply } from '../../resp/reply.js';
import { isWord } from '../core/arguments.js';
import { CONNECTION_FLAGS, traits } from '../core/command-flags.js';
import type { Catalogue } from '../core/command-registry.js';
import { type Args, CommandError, type LocalRow } from '../core/command-spec.js';
import { quoted, wrongArity } from '../core/errors.js';
import { forOperators } from '../core/operator-only.js';
import type { UsersView } from '../server/node-admin.js';
import type { Session } from '../server/session.js';
import { type Denial, Permissions } from './permissions.js';
import { channelsText, commandsText, hasBlank, keysText, type Selector } from './selector.js';
import {
  changedUser,
  flagsOf,
  infoOf,
  NEW_USER,
  rulesText,
  UNLIMITED_USER,
  type User,
  userOf,
} from './user.js';

const ADMIN = { group: 'server', ...traits([], ['admin', ...CONNECTION_FLAGS]) } as const;
const DEFAULT = 'default';

export function userRows(catalogue: () => Catalogue): readonly LocalRow[] {
  return [deluser(catalogue), dryrun(catalogue), getuser, list, setuser(catalogue), users];
}

const users = {
  name: 'acl|users',
  summary: 'Lists all ACL users.',
  since: '6.0.0',
  complexity: 'O(N). Where N is the number of configured users.',
  arity: 2,
  ...ADMIN,
  local: forOperators(({ current }) => array(namesOf(current.users).map(bulk))),
} as const satisfies LocalRow;

const list = {
  name: 'acl|list',
  summary: 'Dumps the effective rules in ACL file format.',
  since: '6.0.0',
  complexity: 'O(N). Where N is the number of configured users.',
  arity: 2,
  ...ADMIN,
  local: forOperators(({ current }) =>
    array(
      namesOf(current.users).map((name) => {
        const user = userNamed(current.users, name)!;
        const tables = user.tables === undefined ? '' : ` ${tablesText(user.tables)}`;
        return bulk(
          Buffer.concat([Buffer.from(`user ${name} `), Buffer.from(rulesText(user) + tables, 'latin1')]),
        );
      }),
    ),
  ),
} as const satisfies LocalRow;

function namesOf({ all }: UsersView): readonly string[] {
  return [...new Set([DEFAULT, ...all.keys()])].sort();
}

function tablesText(tables: readonly string[]): string {
  return tables.length === 0 ? 'resetdbs' : `db=${tables.join(',')}`;
}

/** The default user is always there. */
function userNamed({ all, isDefaultGuarded }: UsersView, name: string): User | undefined {
  const info = all.get(name);
  if (name !== DEFAULT) return info && userOf(info);
  return { ...(info === undefined ? UNLIMITED_USER : userOf(info)), needsNone: !isDefaultGuarded };
}

const getuser = {
  name: 'acl|getuser',
  summary: 'Lists the ACL rules of a user.',
  since: '6.0.0',
  complexity: 'O(N). Where N is the number of password, command and pattern rules that the user has.',
  arity: 3,
  ...ADMIN,
  local: forOperators(({ current }, args) => {
    const user = userNamed(current.users, args[2]!.toString());
    if (user === undefined) return NULL;
    const { passwords, root, selectors, tables } = user;
    return map([
      [bulk('flags'), { kind: 'set', items: flagsOf(user).map(bulk) }],
      [bulk('passwords'), array(passwords.map(bulk))],
      ...rights(root),
      [bulk('selectors'), array(selectors.map((selector) => map(rights(selector))))],
      ...(tables === undefined ? [] : [[bulk('databases'), bulk(tables.join(','))] as const]),
    ]);
  }),
} as const satisfies LocalRow;

function rights(selector: Selector): (readonly [Reply, Reply])[] {
  const text = (shown: string): Reply => bulk(Buffer.from(shown, 'latin1'));
  return [
    [bulk('commands'), text(commandsText(selector))],
    [bulk('keys'), text(keysText(selector))],
    [bulk('channels'), text(channelsText(selector))],
  ];
}

function setuser(catalogue: () => Catalogue): LocalRow {
  return {
    name: 'acl|setuser',
    summary: 'Creates and modifies an ACL user and its rules, on all nodes.',
    since: '6.0.0',
    complexity: 'O(N). Where N is the number of rules provided.',
    arity: -3,
    ...ADMIN,
    local: forOperators(async (session, args) => {
      const name = args[2]!.toString();
      if (hasBlank(name)) return error("ERR Usernames can't contain spaces or null characters");
      const rules = name === DEFAULT ? withoutPasswords(session, args.slice(3)) : args.slice(3);
      const tools = { catalogue: catalogue(), sha256: session.node.sha256 };
      await session.current.users.change(name, (known) => {
        const fresh = name === DEFAULT ? UNLIMITED_USER : NEW_USER;
        const before = known === undefined ? fresh : userOf(known);
        const after = infoOf(name, changedUser(before, rules, tools));
        refuseGrants(session, before.tables, after.tables);
        // The default user always exists.
        const isAsEver =
          name === DEFAULT && after.tables === undefined && after.rules === rulesText(UNLIMITED_USER);
        return checked(session.current.users, name, isAsEver ? undefined : sameOr(known, after), catalogue());
      });
      return OK;
    }),
  };
}

function sameOr(known: UserInfo | undefined, after: UserInfo): UserInfo {
  const isSame = known?.rules === after.rules && known.tables?.join() === after.tables?.join();
  return isSame ? known : after;
}

const OF_PASSWORDS = /^(?:[>#<!]|resetpass$)/i;

/** `nopass` says what is, where table default has none. */
function withoutPasswords({ current }: Session, rules: Args): Args {
  const others = rules.filter((rule) => !isWord(rule, 'nopass'));
  const saysNone = others.length < rules.length;
  const isOther = others.some((rule) => OF_PASSWORDS.test(rule.toString('latin1')));
  if (!isOther && !(saysNone && current.users.isDefaultGuarded)) return others;
  throw new CommandError(
    "ERR the default user's password is that of table default: an operator sets it (talus table password default)",
  );
}

/** Refuses rights to a table that the asking user may not enter. */
function refuseGrants(
  { current }: Session,
  before: readonly string[] = [],
  after: readonly string[] = [],
): void {
  const table = after.find((name) => !before.includes(name) && !current.mayGrant(name));
  if (table === undefined) return;
  throw new CommandError(
    `ERR there is no table '${table}', or it has a password that this connection has not shown`,
  );
}

/** The change, if after it somebody may still change users. */
function checked(
  view: UsersView,
  name: string,
  after: UserInfo | undefined,
  catalogue: Catalogue,
): UserInfo | undefined {
  const others = namesOf(view).filter((one) => one !== name);
  const changed = name === DEFAULT || after !== undefined ? [name] : [];
  const mayAdminister = (one: string): boolean => {
    const info = one === name ? after : view.all.get(one);
    const user = info === undefined ? (one === DEFAULT ? UNLIMITED_USER : undefined) : userOf(info);
    if (user === undefined || !user.isOn || user.tables !== undefined) return false;
    const [row, argv] = [catalogue.named('acl|setuser')!, SETUSER];
    return new Permissions(one, user, catalogue).denialOf({ row, argv }) === undefined;
  };
  if ([...changed, ...others].some(mayAdminister)) return after;
  throw new CommandError('ERR nobody would be left who may change users: make another one that may, first');
}

const SETUSER = ['acl', 'setuser', 'someone'].map((word) => Buffer.from(word));

function deluser(catalogue: () => Catalogue): LocalRow {
  return {
    name: 'acl|deluser',
    summary: 'Deletes ACL users, and terminates their connections.',
    since: '6.0.0',
    complexity: 'O(1) amortized time considering the typical user.',
    arity: -3,
    ...ADMIN,
    local: forOperators(async ({ current }, args) => {
      const names = args.slice(2).map(String);
      if (names.includes(DEFAULT)) return error("ERR The 'default' user cannot be removed");
      let deleted = 0;
      for (const name of names) {
        if (!current.users.all.has(name)) continue;
        await current.users.change(
          name,
          (known) => known && checked(current.users, name, undefined, catalogue()),
        );
        deleted++;
      }
      return integer(deleted);
    }),
  };
}

function dryrun(catalogue: () => Catalogue): LocalRow {
  return {
    name: 'acl|dryrun',
    summary: 'Simulates the execution of a command by a user, without executing the command.',
    since: '7.0.0',
    complexity: 'O(1).',
    arity: -4,
    ...ADMIN,
    local: forOperators(({ current }, args) => {
      const name = args[2]!.toString();
      const user = userNamed(current.users, name);
      if (user === undefined) return error(`ERR User '${quoted(args[2]!)}' not found`);
      const argv = args.slice(3);
      const row = catalogue().find(argv);
      if (row === undefined) return error(`ERR Command '${quoted(argv[0]!)}' not found`);
      const fits = row.arity >= 0 ? argv.length === row.arity : argv.length >= -row.arity;
      if (!fits) return error(wrongArity(row.name));
      const denial = new Permissions(name, user, catalogue()).denialOf({ row, argv });
      return denial === undefined ? OK : bulk(Buffer.from(textOfDenial(name, denial), 'latin1'));
    }),
  };
}

/** The caller is an operator, and may see the key. */
function textOfDenial(name: string, { reason, object, text }: Denial): string {
  if (reason === 'command' || text.startsWith('ERR')) return text.slice(text.indexOf(' ') + 1);
  return `User ${name} has no permissions to access the '${object}' ${reason}`;
}
