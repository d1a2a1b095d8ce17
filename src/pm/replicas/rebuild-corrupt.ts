/**
 * Replaces damaged members: each gets a successor on the same node, with the next incarnation. Pure.
 *
 * This is done only where the group works without them: it has a leader on another node, and most of the other voters are on living nodes that
 * report nothing wrong with their own copies. Leaders check that once more before they change anything. Any other group is left as it is:
 * the damaged copy may be all that is left of it.
 */
import { desiredMembers, hasMember, INCARNATION_MAX } from '../../cluster/group-members.js';
import { isLostCommits } from '../../cluster/lost-commits.js';
import type { DamagedMember, GroupInfo, GroupMember } from '../../cluster/topology.js';
import type { State } from '../model.js';
import type { LeaderView } from '../nodes/registry.js';
import type { Planner, Step } from '../planner-loop.js';

/** What the nodes report. */
export interface RenewalView {
  /** Nodes that report a damaged member. */
  readonly damagedNodeIds: readonly number[];
  isAlive(nodeId: number): boolean;
  leaderOf(groupId: number): LeaderView | undefined;
  damageOf(nodeId: number, groupId: number): DamagedMember | undefined;
}

export function renewals(view: RenewalView): Planner {
  return {
    waiting: 'damaged members are not replaced yet',
    isUrgent: true,
    next(state) {
      for (const nodeId of view.damagedNodeIds) {
        const step = renewalOf(state, nodeId, view);
        if (step !== undefined) return step;
      }
      return undefined;
    },
  };
}

/** The step that replaces the node's damaged members in the first table where that is safe. */
function renewalOf(state: State, nodeId: number, view: RenewalView): Step | undefined {
  for (const table of state.tables) {
    let renewed = 0;
    const groups = table.groups.map((group) => {
      const damaged = view.damageOf(nodeId, group.groupId);
      if (damaged === undefined || !isToBeRenewed(group, { nodeId, ...damaged }, view)) return group;
      // Such a replica may hold the last copy of acknowledged writes.
      if (isLostCommits(damaged.why)) return group;
      renewed++;
      return withRenewed(group, nodeId);
    });
    if (renewed > 0)
      return {
        change: { putTable: { ...table, groups } },
        done: ['damaged members are replaced', { nodeId, members: renewed }],
      };
  }
  return undefined;
}

function isToBeRenewed(group: GroupInfo, member: GroupMember, view: RenewalView): boolean {
  if (!hasMember(desiredMembers(group), member)) return false;
  if ((group.nextIncarnation ?? 1) >= INCARNATION_MAX) return false;
  const leader = view.leaderOf(group.groupId);
  if (leader === undefined || leader.nodeId === member.nodeId) return false;
  const voters = leader.report.configuration?.voters ?? [];
  const others = voters.filter((voter) => voter.nodeId !== member.nodeId);
  const healthy = others.filter(
    ({ nodeId }) => view.isAlive(nodeId) && view.damageOf(nodeId, group.groupId) === undefined,
  );
  return healthy.length * 2 > others.length;
}

function withRenewed(group: GroupInfo, nodeId: number): GroupInfo {
  const incarnation = group.nextIncarnation ?? 1;
  const members = desiredMembers(group).map((member) =>
    member.nodeId === nodeId ? { nodeId, incarnation } : member,
  );
  return { ...group, members, nextIncarnation: incarnation + 1 };
}
