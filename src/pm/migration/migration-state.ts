/**
 * The state of a metadata migration, which `talus pm move` stores as a marker in the cluster record. A
 * migration moves the metadata of the placement manager (PM) from one store to another. Each store belongs to
 * a standalone PM, or is the metadata slot, a shard that the nodes replicate with Raft.
 *
 * A store with metadata and no marker is live. A PM whose store has a marker makes no changes and serves no
 * nodes. The marker `left` means that the source is finalized and its metadata has moved out. The marker
 * `awaited` means that the destination is reserved and waits for the metadata. The transitions are:
 * - Source: from live to `left`, permanently.
 * - Destination: from empty (or `left` by an earlier migration) to `awaited`, and then to live.
 *
 * A destination becomes live only with the metadata of a source that was finalized with the same migration
 * id. At most one store is therefore live at any time, and each id is used only once.
 */
import { PmError } from '../errors.js';

export interface SourceFinalized {
  readonly kind: 'left';
  readonly id: string;
  /** A description of the destination, for the operator. */
  readonly to: string;
  /** The `host:port` of the destination's PMs, as far as they are known. */
  readonly addresses: readonly string[];
}

export interface DestinationReserved {
  readonly kind: 'awaited';
  readonly id: string;
}

export type MigrationState = SourceFinalized | DestinationReserved;

/**
 * Returns the id of a migration into the nodes. It is unique, because each such migration creates a new slot
 * and group ids are never reused.
 */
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

/**
 * Returns the error for a request to a marked store. The code is `UNAVAILABLE`, which makes nodes try the
 * destination. A starting node would take `FAILED_PRECONDITION` to mean that its data directory was rejected.
 */
export function migrationError(migration: MigrationState): PmError {
  return new PmError(
    'UNAVAILABLE',
    describeMigration(migration),
    migration.kind === 'left' ? migration.addresses[0] : undefined,
  );
}
