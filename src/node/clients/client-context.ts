/**
 * The authentication state and selected table of one client connection. Implements AUTH and SELECT.
 *
 * A table is a separate keyspace, which may have its own password. It is either a numbered database, as in
 * Redis (database 0 is the table `default`), or a named table that an operator has created. A client that
 * authenticates with a table's name and password is that table's owner.
 *
 * - A table is unlocked by its own password. The password of table `default` also unlocks all numbered
 *   databases. An invalid password is discarded at once. A valid password of the default user is kept, and is
 *   tried on tables that the connection selects later.
 * - A table without a password requires that of table `default`, if it is shared (cluster/table-passwords.ts).
 * - After a failed SELECT, the connection has no table until another SELECT succeeds. Clients often continue
 *   after an error, and their writes or flushes must not go to the table that they meant to leave.
 * - An ACL user (created with ACL SETUSER) may use the tables that its rules list. Without such a list, it
 *   may use all numbered databases and all tables that have no password. Passwords that the connection
 *   presented earlier no longer apply.
 * - Tables are identified by id, so a table that is created under the name of a dropped one is a different
 *   table.
 */
import { RESTORING } from '../../bulk-load/state-machine.js';
import { databaseNumber } from '../../cluster/databases.js';
import { userTables } from '../../cluster/manager-table.js';
import { passwordSource } from '../../cluster/table-passwords.js';
import { DEFAULT_TABLE_ID, type TableInfo, type UserInfo } from '../../cluster/topology.js';
import type { ClientContextView } from '../../commands/server/node-admin.js';
import { error, OK, type Reply } from '../../resp/reply.js';
import {
  NO_PASSWORD_SET,
  NO_TABLE,
  NO_TABLE_PERMISSION,
  NOT_AUTHENTICATED,
  NOT_SELECTED,
  STARTING,
  TABLE_DROPPED,
  TOO_MANY_PASSWORD_CHECKS,
  WRONG_PASSWORD,
} from '../routing/error-replies.js';
import type { Subscription } from '../stats/client-info.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { PasswordVerifier } from './auth/password-verifier.js';
import type { Users } from './auth/users.js';
import type { DatabaseCreator } from './database-creator.js';

export interface ClientContextDeps {
  readonly passwordVerifier: PasswordVerifier;
  readonly databases: Pick<DatabaseCreator, 'count' | 'open'>;
  readonly users: Users;
  topology(): TopologyView;
}

type TableOrError = TableInfo | Reply;

const DEFAULT_USER = 'default';

export class ClientContext implements ClientContextView {
  private tableId = DEFAULT_TABLE_ID;
  private selectFailed = false;
  private readonly unlockedTableIds = new Set<number>();
  /** The default user's password, once verified. It is tried on tables that are selected later. */
  private defaultPassword: Buffer | undefined;
  /** The name of the connection's ACL user; undefined for the default user and for a table's owner. */
  private aclUserName: string | undefined;
  /**
   * Whether the connection may use tables that have no password. Stays true if the default user is disabled
   * later.
   */
  private mayUseOpenTables: boolean;

  constructor(
    private readonly deps: ClientContextDeps,
    /** Called when the connection's permissions may have changed. */
    private readonly onPermissionsChanged: () => void,
  ) {
    this.mayUseOpenTables = deps.users.isDefaultOn;
  }

  /** The selected table. If it is undefined, commands that access data fail with `noTableError`. */
  get currentTable(): TableInfo | undefined {
    const table = this.chosenTable;
    return table?.restoreId === undefined ? table : undefined;
  }

  /** Like `currentTable`, but includes a table that is being restored. Permissions depend on this one. */
  private get chosenTable(): TableInfo | undefined {
    return this.selectFailed ? undefined : this.selected;
  }

  /**
   * The tables that FLUSHALL covers. In a numbered database, these are all numbered databases that the
   * connection may use. In a named table, it is only that table.
   */
  get flushAllTables(): readonly TableInfo[] {
    return this.currentTable === undefined ? [] : this.flushAllTablesFrom(this.currentTable);
  }

  /** Whether the user is limited to certain tables. */
  get hasTableList(): boolean {
    return this.aclUserName !== undefined && this.users.all.get(this.aclUserName)?.tables !== undefined;
  }

  flushAllTablesFrom(selected: TableInfo): readonly TableInfo[] {
    if (databaseNumber(selected) === undefined) return [selected];
    const { tables } = this.deps.topology().topology;
    return tables.filter((table) => databaseNumber(table) !== undefined && this.mayUse(table));
  }

