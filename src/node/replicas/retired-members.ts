/**
 * Former members of groups on this node: dropped, removed, or damaged. None of them is ever created again, because its promises (votes,
 * acknowledgements) are forgotten.
 */
import type { MemberId } from '../../raft/message.js';
import type { ReplicaDescriptor } from '../../slot/model/replica-descriptor.js';

export class RetiredMembers {
  private readonly byGroup = new Map<number, Set<MemberId>>();

  get groupIds(): Iterable<number> {
    return this.byGroup.keys();
  }

  add({ groupId, memberId }: ReplicaDescriptor): void {
    const members = this.byGroup.get(groupId) ?? new Set();
    this.byGroup.set(groupId, members.add(memberId));
  }

  has(groupId: number, memberId: MemberId): boolean {
    return this.byGroup.get(groupId)?.has(memberId) === true;
  }

  /** Whether any member of the group was here. */
  hasAny(groupId: number): boolean {
    return this.byGroup.has(groupId);
  }
}
