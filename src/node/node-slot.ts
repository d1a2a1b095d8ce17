/** A slot replica on this node: a `Slot` whose commands return Redis replies. */
import type { Reply } from '../resp/reply.js';
import type { Slot } from '../slot/slot.js';

export type NodeSlot = Slot<Reply>;
