/** Plans the start of a drain, of one node or of all nodes of a machine. Performs no I/O. */
import { PmError } from '../errors.js';
import { applyChange, type Change, type NodeRecord, type State } from '../model.js';
import { dependsOnNode, type NodesView, shrinkAdvice } from '../nodes/removal.js';
import { planMetadataDownReplication } from '../replicas/metadata-replicas.js';
import { rejectIfQuorumLost } from '../replicas/quorum.js';
import type { Move } from './move-plan.js';
import { planOperationMoves } from './move-scheduling.js';
import { PLANNED_OPERATION } from './operation.js';

/**
 * Returns the change that marks the nodes as draining, and the moves that will empty them. Throws if a replica has
 * nowhere to go. `label` names the nodes in that error.
 */
export function planDrain(
  state: State,
  nodes: readonly NodeRecord[],
  label: string,
  view: NodesView,
): { readonly change: Change; readonly moves: readonly Move[] } {
  const nodeIds = nodes.map(({ nodeId }) => nodeId);
  rejectIfQuorumLost(state, view, (group) => nodeIds.some((nodeId) => dependsOnNode(group, nodeId, view)));
  const putNodes = nodes.map((node): NodeRecord => ({ ...node, draining: true }));
  const marked = applyChange(state, state.cluster, { putNodes });
  // A machine holds at most one replica of the metadata.
  const [downReplication] = nodeIds.flatMap(
    (nodeId) => planMetadataDownReplication(marked, nodeId, view) ?? [],
  );
  const change = { putNodes, ...downReplication };
  const { moves, stuck } = planOperationMoves(
    nodeIds.map((nodeId) => ({ ...PLANNED_OPERATION, kind: 'drain', nodeId })),
    applyChange(state, state.cluster, change),
    view,
  );
  if (stuck === 0) return { change, moves };
  const reason = `cannot drain ${label}: ${stuck} of its replicas cannot be moved, because every other node is down, is draining, or is on a machine that already has a replica of the same slot`;
  throw new PmError(
    'FAILED_PRECONDITION',
    `${reason}; start another node first${shrinkAdvice(marked, nodeIds[0]!)}`,
  );
}
