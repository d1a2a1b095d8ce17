/**
 * This node's replica of a slot (a shard, replicated by one Raft group): a `Slot` whose commands return Redis
 * replies.
 */
import type { Reply } from '../resp/reply.js';
import type { Slot } from '../slot/slot.js';

export type NodeSlot = Slot<Reply>;
