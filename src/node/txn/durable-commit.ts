/**
 * Keeps the guarantees of quorum tables in a transaction whose coordinator slot belongs to an async table. Such a
 * slot applies the commit entry before a quorum has it. Until then the decision can be lost, so neither the client
 * nor a participant may learn of it.
 */
import type { Reply } from '../../resp/reply.js';
import { pause } from '../../runtime/env.js';
import type { CommitCommand } from '../../slot/model/internal-commands.js';
import type { Outcome } from '../../slot/requests/request.js';
import type { NodeSlot } from '../node-slot.js';
import type { TopologyView } from '../topology/topology-view.js';

const POLL_MS = 1;

/** Resolves with the outcome of the commit once it is as durable as the participants require. */
export async function whenDurable(
  coordinator: NodeSlot,
  topology: TopologyView,
  { participants }: CommitCommand,
  applied: Promise<Outcome<Reply>>,
): Promise<Outcome<Reply>> {
  const outcome = await applied;
  if (outcome.kind !== 'done' || coordinator.descriptor.isAsync !== true) return outcome;
  if (participants.every(({ groupId }) => topology.locate(groupId)?.table.mode === 'async')) return outcome;
  const { index, term } = outcome.logPosition!;
  const { raft } = coordinator;
  while (coordinator.isLeader && !coordinator.isClosed && raft.term === term) {
    if (raft.commitIndex >= index) return outcome;
    raft.flushAppends();
    coordinator.wake();
    await pause(coordinator.env, POLL_MS);
  }
  return { kind: 'unknown' };
}
