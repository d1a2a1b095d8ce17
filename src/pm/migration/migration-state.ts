/**
 * The mark that `talus pm move` puts into the cluster record. A home is where the metadata is stored: the store of a PM process, or the manager's
 * slot in the nodes. A manager whose home has a mark changes nothing and serves no node; one with metadata and no mark is live.
 *
 *   old home   live ──▶ left, for good
 *   new home   empty, or left earlier ──▶ awaited ──▶ live
 *
 * A new home becomes live only with the metadata of a home that was left with the same id. So at most one home is live, and each id is used once.
 */
import { PmError } from '../errors.js';

export interface SourceFinalized {
  readonly kind: 'left';
  readonly id: string;
  /** Describes the new home to the operator. */
  readonly to: string;
  /** `host:port` of the new home's managers, as far as they are known. */
  readonly addresses: readonly string[];
}

export interface DestinationReserved {
  readonly kind: 'awaited';
  readonly id: string;
}

export type MigrationState = SourceFinalized | DestinationReserved;

/** The id of a move into the nodes. It is unique: each such move creates a new slot, and no group id is used twice. */
export function slotMigrationId(groupId: number): string {
  return `slot-${groupId}`;
}

export function describeMigration(migration: MigrationState): string {
  if (migration.kind === 'awaited')
    return 'the cluster metadata is being migrated to this PM; if talus pm move was interrupted, run the same command again';
  const advice =
    migration.addresses.length === 0
      ? 'connect there instead'
      : `connect there instead (--pm ${migration.addresses.join(',')})`;
  return `the cluster metadata has moved to ${migration.to}: ${advice}; if talus pm move was interrupted, run the same command again`;
}

/** The code is UNAVAILABLE, because to a starting node FAILED_PRECONDITION means that its data folder is refused. Nodes then try the new home. */
export function migrationError(migration: MigrationState): PmError {
  return new PmError(
    'UNAVAILABLE',
    describeMigration(migration),
    migration.kind === 'left' ? migration.addresses[0] : undefined,
  );
}
