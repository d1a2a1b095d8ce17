/**
 * Which table a connection has selected, and which tables its passwords have opened.
 *
 * - A table is opened by its own password; that of `default` opens all numbered databases too. A wrong password is forgotten at once. A right
 *   one, if given for the default user, is also tried on the tables that the connection selects later.
 * - A SELECT that fails leaves the connection without a table until one succeeds. Clients carry on after an error, and what they
 *   write, or flush, is not meant for the table that they wanted to leave.
 * - A user that an operator made (ACL SETUSER) may use the tables that its rules name; without such a list, all numbered databases and all tables
 *   that have no password. Passwords that the connection gave earlier no longer count.
 * - Tables are known by id: one made again under the name of a dropped one is another table.
 */
import { DATABASES_MAX, databaseNumber } from '../../cluster/databases.js';
import { DEFAULT_TABLE_ID, type TableInfo, type UserInfo } from '../../cluster/topology.js';
import type { Standing } from '../../commands/server/node-admin.js';
import { error, OK, type Reply } from '../../resp/reply.js';
import {
  CHECKS_WAIT,
  DROPPED,
  NO_PASSWORD_SET,
  NO_TABLE,
  NOT_AUTHENTICATED,
  NOT_SELECTED,
  NOT_THIS_TABLE,
  STARTING,
  WRONG_PASSWORD,
} from '../routing/error-replies.js';
import type { Heard } from '../stats/client-info.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { Access } from './auth/password-verifier.js';
import type { Users } from './auth/users.js';
import type { NewDatabases } from './database-creator.js';

export interface TableHost {
  readonly access: Access;
  readonly databases: Pick<NewDatabases, 'count' | 'open'>;
  readonly users: Users;
  topology(): TopologyView;
}

type Found = TableInfo | Reply;

const DEFAULT_USER = 'default';

export class CurrentTable implements Standing {
  private tableId = DEFAULT_TABLE_ID;
  private selectFailed = false;
  private readonly opened = new Set<number>();
  /** The default user's password, once verified. It is tried on tables that are selected later. */
  private shown: Buffer | undefined;
  /** The name of the connection's ACL user; undefined for the default user and for a table's owner. */
  private named: string | undefined;
  /** Whether tables without a password are open to the connection. It stays true if the default user is turned off later. */
  private isAdmitted: boolean;

  constructor(
    private readonly host: TableHost,
    /** Called when the connection's rights may have changed. */
    private readonly permissionChanged: () => void,
  ) {
    this.isAdmitted = host.users.isDefaultOn;
  }

  /** The selected table; if undefined, commands on data are answered with `absence`. */
  get info(): TableInfo | undefined {
    return this.selectFailed ? undefined : this.selected;
  }

  readonly isByRange = (): boolean => this.info?.by === 'range';

  /** The tables that FLUSHALL covers: all numbered databases that the connection may use or, in a named table, only that one. */
  get neighbours(): readonly TableInfo[] {
    const { info } = this;
    if (info === undefined) return [];
    if (databaseNumber(info) === undefined) return [info];
    const { tables } = this.host.topology().topology;
    return tables.filter((table) => databaseNumber(table) !== undefined && this.mayUse(table));
  }

  /**
   * Copying tools select every database that INFO lists. So a connection in a named table sees only that table, under its id. Other
   * connections see the databases that they may use, including a named table that is older than databases and has the id of one.
   */
  listedNumber(table: TableInfo): number | undefined {
    const { info } = this;
    const number = databaseNumber(table) ?? table.tableId;
    if (this.host.topology().table(String(number))?.tableId !== table.tableId) return undefined;
    if (info !== undefined && databaseNumber(info) === undefined)
      return table.tableId === info.tableId ? number : undefined;
    const isDatabase = databaseNumber(table) !== undefined || number < DATABASES_MAX;
    return isDatabase && this.mayUse(table) ? number : undefined;
  }

  /** Number of the database that the connection is in; undefined in a table that has a name. */
  get number(): number | undefined {
    const { info } = this;
    return info && databaseNumber(info);
  }

  /** The user name that CLIENT LIST shows. A named table's owner has the table's name. */
  get user(): string {
    if (this.named !== undefined) return this.named;
    const { info } = this;
    return info === undefined || databaseNumber(info) !== undefined ? DEFAULT_USER : info.name;
  }