  /**
   * Returns the number under which INFO lists a table, or undefined if this connection cannot select the table
   * by a number. A named table is listed under its id.
   */
  listedDatabaseNumber(table: TableInfo): number | undefined {
    const number = databaseNumber(table) ?? table.tableId;
    const isSelectable = this.deps.topology().table(String(number))?.tableId === table.tableId;
    return isSelectable && this.mayUse(table) ? number : undefined;
  }

  /**
   * Returns whether the connection may learn which keys change in the table that `SELECT database` selects. If
   * the table is not known, it could be any table.
   */
  mayObserve(database: number | undefined): boolean {
    const topology = this.deps.topology();
    const table = database === undefined ? undefined : topology.table(String(database));
    if (table !== undefined) return this.mayUse(table);
    // Another node may have created the database, and written to it, before this node learns of it.
    if (database !== undefined && database < this.deps.databases.count)
      return this.mayUseNewDatabase(database);
    return this.isOperator && userTables(topology.topology.tables).every((other) => this.mayUse(other));
  }

  /** Number of the selected database; undefined in a named table. */
  get selectedDatabase(): number | undefined {
    const { chosenTable } = this;
    return chosenTable && databaseNumber(chosenTable);
  }

  /** The user name that CLIENT LIST shows. For the owner of a named table, this is the table's name. */
  get user(): string {
    return this.userIn();
  }

  /** Returns the user whose rules apply to the connection's commands in a table, by default the selected one. */
  userIn(table = this.chosenTable): string {
    if (this.aclUserName !== undefined) return this.aclUserName;
    if (table === undefined || databaseNumber(table) !== undefined) return DEFAULT_USER;
    // The default user must not escape its ACL rules by selecting a table that shares its password.
    const isRestricted =
      this.users.all.has(DEFAULT_USER) && this.passwordSource(table)?.tableId === DEFAULT_TABLE_ID;
    return isRestricted ? DEFAULT_USER : table.name;
  }

  /** The database number, or the table id for a named table. */
  get databaseId(): number {
    return this.selectedDatabase ?? this.chosenTable?.tableId ?? 0;
  }

  /**
   * Whether the connection counts as an operator, which may see and act on the clients of other users. It
   * does if it may use table `default`, or is an ACL user without a list of tables. If the default user is
   * restricted, a table's owner is not an operator, because it would bypass those restrictions.
   */
  get isOperator(): boolean {
    if (this.aclUserName !== undefined) return this.users.all.get(this.aclUserName)?.tables === undefined;
    return this.mayUseDefaultTable && (this.user === DEFAULT_USER || !this.users.isDefaultRestricted);
  }

  private get mayUseDefaultTable(): boolean {
    const defaultTable = this.deps.topology().tableById(DEFAULT_TABLE_ID);
    return defaultTable === undefined || this.mayUse(defaultTable);
  }

  userExists(name: string): boolean {
    const isOwner = name === DEFAULT_USER || this.deps.topology().table(name) !== undefined;
    return isOwner || this.users.all.has(name);
  }

  get users(): Users {
    return this.deps.users;
  }

  /** Whether the connection's ACL user has been deleted. */
  get isUserDeleted(): boolean {
    return this.aclUserName !== undefined && !this.users.all.has(this.aclUserName);
  }

  mayUseSubscriptions(subscriptions: readonly Subscription[]): boolean {
    const permissions = this.users.get(this.user)?.permissions;
    return subscriptions.every(
      ({ name, isPattern }) => permissions?.mayUseChannel(name, isPattern) !== false,
    );
  }

  mayGrant(name: string): boolean {
    const table = this.deps.topology().table(name);
    return table === undefined ? /^\d+$/.test(name) : this.mayUse(table);
  }

  /**
   * Returns whether the user may still use a table, by default the selected one. The permission may have been
   * revoked since the table was selected.
   */
  mayStillUse(table = this.chosenTable): boolean {
    return this.aclUserName === undefined || table === undefined || this.mayUse(table);
  }

  get noTableError(): Reply {
    if (this.selectFailed) return NOT_SELECTED;
    if (this.selected?.restoreId !== undefined) return RESTORING;
    return this.tableId === DEFAULT_TABLE_ID ? STARTING : TABLE_DROPPED;
  }

