/** Hands over the leaderships of a node that is about to stop. */

import type { MemberId } from '../../raft/message.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import { type Env, pause } from '../../runtime/env.js';
import { handOver } from '../topology/members.js';
import type { Replicas } from './replicas.js';

export interface ResignationParts {
  readonly env: Env;
  readonly replicas: Pick<Replicas, 'all'>;
  /** Peers that can be reached and are not about to stop. */
  readonly nodeHeartbeat: { readonly isAnyoneStaying: boolean; isStaying(peer: NodeId): boolean };
  readonly desired: (groupId: number) => readonly MemberId[] | undefined;
}

/** Time between attempts: a successor may lag, or refuse. */
const AGAIN_MS = 50;

/** Resolves when this node leads nothing any more, no other node can take over, or the time has passed. */
export async function handAllOver(parts: ResignationParts, timeoutMs: number): Promise<void> {
  const { env, replicas, nodeHeartbeat, desired } = parts;
  const deadlineMs = env.monotonicMs() + timeoutMs;
  while (env.monotonicMs() < deadlineMs && nodeHeartbeat.isAnyoneStaying) {
    const led = [...replicas.all].filter(
      (slot) => slot.isLeader && slot.status.configuration.voters.length > 1,
    );
    if (led.length === 0) return;
    for (const slot of led)
      handOver(slot, desired(slot.descriptor.groupId), (peer) => nodeHeartbeat.isStaying(peer));
    await pause(env, AGAIN_MS);
  }
}
