/** Derives the Raft settings of one replica from those of its node. */
import type { RaftSettings } from '../raft/ready.js';
import { nodeIdOf, type ReplicaDescriptor, ringDistance } from './model/replica-descriptor.js';
import type { SlotPeers, SlotSettings } from './slot-deps.js';

export function raftSettings(
  { raft }: SlotSettings,
  peers: Pick<SlotPeers<unknown>, 'latencyOf'>,
  { memberId, isAsync }: ReplicaDescriptor,
): RaftSettings {
  return {
    ...raft,
    sendEveryMs: isAsync ? raft.sendEveryMs : 0,
    followerRank: (member) => ringDistance(nodeIdOf(memberId), nodeIdOf(member)),
    latencyOf: (member) => peers.latencyOf?.(nodeIdOf(member)),
  };
}
