/**
 * Decides the settings of a restored table. It must not be readable by anyone who could not read the original, and
 * a restore never replaces a password that clients may be using.
 */
import { databaseNumber } from '../../cluster/databases.js';
import { passwordSource } from '../../cluster/table-passwords.js';
import { DEFAULT_TABLE_ID, type TableInfo, type Topology } from '../../cluster/topology.js';
import { DEFAULT_TABLE_NAME } from '../../pm/model.js';

export interface TargetOptions {
  /** The name of the restored table. */
  readonly name: string;
  /** The default table as of the restore point, whose password may have protected the original. */
  readonly originalDefault: TableInfo | undefined;
  /** Accepts whatever protection the name has in the target cluster, instead of that of the original. */
  readonly usesTargetAccess?: boolean;
}

type Passwords = Pick<TableInfo, 'passwordHash' | 'olderPasswordHash'>;

/** Returns the table to request from PM. Without a password, it keeps the one that it has in the cluster. */
export function targetSettings(original: TableInfo, topology: Topology, options: TargetOptions): TableInfo {
  const { name } = options;
  const existing = topology.tables.find((table) => table.name === name);
  if (existing !== undefined && describeKind(existing) !== describeKind(original))
    throw new Error(
      `it is ${describeKind(existing)}, but the original is ${describeKind(original)}; choose another name`,
    );
  const { passwordHash: _newest, olderPasswordHash: _older, ...settings } = original;
  const passwords = options.usesTargetAccess ? {} : choosePasswords(original, existing, topology, options);
  return { ...settings, ...passwords, name, groups: [] };
}

function describeKind({ by, mode }: TableInfo): string {
  return `a ${by ?? 'hash'}-partitioned table in ${mode} mode`;
}

function choosePasswords(
  original: TableInfo,
  existing: TableInfo | undefined,
  { tables, users = [] }: Topology,
  { name, originalDefault }: TargetOptions,
): Passwords {
  const [from, to] = [aclName(original.name), aclName(name)];
  const outsider = users.find((user) => user.tables?.includes(to) && !user.tables.includes(from));
  if (outsider !== undefined) refuse(`ACL user ${outsider.name} may use it, but not the original`);
  const source = passwordSource(original, originalDefault);
  if (source?.passwordHash === undefined) return {};
  const defaultTable = tables.find(({ tableId }) => tableId === DEFAULT_TABLE_ID);
  const isDatabase = /^\d+$/.test(to);
  const hadDefaultPassword = databaseNumber(source) !== undefined;
  if (isDatabase && !hadDefaultPassword)
    refuse('it belongs to the default user, but the original had a password of its own');
  const current = isDatabase ? defaultTable : existing;
  if (hasPasswordOf(current, source)) return {};
  if (current?.passwordHash !== undefined) refuse("its password was set separately from the original's");
  if (isDatabase && name !== DEFAULT_TABLE_NAME)
    refuse('it has no password, but the original had one, which restoring table default first would set');
  if (!isDatabase && hadDefaultPassword) {
    if (defaultTable?.sharesPassword && hasPasswordOf(defaultTable, source)) return {};
    // With a copy of its password, the default user could log in as the table's owner, to whom no rules apply.
    if (users.some((user) => user.name === DEFAULT_TABLE_NAME))
      refuse('the ACL rules of the default user would not apply to it');
  }
  const { passwordHash, olderPasswordHash } = source;
  return { passwordHash, ...(olderPasswordHash && { olderPasswordHash }) };
}

/** Hashes are salted, so this is false if the same password was set twice. */
function hasPasswordOf(table: TableInfo | undefined, source: TableInfo): boolean {
  return table?.passwordHash === source.passwordHash;
}

function aclName(name: string): string {
  return name === DEFAULT_TABLE_NAME ? '0' : name;
}

function refuse(reason: string): never {
  throw new Error(
    `${reason}; to protect the data as this cluster protects that name, add --use-target-access`,
  );
}
