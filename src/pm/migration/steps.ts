/**
 * The steps of `talus pm move`. Stores and connections are handed in (command.ts has the real ones).
 *
 *   to a PM process   check ─▶ reserve its store ─▶ leave the old home ─▶ fill the store
 *   into the nodes    check ─▶ leave the old home ─▶ nodes make the manager's slot, whose leader reserves it ─▶ fill the slot
 *
 * The command keeps no state of its own: the marks in the two homes (migration-state.ts) record its progress, so repeating it resumes at any step. Between
 * leaving and filling the metadata can't be changed, but clients are served.
 */
import { isManagerTable } from '../../cluster/manager-table.js';
import type { NodeInfo, Topology } from '../../cluster/topology.js';
import type { LeaveRequest, PmHome, Records } from '../../rpc/admin/move-client.js';
import { type Env, pause } from '../../runtime/env.js';
import { newId } from '../catalog.js';
import { type State, topologyOf } from '../model.js';
import type { MetadataStore } from '../store.js';
import { arrivedState, awaitedId, fill, isSuccessor, readHome, refuseTaken, reserve } from './destination.js';
import { recordsOf, stateOf } from './manager-side.js';

export interface OldHome {
  leave(request: LeaveRequest): Promise<Records>;
}

export interface NewPm extends Omit<PmHome, 'moveId'> {
  readonly store: Pick<MetadataStore, 'list' | 'txn'>;
}

export interface Nodes {
  /** Rejects, before anything is changed, unless the two calls below can reach these nodes. */
  check(nodes: readonly NodeInfo[]): Promise<void>;
  /** Sends a node the topology that contains the manager's slot. Also rejects if the node has that topology already. */
  sendTopology(node: NodeInfo, topology: Topology): Promise<void>;
  arrive(node: NodeInfo, records: Records): Promise<void>;
}

export interface MoveOptions {
  readonly env: Env;
  readonly dryRun: boolean;
}

export interface Outcome {
  /** `possible`: a dry run found nothing in the way. `there`: the metadata was in the new home already. */
  readonly kind: 'moved' | 'possible' | 'there';
  readonly state: State;
}

/** How long `fillSlot` keeps trying: enough for many elections. */
const ARRIVAL_MS = 60_000;
const ASK_AGAIN_MS = 200;

export async function moveToPm(old: OldHome, pm: NewPm, { env, dryRun }: MoveOptions): Promise<Outcome> {
  const { store, description, address } = pm;
  const leave = async (moveId: string, isDry: boolean): Promise<State> =>
    stateOf(await old.leave({ toPm: { moveId, description, address }, dryRun: isDry }));
  const freshId = newId(env);
  const before = await leave(freshId, true);
  const found = await readHome(store);
  if (isSuccessor(found.state, before)) return { kind: 'there', state: found.state! };
  // Reuse the id of an earlier attempt: its Leave call may still be in flight.
  const id = awaitedId(found.state, before) ?? freshId;
  refuseOtherMove(before, ({ cluster }) => cluster.move?.id === id);
  refuseTaken(found.state, before, description);
  if (dryRun) return { kind: 'possible', state: before };
  if (id === freshId) await reserve(store, found, before.cluster.clusterId, id);
  const left = await unfinished(leave(id, false));
  refuseOtherMove(left, ({ cluster }) => cluster.move?.id === id);
  await unfinished(fill(store, left));
  return { kind: 'moved', state: arrivedState(left) };
}

export async function moveToNodes(
  old: OldHome,
  nodes: Nodes,
  { env, dryRun }: MoveOptions,
): Promise<Outcome> {
  const leave = async (isDry: boolean): Promise<State> =>
    stateOf(await old.leave({ toPm: null, dryRun: isDry }));
  const isForNodes = ({ tables }: State): boolean => tables.some(isManagerTable);
  const before = await leave(true);
  refuseOtherMove(before, isForNodes);
  const hasLeft = before.cluster.move !== undefined;
  if (!hasLeft && isForNodes(before)) return { kind: 'there', state: before };
  // When a move is resumed, only a majority of the slot's nodes has to be reachable.
  if (!hasLeft) await nodes.check(before.nodes);
  if (dryRun) return { kind: 'possible', state: before };
  const left = await unfinished(leave(false));
  refuseOtherMove(left, isForNodes);
  if (left.cluster.move === undefined) return { kind: 'there', state: left };
  await unfinished(fillSlot(nodes, left, env));
  return { kind: 'moved', state: arrivedState(left) };
}

async function fillSlot(nodes: Nodes, left: State, env: Env): Promise<void> {
  const topology = topologyOf(arrivedState(left));
  const { birthNodeIds } = topology.tables.find(isManagerTable)!.groups[0]!;
  const voters = topology.nodes.filter(({ nodeId }) => birthNodeIds.includes(nodeId));
  const records = recordsOf(left);
  const deadlineMs = env.monotonicMs() + ARRIVAL_MS;
  for (let attempt = 0; ; attempt++) {
    await Promise.allSettled(voters.map((node) => nodes.sendTopology(node, topology)));
    const node = voters[attempt % voters.length]!;
    try {
      return await nodes.arrive(node, records);
    } catch (error) {
      if (isRefusal(error)) throw error;
      const names = voters.map(({ name }) => name).join(', ');
      if (env.monotonicMs() >= deadlineMs)
        throw new Error(`most of ${names} must be up, and ${node.name} says: ${(error as Error).message}`);
    }
    await pause(env, ASK_AGAIN_MS);
  }
}

/** Throws if the old home was left for another destination: a second new home would be a second manager. */
function refuseOtherMove(state: State, isThisMove: (state: State) => boolean): void {
  const { move } = state.cluster;
  if (move?.kind !== 'left' || isThisMove(state)) return;
  throw new Error(
    `the metadata has left this PM for ${move.to}: finish that move, and name a manager of that home in --pm; if that home is lost, see talus pm recover`,
  );
}

/** If the step fails, other than by a refusal, adds to its error that the move is unfinished and must be repeated. */
async function unfinished<T>(step: Promise<T>): Promise<T> {
  try {
    return await step;
  } catch (error) {
    if (isRefusal(error)) throw error;
    const left =
      'the move is not finished, and the cluster may have no manager until it is: repeat the command';
    throw new Error(`${(error as Error).message}; ${left}`, { cause: error });
  }
}

function isRefusal(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'FAILED_PRECONDITION';
}