  /** The database number, or the table id for a named table. */
  get databaseId(): number {
    return this.number ?? this.info?.tableId ?? 0;
  }

  /** Whether the connection may use table `default`, or is an ACL user without a list of tables. */
  get isOperator(): boolean {
    if (this.named !== undefined) return this.users.all.get(this.named)?.tables === undefined;
    const home = this.host.topology().tableById(DEFAULT_TABLE_ID);
    return home === undefined || this.mayUse(home);
  }

  knowsUser(name: string): boolean {
    const isOwner = name === DEFAULT_USER || this.host.topology().table(name) !== undefined;
    return isOwner || this.users.all.has(name);
  }

  get users(): Users {
    return this.host.users;
  }

  /** Whether the connection's ACL user has been deleted. */
  get isUserDeleted(): boolean {
    return this.named !== undefined && !this.users.all.has(this.named);
  }

  mayHear(heard: readonly Heard[]): boolean {
    const permissions = this.users.get(this.user)?.permissions;
    return heard.every(({ name, isPattern }) => permissions?.mayHear(name, isPattern) !== false);
  }

  mayGrant(name: string): boolean {
    const table = this.host.topology().table(name);
    return table === undefined ? /^\d+$/.test(name) : this.mayUse(table);
  }

  /** Whether the user may still use the selected table: the right may have been revoked since. */
  get mayStay(): boolean {
    const { info } = this;
    return this.named === undefined || info === undefined || this.mayUse(info);
  }

  get absence(): Reply {
    if (this.selectFailed) return NOT_SELECTED;
    return this.tableId === DEFAULT_TABLE_ID ? STARTING : DROPPED;
  }

  /** Whether the connection is authenticated, and so may send more than the commands that log in. */
  get isOpen(): boolean {
    if (this.named !== undefined) return true;
    const table = this.selected;
    // While the topology is not known, a connection is trusted only if no table has a password. A connection whose table was dropped had been let
    // in, and must get the error that says so.
    if (table === undefined) return this.tableId !== DEFAULT_TABLE_ID || this.guardedTables().length === 0;
    return this.mayUse(table);
  }

  reset(): void {
    this.opened.clear();
    this.shown = undefined;
    this.named = undefined;
    this.isAdmitted = this.users.isDefaultOn;
    this.moveTo({ tableId: DEFAULT_TABLE_ID });
  }

  /** AUTH. `user` names an ACL user, or else a table, whose password is then checked; undefined: the default user. */
  async authenticate(user: string | undefined, password: Buffer): Promise<Reply> {
    const topology = this.host.topology();
    if (topology.isUnknown) return STARTING;
    const { isDefaultOn } = this.users;
    if ((user ?? DEFAULT_USER) === DEFAULT_USER && !isDefaultOn) return WRONG_PASSWORD;
    const named = user === undefined || user === DEFAULT_USER ? undefined : this.users.get(user);
    if (named !== undefined) {
      return this.users.admits(named, password) ? this.become(named.info) : WRONG_PASSWORD;
    }
    const table = topology.table(user ?? DEFAULT_USER);
    if (user === undefined && table?.passwordHash === undefined) return this.authenticateForLater(password);
    if (table === undefined) return WRONG_PASSWORD;
    if (table.passwordHash !== undefined) {
      const isRight = await this.host.access.verify(table, password);
      if (!isRight) return isRight === undefined ? CHECKS_WAIT : WRONG_PASSWORD;
      this.opened.add(table.tableId);
    }
    this.named = undefined;
    this.isAdmitted ||= isDefaultOn;
    const isDefault = table.tableId === DEFAULT_TABLE_ID;
    this.shown = isDefault && table.passwordHash !== undefined ? Buffer.from(password) : undefined;
    // A client that authenticates again, as after a password change, stays in its database.
    const isOwn = table.tableId === this.tableId || (isDefault && this.isInDatabase);
    if (!isOwn) return this.moveTo(table);
    this.permissionChanged();
    return OK;
  }

  /** Switches to an ACL user. The connection keeps its table if that user may use it. */
  private become({ name, tables }: UserInfo): Reply {
    this.named = name;
    this.opened.clear();
    this.shown = undefined;
    this.permissionChanged();
    if (this.info !== undefined && this.mayUse(this.info)) return OK;
    const topology = this.host.topology();
    const home = tables?.map((table) => topology.table(table)).find((table) => table !== undefined);
    if (home !== undefined || tables === undefined) return this.moveTo(home ?? { tableId: DEFAULT_TABLE_ID });
    this.leave();
    return OK;
  }

