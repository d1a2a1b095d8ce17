/**
 * The steps of a metadata migration (`talus pm move`), which moves the metadata of the placement manager (PM)
 * between a standalone PM and the nodes. The nodes store it in the metadata slot, a shard that they replicate
 * with Raft. Stores and connections are injected, and `pm/migration/command.ts` supplies the real ones.
 *
 * Two markers ensure that at most one store is active (`pm/migration/migration-state.ts`). Reserving the
 * destination marks it as waiting for one migration id. Finalizing the source marks it as `left`, after which
 * it never changes again. Filling the destination copies the metadata into it and removes its marker.
 *
 * - To a standalone PM: check the preconditions, reserve the destination store, finalize the source, and fill
 *   the destination.
 * - Into the nodes: check the preconditions, finalize the source, have the nodes create the metadata slot
 *   (whose leader reserves it), and fill the slot.
 *
 * The command keeps no state of its own. The markers record its progress, so running it again resumes from
 * any step. Between finalizing the source and filling the destination, the metadata cannot be changed, but
 * clients are still served.
 */
import { isManagerTable } from '../../cluster/manager-table.js';
import type { NodeInfo, Topology } from '../../cluster/topology.js';
import type { LeaveRequest, PmHome, Records } from '../../rpc/admin/move-client.js';
import { type Env, pause } from '../../runtime/env.js';
import { newId } from '../catalog.js';
import { buildTopology, type State } from '../model.js';
import type { MetadataStore } from '../store.js';
import {
  fillDestination,
  isSuccessor,
  migratedState,
  readStore,
  rejectIfStoreInUse,
  reservationId,
  reserveDestination,
} from './destination.js';
import { recordsToState, stateToRecords } from './manager-side.js';

export interface MigrationSource {
  /**
   * Finalizes the source store and returns its records. A dry run only performs the checks and returns the
   * current records.
   */
  leave(request: LeaveRequest): Promise<Records>;
}

export interface DestinationPm extends Omit<PmHome, 'moveId'> {
  readonly store: Pick<MetadataStore, 'list' | 'txn'>;
}

export interface DestinationNodes {
  /** Rejects unless `sendTopology` and `arrive` can reach these nodes. Called before anything is changed. */
  check(nodes: readonly NodeInfo[]): Promise<void>;
  /**
   * Sends a node the topology that contains the metadata slot. Also rejects if the node already has that
   * topology.
   */
  sendTopology(node: NodeInfo, topology: Topology): Promise<void>;
  /** Asks the PM on this node to fill the metadata slot with the source's records. */
  arrive(node: NodeInfo, records: Records): Promise<void>;
}

export interface MoveOptions {
  readonly env: Env;
  readonly dryRun: boolean;
}

export interface MigrationOutcome {
  /**
   * `possible` means that a dry run found no obstacles. `alreadyMoved` means that the metadata was already at
   * the destination.
   */
  readonly kind: 'moved' | 'possible' | 'alreadyMoved';
  readonly state: State;
}

/** How long `fillSlot` keeps retrying, which is long enough for many elections. */
const FILL_TIMEOUT_MS = 60_000;
const RETRY_MS = 200;

export async function moveToPm(
  source: MigrationSource,
  pm: DestinationPm,
  { env, dryRun }: MoveOptions,
): Promise<MigrationOutcome> {
  const { store, description, address } = pm;
  const leave = async (moveId: string, isDryRun: boolean): Promise<State> =>
    recordsToState(await source.leave({ toPm: { moveId, description, address }, dryRun: isDryRun }));
  const freshId = newId(env);
  const before = await leave(freshId, true);
  const destination = await readStore(store);
  if (isSuccessor(destination.state, before)) return { kind: 'alreadyMoved', state: destination.state! };
  // Reuse the id of an earlier attempt, because its `Leave` call may still be in flight.
  const id = reservationId(destination.state, before) ?? freshId;
  rejectIfMovedElsewhere(before, ({ cluster }) => cluster.move?.id === id);
  rejectIfStoreInUse(destination.state, before, description);
  if (dryRun) return { kind: 'possible', state: before };
  if (id === freshId) await reserveDestination(store, destination, before.cluster.clusterId, id);
  const finalized = await withRetryAdvice(leave(id, false));
  rejectIfMovedElsewhere(finalized, ({ cluster }) => cluster.move?.id === id);
  await withRetryAdvice(fillDestination(store, finalized));
  return { kind: 'moved', state: migratedState(finalized) };
}

