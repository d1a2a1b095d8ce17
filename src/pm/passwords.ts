/**
 * Sets and rotates the passwords of existing tables.
 *
 * Two passwords can be valid at the same time, so that clients can switch to the new one gradually. Open
 * connections are not closed. Changes are idempotent: setting the current password again keeps the previous
 * password valid.
 *
 * The default table can also get its password from the configuration of the placement manager (PM). The
 * cluster record stores the hash of the configured password that was last applied, so restarting PM with the
 * same configuration does not undo a later change by an operator.
 */

import { databaseNumber } from '../cluster/databases.js';
import { userTables } from '../cluster/manager-table.js';
import { passwordSource } from '../cluster/table-passwords.js';
import type { TableInfo } from '../cluster/topology.js';
import type { Log } from '../runtime/env.js';
import { invariant } from '../util/assert.js';
import type { Catalog } from './catalog.js';
import { PmError } from './errors.js';
import type { Risk } from './health/risks.js';
import { type ClusterRecord, DEFAULT_TABLE_NAME, findTable, type State } from './model.js';
import type { StaleMetadataGuard } from './stale-metadata-guard.js';
import { checkPassword, rejectIfManagerTable } from './validate.js';

export interface PasswordHashing {
  /** Hashes a password for storage. */
  hashPassword(password: string): Promise<string>;
  verifyPassword(password: string, hash: string): Promise<boolean>;
}

export interface PasswordChange {
  /** The new password. If undefined, the change only drops the previous password. */
  readonly password?: string;
  /** If true, the previous password stops being valid. */
  readonly dropOld: boolean;
}

type Hashes = Pick<TableInfo, 'passwordHash' | 'olderPasswordHash'>;

export class Passwords {
  /** True while the configured password is being applied, and after that has succeeded. */
  private isConfiguredSet = false;

  constructor(
    private readonly catalog: Catalog,
    private readonly hashing: PasswordHashing,
    private readonly log: Log,
    private readonly metadataGuard: Pick<StaleMetadataGuard, 'check'>,
  ) {}

  async change(name: string, desired: PasswordChange): Promise<State> {
    if (desired.password !== undefined || !desired.dropOld) checkPassword(desired.password ?? '');
    const state = await this.put(name, (table) => this.hashesAfter(table, desired));
    const { dropOld, password } = desired;
    this.log.info('table password changed', { name, isNew: password !== undefined, dropOld });
    return state;
  }

  /** Sets whether the default table's password also protects the tables that have none. Returns that table. */
  async share(isShared: boolean): Promise<TableInfo> {
    const state = await this.catalog.commit((current) => {
      const { sharesPassword = false, ...table } = requirePasswordTable(current, DEFAULT_TABLE_NAME);
      if (sharesPassword === isShared) return undefined;
      return { putTable: isShared ? { ...table, sharesPassword: true } : table };
    });
    this.log.info('sharing of the default password changed', { isShared });
    return requirePasswordTable(state, DEFAULT_TABLE_NAME);
  }

  /**
   * Applies the configured password to the default table, once per process. After a failure, the next call
   * tries again.
   */
  async setConfigured(password: string): Promise<void> {
    if (this.isConfiguredSet) return;
    this.isConfiguredSet = true;
    try {
      await this.trySetConfigured(password);
    } catch (error) {
      this.isConfiguredSet = false;
      this.log.warn('failed to apply the configured password to the default table; will retry', {
        why: String(error),
      });
    }
  }

  private async trySetConfigured(password: string): Promise<void> {
    const { cluster, tables } = this.catalog.requireState();
    const table = tables.find(({ name }) => name === DEFAULT_TABLE_NAME);
    const { obeyedPasswordHash: applied } = cluster;
    if (table === undefined || (applied && (await this.hashing.verifyPassword(password, applied)))) return;
    const after = await this.hashesAfter(table, { password, dropOld: false });
    invariant(after.passwordHash !== undefined, 'password hash is missing after setting a password');
    await this.put(DEFAULT_TABLE_NAME, async () => after, { obeyedPasswordHash: after.passwordHash });
    if (after.passwordHash !== table.passwordHash)
      this.log.warn('changed the password of the default table to the one in the configuration', {
        olderIsValid: after.olderPasswordHash !== undefined,
      });
  }

  private async put(
    name: string,
    computeHashes: (table: TableInfo) => Promise<Hashes>,
    cluster: Pick<ClusterRecord, 'obeyedPasswordHash'> = {},
  ): Promise<State> {
    await this.metadataGuard.check();
    const before = requirePasswordTable(this.catalog.requireState(), name);
    const hashes = await computeHashes(before);
    return this.catalog.commit((current) => {
      const table = requirePasswordTable(current, name);
      if (table.tableId !== before.tableId || !hashesEqual(table, before))
        throw new PmError(
          'UNAVAILABLE',
          `nothing was changed: the password of table ${name} was changed concurrently; try again`,
        );
      if (hashesEqual(table, hashes) && cluster.obeyedPasswordHash === undefined) return undefined;
      const { passwordHash: _newest, olderPasswordHash: _older, ...rest } = table;
      return { putTable: { ...rest, ...hashes }, cluster };
    });
  }

  private async hashesAfter(table: TableInfo, { password, dropOld }: PasswordChange): Promise<Hashes> {
    const { passwordHash, olderPasswordHash } = table;
    const keepsCurrentPassword =
      passwordHash !== undefined &&
      (password === undefined || (await this.hashing.verifyPassword(password, passwordHash)));
    if (keepsCurrentPassword)
      return { passwordHash, ...(olderPasswordHash && !dropOld && { olderPasswordHash }) };
    if (password === undefined)
      throw new PmError('FAILED_PRECONDITION', `table ${table.name} has no password to drop`);
    const newest = await this.hashing.hashPassword(password);
    return { passwordHash: newest, ...(passwordHash && !dropOld && { olderPasswordHash: passwordHash }) };
  }
}

/**
 * Returns a risk for each table that any client can use although the default table has a password. Without
 * that password, protected mode rejects remote clients.
 */
export function openTableRisks(state: State): readonly Risk[] {
  const defaultTable = findTable(state, DEFAULT_TABLE_NAME);
  if (defaultTable?.passwordHash === undefined) return [];
  return userTables(state.tables)
    .filter((table) => passwordSource(table, defaultTable) === undefined)
    .map(({ name }) => ({
      kind: 'open-table',
      text: `table ${name} has no password, so any client can use it; run \`talus table password ${name}\` or \`talus table share-password on\``,
    }));
}

function requirePasswordTable(state: State, name: string): TableInfo {
  rejectIfManagerTable(name, 'clients cannot access this table, so it cannot have a password');
  const table = findTable(state, name);
  if (table === undefined) throw new PmError('NOT_FOUND', `table ${JSON.stringify(name)} does not exist`);
  if (table.name === DEFAULT_TABLE_NAME || databaseNumber(table) === undefined) return table;
  const reason = `database ${name} uses the default user's password; change the password of the default table instead`;
  throw new PmError('FAILED_PRECONDITION', reason);
}

function hashesEqual(a: Hashes, b: Hashes): boolean {
  return a.passwordHash === b.passwordHash && a.olderPasswordHash === b.olderPasswordHash;
}
