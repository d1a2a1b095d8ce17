/**
 * Checks that member IDs are never reused. A removed member's data is deleted, so a node that rejoins a group
 * must get a new ID. PM may desire a member again only while it is the only member of its group.
 */

import type { Topology } from '../../../src/cluster/topology.js';
import { allMembers, desiredMemberIds } from '../../../src/node/topology/members.js';
import type { Configuration, MemberId } from '../../../src/raft/message.js';
import { nodeIdOf } from '../../../src/slot/model/replica-descriptor.js';
import type { Reporter } from './reporter.js';

interface MemberIds {
  desired: ReadonlySet<MemberId>;
  readonly removed: Set<MemberId>;
}

export class Members {
  private readonly groups = new Map<number, MemberIds>();
  /** The configuration of each group's latest leader. */
  private readonly latest = new Map<number, { term: number; configuration: Configuration }>();
  private epoch = 0;

  constructor(private readonly reporter: Reporter) {}

  /** Records the desired members in PM's topology. Ignores epochs that were already seen. */
  observe(topology: Topology | undefined): void {
    if (topology === undefined || topology.epoch <= this.epoch) return;
    this.epoch = topology.epoch;
    for (const { groups } of topology.tables) {
      for (const group of groups) this.desired(group.groupId, new Set(desiredMemberIds(group)));
    }
  }

  led(groupId: number, term: number, configuration: Configuration): void {
    const known = this.latest.get(groupId);
    if (known === undefined || term >= known.term) this.latest.set(groupId, { term, configuration });
  }

  desired(groupId: number, desired: ReadonlySet<MemberId>): void {
    const ids = this.groups.get(groupId) ?? { desired, removed: new Set() };
    this.groups.set(groupId, ids);
    for (const member of ids.desired) if (!desired.has(member)) ids.removed.add(member);
    for (const member of desired) {
      if (ids.removed.delete(member) && !this.isOnlyMember(groupId, member))
        this.reporter.fail(`group ${groupId}: member ID ${member} of node ${nodeIdOf(member)} was reused`);
    }
    ids.desired = desired;
  }

  private isOnlyMember(groupId: number, member: MemberId): boolean {
    const known = this.latest.get(groupId);
    return known !== undefined && allMembers(known.configuration).every((other) => other === member);
  }
}
