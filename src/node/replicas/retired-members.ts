/**
 * Tracks the former Raft members on this node: those that were dropped, removed or found corrupt. Such a
 * member must never be recreated, because it would have forgotten its votes and acknowledgments.
 */
import type { MemberId } from '../../raft/message.js';
import type { ReplicaDescriptor } from '../../slot/model/replica-descriptor.js';

export class RetiredMembers {
  private readonly byGroup = new Map<number, Set<MemberId>>();

  get groupIds(): Iterable<number> {
    return this.byGroup.keys();
  }

  add({ groupId, memberId }: ReplicaDescriptor): void {
    const members = this.byGroup.getOrInsertComputed(groupId, () => new Set());
    members.add(memberId);
  }

  has(groupId: number, memberId: MemberId): boolean {
    return this.byGroup.get(groupId)?.has(memberId) === true;
  }

  /** Returns whether this node has ever retired a member of the group. */
  hasAny(groupId: number): boolean {
    return this.byGroup.has(groupId);
  }
}
