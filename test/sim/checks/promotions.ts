/**
 * Checks that a learner becomes a voter only after it has acknowledged entries. A voter without data raises
 * the quorum, or replaces a voter that had the data, so the group would tolerate fewer failures than its size
 * suggests.
 */
import type { NodeSlot } from '../../../src/node/node-slot.js';
import type { Configuration, Message } from '../../../src/raft/message.js';
import { nodeIdOf } from '../../../src/slot/model/replica-descriptor.js';
import { raftState } from './peek.js';
import type { Reporter } from './reporter.js';

export class Promotions {
  /** The members that have acknowledged entries, as `groupId/memberId`. */
  private readonly acknowledged = new Set<string>();
  /** Each replica's configuration after the previous event. */
  private readonly configurations = new WeakMap<NodeSlot, Configuration>();

  constructor(private readonly reporter: Reporter) {}

  messageSent(groupId: number, message: Message): void {
    if (message.kind === 'appendReply' && !message.rejected)
      this.acknowledged.add(`${groupId}/${message.from}`);
  }

  observe(slot: NodeSlot): void {
    const { configuration } = raftState(slot);
    const before = this.configurations.get(slot);
    if (before === configuration) return;
    this.configurations.set(slot, configuration);
    const { groupId } = slot.descriptor;
    for (const member of before?.learners ?? []) {
      if (!configuration.voters.includes(member) || this.acknowledged.has(`${groupId}/${member}`)) continue;
      this.reporter.fail(
        `group ${groupId}: the learner on node ${nodeIdOf(member)} was promoted before it had any entries`,
      );
    }
  }
}