  /** The connection has no table until it selects one. */
  leave(): void {
    this.selectFailed = true;
  }

  /** `word`: a number or a name. Answers at once unless a password is to be checked. */
  select(word: string): Reply | Promise<Reply> {
    // Deselect first, so that any failure leaves no table selected.
    this.leave();
    const enter = (found: TableInfo | Reply): Reply => ('kind' in found ? found : this.moveTo(found));
    const found = this.find(word);
    return found instanceof Promise ? found.then(enter) : enter(found);
  }

  /** A table that the connection may use, or why there is none for it. */
  find(word: string): Found | Promise<Found> {
    const topology = this.host.topology();
    if (topology.isUnknown) return STARTING;
    const table = topology.table(word);
    if (this.isKeptFrom(table === undefined ? word : nameOf(table), table)) return NOT_THIS_TABLE;
    if (table === undefined) return this.findNew(word);
    return this.mayUse(table) ? table : this.open(table);
  }

  /** Redis' databases exist without being created, so a numbered database is created when it is first selected. */
  private findNew(word: string): Found | Promise<Found> {
    if (!/^\d+$/.test(word)) return error('ERR invalid DB index');
    const number = Number(word);
    const { databases } = this.host;
    if (number >= databases.count) return NO_TABLE;
    if (this.host.topology().tableById(DEFAULT_TABLE_ID) === undefined) return STARTING;
    return databases.open(number).then(
      () => this.find(word),
      (why: Error) =>
        error(`ERR database ${number} is selected for the first time, and is not there yet: ${why.message}`),
    );
  }

  private async open(table: TableInfo): Promise<Found> {
    if (this.shown === undefined) return NOT_AUTHENTICATED;
    const isRight = await this.host.access.verify(table, this.shown);
    if (!isRight) return isRight === undefined ? CHECKS_WAIT : NOT_AUTHENTICATED;
    this.opened.add(table.tableId);
    return table;
  }

  /** AUTH while table `default` has no password: the password may be that of a table which the client selects next. */
  private async authenticateForLater(password: Buffer): Promise<Reply> {
    for (const table of this.guardedTables()) {
      const isRight = await this.host.access.verify(table, password);
      if (isRight === undefined) return CHECKS_WAIT;
      if (!isRight) continue;
      this.opened.add(table.tableId);
      this.shown = Buffer.from(password);
      return OK;
    }
    return NO_PASSWORD_SET;
  }

  /** Whether a user that an operator made may not use the table. */
  private isKeptFrom(name: string, table: TableInfo | undefined): boolean {
    if (this.named === undefined) return false;
    const user = this.users.all.get(this.named);
    const tables = user === undefined ? [] : user.tables;
    if (tables !== undefined) return !tables.includes(name);
    return table !== undefined && databaseNumber(table) === undefined && table.passwordHash !== undefined;
  }

  private mayUse(table: TableInfo): boolean {
    if (this.named !== undefined) return !this.isKeptFrom(nameOf(table), table);
    if (this.opened.has(table.tableId)) return true;
    if (table.passwordHash === undefined) return this.isAdmitted;
    return this.opened.has(DEFAULT_TABLE_ID) && databaseNumber(table) !== undefined;
  }

  private moveTo({ tableId }: Pick<TableInfo, 'tableId'>): Reply {
    this.tableId = tableId;
    this.selectFailed = false;
    this.permissionChanged();
    return OK;
  }

  /** Whether the selected table is a numbered database. */
  private get isInDatabase(): boolean {
    const { selected } = this;
    return selected !== undefined && databaseNumber(selected) !== undefined;
  }

  private get selected(): TableInfo | undefined {
    return this.host.topology().tableById(this.tableId);
  }

  private guardedTables(): readonly TableInfo[] {
    return this.host.topology().topology.tables.filter(({ passwordHash }) => passwordHash !== undefined);
  }
}

/** A table's name in ACL rules: database 0 is `0`. */
function nameOf(table: TableInfo): string {
  return String(databaseNumber(table) ?? table.name);
}
