/**
 * The placement manager's side of a metadata migration (`talus pm move`, see `pm/migration/steps.ts`), which
 * moves the cluster metadata to another store. As the source (`leave`), it finalizes its store by setting the
 * `left` marker, after which the store never changes again. As the destination in the nodes (`arrive`), it
 * writes the migrated metadata into the Raft-replicated slot that was reserved for it.
 */
import { isManagerTable } from '../../cluster/manager-table.js';
import type { LeaveRequest, Records } from '../../rpc/admin/move-client.js';
import type { Catalog } from '../catalog.js';
import { PmError } from '../errors.js';
import { decodeState, encodeState, type State } from '../model.js';
import { type MetadataStore, StoreError } from '../store.js';
import type { PlacementView } from '../tables.js';
import { fillDestination } from './destination.js';
import { finalizeSourceForNodes, finalizeSourceForPm } from './finalize-source.js';

export class MetadataMigration {
  constructor(
    private readonly store: MetadataStore,
    private readonly catalog: Catalog,
    private readonly placementView: (state: State) => PlacementView,
  ) {}

  /**
   * Finalizes this store as the source of a migration, and resolves with its metadata. Changes nothing in a
   * dry run, if the store is already finalized, or if the destination is the nodes and the metadata is
   * already there.
   */
  async leave({ toPm, dryRun }: LeaveRequest): Promise<Records> {
    const { storedState } = this.catalog;
    if (storedState?.cluster.move?.kind === 'left') return stateToRecords(storedState);
    if (toPm?.moveId === '')
      throw new PmError(
        'INVALID_ARGUMENT',
        'move_id: expected the ID of the migration that reserved the destination store',
      );
    const after = await this.catalog.commit((state) => {
      const change = toPm
        ? finalizeSourceForPm(state, toPm)
        : finalizeSourceForNodes(state, this.placementView(state));
      return dryRun ? undefined : change;
    });
    return stateToRecords(after);
  }

  async arrive(records: Records): Promise<void> {
    const sourceState = recordsToState(records);
    if (sourceState.cluster.move?.kind !== 'left')
      throw new PmError(
        'INVALID_ARGUMENT',
        'records: expected metadata from a store that was finalized for migration',
      );
    const { state } = this.catalog;
    if (
      state !== undefined &&
      state.cluster.epoch > sourceState.cluster.epoch &&
      !state.tables.some(isManagerTable)
    )
      throw new PmError(
        'FAILED_PRECONDITION',
        'a later migration has moved the metadata from the built-in PM to a separate PM process; connect to the current PM',
      );
    await fillDestination(this.store, sourceState).catch((error: unknown) => {
      throw error instanceof StoreError ? new PmError('UNAVAILABLE', error.message) : error;
    });
  }
}

export function stateToRecords(state: State): Records {
  const records = encodeState(state).flatMap((write) =>
    write.kind === 'put' ? [{ key: write.key, value: write.value }] : [],
  );
  return { records };
}

export function recordsToState({ records }: Records): State {
  const state = decodeState(records.map((record) => ({ ...record, revision: 0 })));
  if (state === undefined) throw new PmError('INVALID_ARGUMENT', 'records: the cluster record is missing');
  return state;
}