  /** Whether the connection is authenticated. Until it is, only the login commands are accepted. */
  get isAuthenticated(): boolean {
    if (this.aclUserName !== undefined) return true;
    const table = this.selected;
    // While the topology is unknown, a connection is trusted only if no table has a password. A connection
    // whose table was dropped was already authenticated, and must get the error that reports the drop.
    if (table === undefined)
      return this.tableId !== DEFAULT_TABLE_ID || this.passwordProtectedTables().length === 0;
    return this.mayUse(table);
  }

  reset(): void {
    this.unlockedTableIds.clear();
    this.defaultPassword = undefined;
    this.aclUserName = undefined;
    this.mayUseOpenTables = this.users.isDefaultOn;
    this.switchTable({ tableId: DEFAULT_TABLE_ID });
  }

  /**
   * Implements AUTH. `user` is the name of an ACL user or else of a table, whose password is then checked. If
   * it is undefined, the default user is assumed.
   */
  async authenticate(user: string | undefined, password: Buffer): Promise<Reply> {
    const topology = this.deps.topology();
    if (topology.isUnknown) return STARTING;
    const { isDefaultOn } = this.users;
    if ((user ?? DEFAULT_USER) === DEFAULT_USER && !isDefaultOn) return WRONG_PASSWORD;
    const aclUser = user === undefined || user === DEFAULT_USER ? undefined : this.users.get(user);
    if (aclUser !== undefined) {
      return this.users.checkPassword(aclUser, password)
        ? this.switchToAclUser(aclUser.info)
        : WRONG_PASSWORD;
    }
    const table = topology.table(user ?? DEFAULT_USER);
    if (user === undefined && table?.passwordHash === undefined) return this.authenticateAnyTable(password);
    if (table === undefined) return WRONG_PASSWORD;
    const source = this.passwordSource(table);
    if (source !== undefined) {
      if (databaseNumber(source) !== undefined && !isDefaultOn) return WRONG_PASSWORD;
      const isValid = await this.deps.passwordVerifier.verify(source, password);
      if (!isValid) return isValid === undefined ? TOO_MANY_PASSWORD_CHECKS : WRONG_PASSWORD;
      this.unlockedTableIds.add(table.tableId);
    }
    this.aclUserName = undefined;
    this.mayUseOpenTables ||= isDefaultOn;
    const isDefault = table.tableId === DEFAULT_TABLE_ID;
    this.defaultPassword = isDefault && table.passwordHash !== undefined ? Buffer.from(password) : undefined;
    // A client that authenticates again, as after a password change, stays in its database.
    const keepsTable = table.tableId === this.tableId || (isDefault && this.isInDatabase);
    if (!keepsTable) return this.switchTable(table);
    this.onPermissionsChanged();
    return OK;
  }

  /** Switches to an ACL user. The connection keeps its table if that user may use it. */
  private switchToAclUser({ name, tables }: UserInfo): Reply {
    this.aclUserName = name;
    this.unlockedTableIds.clear();
    this.defaultPassword = undefined;
    this.onPermissionsChanged();
    if (this.chosenTable !== undefined && this.mayUse(this.chosenTable)) return OK;
    const topology = this.deps.topology();
    const firstTable = tables?.map((table) => topology.table(table)).find((table) => table !== undefined);
    if (firstTable !== undefined || tables === undefined)
      return this.switchTable(firstTable ?? { tableId: DEFAULT_TABLE_ID });
    this.deselect();
    return OK;
  }

  /** Leaves the connection without a table until it selects one. */
  deselect(): void {
    this.selectFailed = true;
  }

  /**
   * Implements SELECT, by database number or table name. Returns synchronously unless a password has to be
   * checked or a database created.
   */
  select(nameOrNumber: string): Reply | Promise<Reply> {
    // Deselect first, so that any failure leaves no table selected.
    this.deselect();
    const enter = (found: TableInfo | Reply): Reply => ('kind' in found ? found : this.switchTable(found));
    const found = this.resolveTable(nameOrNumber);
    return found instanceof Promise ? found.then(enter) : enter(found);
  }

  /** Returns the table if the connection may use it, and otherwise an error reply. */
  resolveTable(nameOrNumber: string): TableOrError | Promise<TableOrError> {
    const topology = this.deps.topology();
    if (topology.isUnknown) return STARTING;
    const table = topology.table(nameOrNumber);
    if (this.isDeniedByAcl(table === undefined ? nameOrNumber : aclTableName(table), table))
      return NO_TABLE_PERMISSION;
    if (table === undefined) return this.resolveNewDatabase(nameOrNumber);
    return this.mayUse(table) ? table : this.unlockTable(table);
  }

