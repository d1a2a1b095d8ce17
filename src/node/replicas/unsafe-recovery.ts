/**
 * Unsafe recovery of groups that have permanently lost their quorum, on an operator's request (`talus slot
 * recover`). The request names one surviving member, and marks the lost members as abandoned. If the survivor
 * is on this node, it is forced to become the only voter. As the leader, it then adds other members through
 * normal membership changes.
 *
 * The request stays in the topology. It takes effect only once, because afterward the survivor's
 * configuration contains no abandoned member.
 */
import { type Env, every, type Timer } from '../../runtime/env.js';
import { allMembers } from '../topology/members.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { Replicas } from './replicas.js';

export interface UnsafeRecoveryDeps {
  readonly env: Env;
  readonly replicas: Pick<Replicas, 'get'>;
  topology(): TopologyView;
}

const CHECK_INTERVAL_MS = 200;

export class UnsafeRecovery {
  private timer: Timer | undefined;

  constructor(private readonly deps: UnsafeRecoveryDeps) {}

  start(): void {
    this.timer = every(this.deps.env, CHECK_INTERVAL_MS, () => this.recoverGroups());
  }

  close(): void {
    this.timer?.cancel();
  }

  private recoverGroups(): void {
    const topology = this.deps.topology();
    for (const [groupId, survivor] of topology.survivors()) {
      const slot = this.deps.replicas.get(groupId);
      if (slot?.descriptor.memberId !== survivor || slot.isLeader) continue;
      const members = allMembers(slot.status.configuration);
      if (!members.some((member) => topology.isAbandoned(groupId, member))) continue;
      slot.raft.forceSingleVoter(this.deps.env.monotonicMs());
      slot.wake();
    }
  }
}
