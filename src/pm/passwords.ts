/**
 * Passwords of tables that are in use: set, changed, dropped.
 *
 * Two may be valid at once, so that clients can move to the new one at their own pace; open connections stay. Repeating a change
 * is harmless: setting the newest password again leaves the older one valid.
 *
 * Table default can also get its password from PM's configuration. The hash of the one that was last applied is kept in the
 * cluster record: a restart with the same password doesn't undo what an operator has changed since.
 */

import { databaseNumber } from '../cluster/databases.js';
import type { TableInfo } from '../cluster/topology.js';
import type { Log } from '../runtime/env.js';
import { invariant } from '../util/assert.js';
import type { Catalog } from './catalog.js';
import { PmError } from './errors.js';
import { type ClusterRecord, DEFAULT_TABLE_NAME, findTable, type State } from './model.js';
import type { StaleMetadataGuard } from './stale-metadata-guard.js';
import { checkPassword, rejectIfManagerTable } from './validate.js';

export interface PasswordHashing {
  /** Turns a password into what may be stored. */
  hashPassword(password: string): Promise<string>;
  verifyPassword(password: string, hash: string): Promise<boolean>;
}

export interface PasswordChange {
  /** The new password. Undefined: only drop the older one. */
  readonly password?: string;
  /** Makes the newest password the only valid one. */
  readonly dropOld: boolean;
}

type Hashes = Pick<TableInfo, 'passwordHash' | 'olderPasswordHash'>;

export class Passwords {
  /** True while the configured password is being set, and after that has succeeded. */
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

  /** Gives table default the configured password, once in the life of this process. After a failure the next call tries again. */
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

function requirePasswordTable(state: State, name: string): TableInfo {
  rejectIfManagerTable(name, 'clients cannot access it, so it cannot have a password');
  const table = findTable(state, name);
  if (table === undefined) throw new PmError('NOT_FOUND', `table ${JSON.stringify(name)} does not exist`);
  if (table.name === DEFAULT_TABLE_NAME || databaseNumber(table) === undefined) return table;
  const reason = `database ${name} uses the default user's password; change the password of the default table instead`;
  throw new PmError('FAILED_PRECONDITION', reason);
}

function hashesEqual(a: Hashes, b: Hashes): boolean {
  return a.passwordHash === b.passwordHash && a.olderPasswordHash === b.olderPasswordHash;
}
