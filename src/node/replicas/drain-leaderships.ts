/** Transfers all leaderships away from a node that is shutting down. */

import type { MemberId } from '../../raft/message.js';
import type { NodeId } from '../../rpc/transport/transport.js';
import { type Env, pause } from '../../runtime/env.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import { startLeadershipTransfer } from '../topology/members.js';
import type { Replicas } from './replicas.js';

export interface DrainLeadershipsDeps {
  readonly env: Env;
  readonly replicas: Pick<Replicas, 'all'>;
  /** Reports which peers are reachable and not shutting down. */
  readonly nodeHeartbeat: {
    readonly isAnyPeerAvailable: boolean;
    isAvailable(peer: NodeId): boolean;
    connectedMs(peer: NodeId): number;
  };
  readonly desired: (groupId: number) => readonly MemberId[] | undefined;
}

/** Interval between attempts. A transfer can fail because its target lags or rejects it. */
const RETRY_INTERVAL_MS = 50;
/** A peer that connected less than this long ago may still be replaying its log and filling its cache. */
const WARM_UP_MS = 60_000;
/** Peers that connected at about the same time share the leaderships. */
const SAME_AGE_MS = 1000;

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
    // A cold leader is better than an election, in case the preferred peers do not take over.
    const isLate = deadlineMs - env.monotonicMs() < timeoutMs / 2;
    for (const slot of ledSlots) {
      const peers = slot.status.configuration.voters
        .map(nodeIdOf)
        .filter((peer) => nodeHeartbeat.isAvailable(peer));
      const successors = isLate ? peers : findWarmest(deps, peers);
      startLeadershipTransfer(slot, desired(slot.descriptor.groupId), (peer) => successors.includes(peer));
    }
    await pause(env, RETRY_INTERVAL_MS);
  }
}

/** In a rolling restart, this leaves out the previous node. Writes would wait until it had caught up. */
function findWarmest({ nodeHeartbeat }: DrainLeadershipsDeps, peers: readonly NodeId[]): NodeId[] {
  const ageMs = (peer: NodeId): number => Math.min(WARM_UP_MS, nodeHeartbeat.connectedMs(peer));
  const oldestMs = peers.reduce((max, peer) => Math.max(max, ageMs(peer)), 0);
  return peers.filter((peer) => ageMs(peer) >= oldestMs - SAME_AGE_MS);
}
