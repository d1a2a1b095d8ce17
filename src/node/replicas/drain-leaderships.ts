/** Transfers all leaderships away from a node that is shutting down. */

import type { MemberId } from '../../raft/message.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import { type Env, pause } from '../../runtime/env.js';
import { startLeadershipTransfer } from '../topology/members.js';
import type { Replicas } from './replicas.js';

export interface DrainLeadershipsDeps {
  readonly env: Env;
  readonly replicas: Pick<Replicas, 'all'>;
  /** Reports which peers are reachable and not shutting down. */
  readonly nodeHeartbeat: { readonly isAnyPeerAvailable: boolean; isAvailable(peer: NodeId): boolean };
  readonly desired: (groupId: number) => readonly MemberId[] | undefined;
}

/** Interval between attempts. A transfer can fail because its target lags or rejects it. */
const RETRY_INTERVAL_MS = 50;

/**
 * Resolves when this node leads no more slots that have other voters, when no other node can take over, or
 * after `timeoutMs`.
 */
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
