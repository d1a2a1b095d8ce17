/**
 * The planner that rebuilds corrupt replicas. The placement manager's reconciliation loop
 * (`pm/planner-loop.ts`) calls `next` repeatedly and commits the metadata change that it returns.
 *
 * A Raft member is identified by a node id and an incarnation number. Each corrupt member is replaced by a
 * member on the same node with the next incarnation, which Raft treats as a new member that starts empty and
 * catches up from the leader.
 *
 * A replica is rebuilt only if its Raft group works without it. The group must have a leader on another node,
 * and a majority of the other voters must be on live nodes and must not be quarantined. A degraded
 * replica still votes, but cannot send a snapshot, so the leader must be intact. The leader
 * checks this again before it changes the membership. Any other group is left untouched, because the corrupt
 * replica may be all that remains of its data.
 */

import { isDegraded } from '../../cluster/degraded.js';
import { desiredMembers, hasMember, INCARNATION_MAX } from '../../cluster/group-members.js';
import { isLostCommits } from '../../cluster/lost-commits.js';
import type { CorruptMember, GroupInfo, GroupMember } from '../../cluster/topology.js';
import type { State } from '../model.js';
import type { LeaderView } from '../nodes/registry.js';
import type { PlannedAction, Planner } from '../planner-loop.js';

/** The state of nodes and replicas according to the nodes' reports. */
export interface CorruptionView {
  /** The nodes that report a corrupt replica. */
  readonly corruptNodeIds: readonly number[];
  isAlive(nodeId: number): boolean;
  leaderOf(groupId: number): LeaderView | undefined;
  getCorruption(nodeId: number, groupId: number): CorruptMember | undefined;
}

export function corruptReplicaPlanner(view: CorruptionView): Planner {
  return {
    failureMessage: 'cannot rebuild corrupt replicas yet; will retry',
    isUrgent: true,
    next(state) {
      for (const nodeId of view.corruptNodeIds) {
        const action = planRebuild(state, nodeId, view);
        if (action !== undefined) return action;
      }
      return undefined;
    },
  };
}

/** Returns the action that rebuilds the node's corrupt replicas in the first table where that is safe. */
function planRebuild(state: State, nodeId: number, view: CorruptionView): PlannedAction | undefined {
  for (const table of state.tables) {
    let rebuildCount = 0;
    const groups = table.groups.map((group) => {
      const corruption = view.getCorruption(nodeId, group.groupId);
      if (corruption === undefined || !canRebuildSafely(group, { nodeId, ...corruption }, view)) return group;
      // A replica that was stopped because the leader lost committed entries may hold the last copy of
      // acknowledged writes.
      if (isLostCommits(corruption.why)) return group;
      rebuildCount++;
      return withNewIncarnation(group, nodeId);
    });
    if (rebuildCount > 0)
      return {
        change: { putTable: { ...table, groups } },
        successLog: ['rebuilding corrupt replicas', { nodeId, members: rebuildCount }],
      };
  }
  return undefined;
}

function canRebuildSafely(group: GroupInfo, member: GroupMember, view: CorruptionView): boolean {
  if (!hasMember(desiredMembers(group), member)) return false;
  if ((group.nextIncarnation ?? 1) >= INCARNATION_MAX) return false;
  const leader = view.leaderOf(group.groupId);
  if (leader === undefined || view.getCorruption(leader.nodeId, group.groupId) !== undefined) return false;
  const voters = leader.report.configuration?.voters ?? [];
  const others = voters.filter((voter) => voter.nodeId !== member.nodeId);
  const healthy = others.filter(({ nodeId }) => {
    const corruption = view.getCorruption(nodeId, group.groupId);
    return view.isAlive(nodeId) && (corruption === undefined || isDegraded(corruption.why));
  });
  return healthy.length * 2 > others.length;
}

function withNewIncarnation(group: GroupInfo, nodeId: number): GroupInfo {
  const incarnation = group.nextIncarnation ?? 1;
  const members = desiredMembers(group).map((member) =>
    member.nodeId === nodeId ? { nodeId, incarnation } : member,
  );
  return { ...group, members, nextIncarnation: incarnation + 1 };
}