export async function moveToNodes(
  source: MigrationSource,
  nodes: DestinationNodes,
  { env, dryRun }: MoveOptions,
): Promise<MigrationOutcome> {
  const leave = async (isDryRun: boolean): Promise<State> =>
    recordsToState(await source.leave({ toPm: null, dryRun: isDryRun }));
  const isForNodes = ({ tables }: State): boolean => tables.some(isManagerTable);
  const before = await leave(true);
  rejectIfMovedElsewhere(before, isForNodes);
  const isFinalized = before.cluster.move !== undefined;
  if (!isFinalized && isForNodes(before)) return { kind: 'alreadyMoved', state: before };
  // When a migration is resumed, only a majority of the slot's nodes must be reachable.
  if (!isFinalized) await nodes.check(before.nodes);
  if (dryRun) return { kind: 'possible', state: before };
  const finalized = await withRetryAdvice(leave(false));
  rejectIfMovedElsewhere(finalized, isForNodes);
  if (finalized.cluster.move === undefined) return { kind: 'alreadyMoved', state: finalized };
  await withRetryAdvice(fillSlot(nodes, finalized, env));
  return { kind: 'moved', state: migratedState(finalized) };
}

/**
 * Sends the topology with the new metadata slot to the slot's initial voters (`birthNodeIds`), and then tries
 * them in turn until one accepts the records. Attempts fail until the slot has elected a leader.
 */
async function fillSlot(nodes: DestinationNodes, finalized: State, env: Env): Promise<void> {
  const topology = buildTopology(migratedState(finalized));
  const { birthNodeIds } = topology.tables.find(isManagerTable)!.groups[0]!;
  const voters = topology.nodes.filter(({ nodeId }) => birthNodeIds.includes(nodeId));
  const records = stateToRecords(finalized);
  const deadlineMs = env.monotonicMs() + FILL_TIMEOUT_MS;
  for (let attempt = 0; ; attempt++) {
    await Promise.allSettled(voters.map((node) => nodes.sendTopology(node, topology)));
    const node = voters[attempt % voters.length]!;
    try {
      return await nodes.arrive(node, records);
    } catch (error) {
      if (isRejection(error)) throw error;
      const names = voters.map(({ name }) => name).join(', ');
      if (env.monotonicMs() >= deadlineMs)
        throw new Error(
          `a majority of ${names} must be up; the request to ${node.name} failed: ${(error as Error).message}`,
        );
    }
    await pause(env, RETRY_MS);
  }
}

/**
 * Throws if the source was finalized for a different destination. A second destination would result in two
 * active PMs.
 */
function rejectIfMovedElsewhere(state: State, isThisMove: (state: State) => boolean): void {
  const { move } = state.cluster;
  if (move?.kind !== 'left' || isThisMove(state)) return;
  throw new Error(
    `this PM's metadata has already been moved to ${move.to}; complete that migration, then connect to the new PM with --pm. If the new metadata store is lost, see talus pm recover`,
  );
}

/**
 * Awaits a step. If it fails for any reason other than a rejection, extends the error to say that the
 * migration is incomplete and must be run again.
 */
async function withRetryAdvice<T>(step: Promise<T>): Promise<T> {
  try {
    return await step;
  } catch (error) {
    if (isRejection(error)) throw error;
    const advice =
      'the metadata migration is incomplete, so the cluster may have no active placement manager; run the same command again';
    throw new Error(`${(error as Error).message}; ${advice}`, { cause: error });
  }
}

function isRejection(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'FAILED_PRECONDITION';
}
