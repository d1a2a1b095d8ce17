/**
 * Recovers groups that have lost their majority for good, on an operator's order (`talus slot recover`): the member that is left on this node goes on
 * alone. As the leader it then adds others, as for any change of members.
 *
 * The order stays in the topology. It takes effect only once, because afterwards the survivor's configuration has no member that was given up.
 */
import { type Env, every, type Timer } from '../../runtime/env.js';
import { everyMember } from '../topology/members.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { Replicas } from './replicas.js';

export interface SurvivorsParts {
  readonly env: Env;
  readonly replicas: Pick<Replicas, 'get'>;
  topology(): TopologyView;
}

const CHECK_MS = 200;

export class Survivors {
  private timer: Timer | undefined;

  constructor(private readonly parts: SurvivorsParts) {}

  start(): void {
    this.timer = every(this.parts.env, CHECK_MS, () => this.recoverGroups());
  }

  close(): void {
    this.timer?.cancel();
  }

  private recoverGroups(): void {
    const topology = this.parts.topology();
    for (const [groupId, survivor] of topology.survivors()) {
      const slot = this.parts.replicas.get(groupId);
      if (slot?.descriptor.memberId !== survivor || slot.isLeader) continue;
      const members = everyMember(slot.status.configuration);
      if (!members.some((member) => topology.isGivenUp(groupId, member))) continue;
      slot.raft.goOnAlone(this.parts.env.monotonicMs());
      slot.wake();
    }
  }
}
