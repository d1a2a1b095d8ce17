/**
 * The planner for a slot that is placed on the node of its only voter again, before that voter has left. The desired
 * member then has a new incarnation, which could join only after the voter had been removed, because a node has one
 * replica of a slot. The voter therefore becomes the desired member again.
 */

import { hasMember, isAbandoned } from '../../cluster/group-members.js';
import type { GroupInfo, GroupMember } from '../../cluster/topology.js';
import type { NodeRegistry } from '../nodes/registry.js';
import type { Planner } from '../planner-loop.js';

type LeadersView = Pick<NodeRegistry, 'leaderOf' | 'epochOf'>;

export function soleReplicaPlanner(view: LeadersView): Planner {
  return {
    failureMessage: 'cannot keep the only replica of a slot yet; will retry',
    isUrgent: false,
    next({ cluster, tables }) {
      for (const table of tables)
        for (const [slot, group] of table.groups.entries()) {
          const voter = findBlockingVoter(group, cluster.epoch, view);
          if (voter === undefined) continue;
          return {
            change: {
              putTable: { ...table, groups: table.groups.with(slot, { ...group, members: [voter] }) },
            },
            successLog: ['keeping the only replica of a slot', { name: table.name, slot }],
          };
        }
      return undefined;
    },
  };
}

/**
 * A member that has been removed must never be desired again. This one cannot have been removed since its report: it had no
 * learner to hand over to, and the current topology lets it add none.
 */
function findBlockingVoter(group: GroupInfo, epoch: number, view: LeadersView): GroupMember | undefined {
  if (group.members?.length !== 1) return undefined;
  const leader = view.leaderOf(group.groupId);
  if (leader?.nodeId !== group.members[0]!.nodeId || view.epochOf(leader.nodeId) < epoch) return undefined;
  const { configuration } = leader.report;
  if (configuration?.voters.length !== 1 || configuration.learners.length > 0 || configuration.joint)
    return undefined;
  const voter = configuration.voters[0]!;
  const isBlocking = voter.nodeId === leader.nodeId && !hasMember(group.members, voter);
  return isBlocking && !isAbandoned(group.recovery, voter) ? voter : undefined;
}
