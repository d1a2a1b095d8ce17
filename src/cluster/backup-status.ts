/** What a backup process and the nodes tell each other, apart from the data. */

export interface BackupStatus {
  /** The newest restore point that all backed-up tables have, or 0 if there is none yet. */
  readonly throughMs: number;
  /** The time between two backups, or 0 for a single backup. */
  readonly intervalMs: number;
  readonly gaps: readonly BackupGap[];
}

/** Times to which a table cannot be restored. */
export interface BackupGap {
  readonly table: string;
  readonly fromMs: number;
  /** 0 until the table has a restore point again. */
  readonly toMs: number;
  readonly reason: string;
}

/**
 * The settings of a node that make it more secure than a new one, without any secrets. `protected-mode` and
 * `enable-debug-command` are absent because their defaults are the strictest values.
 */
export interface SecuritySettings {
  readonly clientTls: boolean;
  readonly clientTlsNames: readonly string[];
  /** The certificate for clients is not from the cluster's CA. */
  readonly ownClientCertificate: boolean;
  readonly mutualTls: boolean;
  readonly adminTokenRequired: boolean;
  readonly sentinelPassword: boolean;
  /** The node does not listen on all interfaces. */
  readonly singleInterface: boolean;
}

export interface ClusterDescription {
  /** The id of the cluster whose backup this one was restored from, or empty. */
  readonly restoredFrom: string;
  readonly security: SecuritySettings | undefined;
}

/** A restored cluster is as secure as the strictest node was. */
export function strictestSecurity(descriptions: readonly ClusterDescription[]): SecuritySettings | undefined {
  const all = descriptions.flatMap(({ security }) => security ?? []);
  if (all.length === 0) return undefined;
  const names = new Set(all.flatMap(({ clientTlsNames }) => clientTlsNames));
  const onAny = (key: keyof SecuritySettings): boolean => all.some((security) => security[key]);
  return {
    clientTlsNames: [...names].sort(),
    clientTls: onAny('clientTls'),
    ownClientCertificate: onAny('ownClientCertificate'),
    mutualTls: onAny('mutualTls'),
    adminTokenRequired: onAny('adminTokenRequired'),
    sentinelPassword: onAny('sentinelPassword'),
    singleInterface: onAny('singleInterface'),
  };
}
