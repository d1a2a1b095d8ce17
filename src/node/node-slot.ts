/** A replica of the node: a Slot whose replies are Redis'. */
import type { Reply } from '../resp/reply.js';
import type { Slot } from '../slot/slot.js';

export type NodeSlot = Slot<Reply>;