  /**
   * Creates a numbered database when it is first selected, because Redis clients expect databases to exist
   * without being created.
   */
  private resolveNewDatabase(nameOrNumber: string): TableOrError | Promise<TableOrError> {
    if (!/^\d+$/.test(nameOrNumber)) return error('ERR invalid DB index');
    const selectedDatabase = Number(nameOrNumber);
    const { databases } = this.deps;
    if (selectedDatabase >= databases.count) return NO_TABLE;
    if (this.deps.topology().tableById(DEFAULT_TABLE_ID) === undefined) return STARTING;
    if (!this.mayUseNewDatabase(selectedDatabase)) return NOT_AUTHENTICATED;
    // `talus import` of every release retries on the words "is not there yet" (command-runner.ts).
    return databases.open(selectedDatabase).then(
      () => this.resolveTable(nameOrNumber),
      (cause: Error) =>
        error(
          `ERR database ${selectedDatabase} is created on first use and is not there yet: ${cause.message}`,
        ),
    );
  }

  private async unlockTable(table: TableInfo): Promise<TableOrError> {
    if (this.defaultPassword === undefined) return NOT_AUTHENTICATED;
    const isValid = await this.deps.passwordVerifier.verify(table, this.defaultPassword);
    if (!isValid) return isValid === undefined ? TOO_MANY_PASSWORD_CHECKS : NOT_AUTHENTICATED;
    this.unlockedTableIds.add(table.tableId);
    return table;
  }

  /**
   * Handles AUTH while table `default` has no password. The password may belong to a table that the client
   * will select next.
   */
  private async authenticateAnyTable(password: Buffer): Promise<Reply> {
    for (const table of this.passwordProtectedTables()) {
      const isValid = await this.deps.passwordVerifier.verify(table, password);
      if (isValid === undefined) return TOO_MANY_PASSWORD_CHECKS;
      if (!isValid) continue;
      this.unlockedTableIds.add(table.tableId);
      this.defaultPassword = Buffer.from(password);
      return OK;
    }
    return NO_PASSWORD_SET;
  }

  /** Returns whether the connection's ACL user is denied access to the table. */
  private isDeniedByAcl(name: string, table: TableInfo | undefined): boolean {
    if (this.aclUserName === undefined) return false;
    const user = this.users.all.get(this.aclUserName);
    const tables = user === undefined ? [] : user.tables;
    if (tables !== undefined) return !tables.includes(name);
    return table !== undefined && databaseNumber(table) === undefined && table.passwordHash !== undefined;
  }

  private mayUse(table: TableInfo): boolean {
    if (this.aclUserName !== undefined) return !this.isDeniedByAcl(aclTableName(table), table);
    if (this.unlockedTableIds.has(table.tableId)) return true;
    const source = this.passwordSource(table);
    if (source === undefined) return this.mayUseOpenTables;
    return this.unlockedTableIds.has(DEFAULT_TABLE_ID) && databaseNumber(source) !== undefined;
  }

  /** Returns whether the connection could use a numbered database that does not exist yet. */
  private mayUseNewDatabase(database: number): boolean {
    return this.aclUserName === undefined
      ? this.mayUseDefaultTable
      : !this.isDeniedByAcl(String(database), undefined);
  }

  private passwordSource(table: TableInfo): TableInfo | undefined {
    return passwordSource(table, this.deps.topology().tableById(DEFAULT_TABLE_ID));
  }

  private switchTable({ tableId }: Pick<TableInfo, 'tableId'>): Reply {
    this.tableId = tableId;
    this.selectFailed = false;
    this.onPermissionsChanged();
    return OK;
  }

  /** Whether the selected table is a numbered database. */
  private get isInDatabase(): boolean {
    const { selected } = this;
    return selected !== undefined && databaseNumber(selected) !== undefined;
  }

  private get selected(): TableInfo | undefined {
    return this.deps.topology().tableById(this.tableId);
  }

  private passwordProtectedTables(): readonly TableInfo[] {
    return this.deps.topology().topology.tables.filter(({ passwordHash }) => passwordHash !== undefined);
  }
}

/** Returns a table's name as it appears in ACL rules. For example, database 0 is `0`. */
function aclTableName(table: TableInfo): string {
  return String(databaseNumber(table) ?? table.name);
}
