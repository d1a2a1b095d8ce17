/**
 * Decides the settings of a restored table. It must not be readable by anyone who could not read the original, and
 * a restore never replaces a password that clients may be using.
 */
import { databaseNumber } from '../../cluster/databases.js';
import { hashesOf, type PasswordHashes } from '../../cluster/table-passwords.js';
import { DEFAULT_TABLE_ID, type TableInfo, type Topology } from '../../cluster/topology.js';
import { DEFAULT_TABLE_NAME } from '../../pm/model.js';

export interface TargetOptions {
  /** The name of the restored table. */
  readonly name: string;
  /** The password that protected the original if it had none of its own. */
  readonly sharedPassword: PasswordHashes | undefined;
  /** Accepts whatever protection the name has in the target cluster, instead of that of the original. */
  readonly usesTargetAccess?: boolean;
}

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
  { name, sharedPassword }: TargetOptions,
): PasswordHashes {
  const [from, to] = [aclName(original.name), aclName(name)];
  const outsider = users.find((user) => user.tables?.includes(to) && !user.tables.includes(from));
  if (outsider !== undefined) refuse(`ACL user ${outsider.name} may use it, but not the original`);
  const source = original.passwordHash === undefined ? sharedPassword : original;
  if (source?.passwordHash === undefined) return {};
  const defaultTable = tables.find(({ tableId }) => tableId === DEFAULT_TABLE_ID);
  const isDatabase = /^\d+$/.test(to);
  const hadDefaultPassword = source !== original || databaseNumber(original) !== undefined;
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
  return hashesOf(source);
}

/** Hashes are salted, so this is false if the same password was set twice. */
function hasPasswordOf(table: TableInfo | undefined, source: PasswordHashes): boolean {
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
