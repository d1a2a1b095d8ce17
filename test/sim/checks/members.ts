/**
 * A member's id is given once: what its node held under it is gone when it is no longer wished, and whoever comes back is another.
 */

import type { Topology } from '../../../src/cluster/topology.js';
import { desiredMemberIds } from '../../../src/node/topology/members.js';
import type { MemberId } from '../../../src/raft/message.js';
import { nodeIdOf } from '../../../src/slot/model/replica-descriptor.js';
import type { Tell } from './tell.js';

interface Given {
  desired: ReadonlySet<MemberId>;
  readonly gone: Set<MemberId>;
}

export class Members {
  private readonly groups = new Map<number, Given>();
  private epoch = 0;

  constructor(private readonly tell: Tell) {}

  /** What PM wishes for now; an older one is known. */
  look(topology: Topology | undefined): void {
    if (topology === undefined || topology.epoch <= this.epoch) return;
    this.epoch = topology.epoch;
    for (const { groups } of topology.tables) {
      for (const group of groups) this.desired(group.groupId, new Set(desiredMemberIds(group)));
    }
  }

  desired(groupId: number, desired: ReadonlySet<MemberId>): void {
    const given = this.groups.get(groupId) ?? { desired, gone: new Set() };
    this.groups.set(groupId, given);
    for (const member of given.desired) if (!desired.has(member)) given.gone.add(member);
    for (const member of desired) {
      if (given.gone.has(member))
        this.tell.fail(`group ${groupId}: a member of node ${nodeIdOf(member)} is wished again as ${member}`);
    }
    given.desired = desired;
  }
}
