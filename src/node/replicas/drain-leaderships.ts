/** Hands over the leaderships of a node that is about to stop. */

import type { MemberId } from '../../raft/message.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import { type Env, pause } from '../../runtime/env.js';
import { startLeadershipTransfer } from '../topology/members.js';
import type { Replicas } from './replicas.js';

export interface DrainLeadershipsDeps {
  readonly env: Env;
  readonly replicas: Pick<Replicas, 'all'>;
  /** Peers that can be reached and are not about to stop. */
  readonly nodeHeartbeat: { readonly isAnyPeerAvailable: boolean; isAvailable(peer: NodeId): boolean };
  readonly desired: (groupId: number) => readonly MemberId[] | undefined;
}

/** Time between attempts: a successor may lag, or refuse. */
const RETRY_INTERVAL_MS = 50;

/** Resolves when this node leads nothing any more, no other node can take over, or the time has passed. */
export async function drainLeaderships(deps: DrainLeadershipsDeps, timeoutMs: number): Promise<void> {
  const { env, replicas, nodeHeartbeat, desired } = deps;
  const deadlineMs = env.monotonicMs() + timeoutMs;
  while (env.monotonicMs() < deadlineMs && nodeHeartbeat.isAnyPeerAvailable) {
    const ledSlots = [...replicas.all].filter(
      (slot) => slot.isLeader && slot.status.configuration.voters.length > 1,
    );
    if (ledSlots.length === 0) return;
    for (const slot of ledSlots)
      startLeadershipTransfer(slot, desired(slot.descriptor.groupId), (peer) =>
        nodeHeartbeat.isAvailable(peer),
      );
    await pause(env, RETRY_INTERVAL_MS);
  }
}
