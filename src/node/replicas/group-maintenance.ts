/**
 * Starts and stops a node's background work on its groups: reaching the desired members where it leads (membership-changer.ts), removing replicas that
 * are no longer desired (replica-gc.ts), recovering groups on an operator's order (unsafe-recovery.ts), and splits and merges (node/splits/split-merge-scheduler.ts).
 */

import type { MemberId } from '../../raft/message.js';
import type { Env } from '../../runtime/env.js';
import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import type { ViewableEngine } from '../../storage/engine/read-view.js';
import type { NodeSettings } from '../config/settings.js';
import type { Forwarder } from '../routing/forwarder.js';
import type { Leaders } from '../routing/leader-cache.js';
import { SlotChanges } from '../splits/split-merge-scheduler.js';
import type { TopologyView } from '../topology/topology-view.js';
import { Memberships } from './membership-changer.js';
import { Removals } from './replica-gc.js';
import type { Replicas } from './replicas.js';
import { Survivors } from './unsafe-recovery.js';

export interface MembershipReconcilerParts {
  readonly env: Env;
  readonly node: {
    readonly nodeId: number;
    readonly settings: NodeSettings;
    readonly engine: ViewableEngine;
    readonly checkpointer: Checkpointer;
    publishedTopology(): TopologyView;
    members(groupId: number): readonly number[];
  };
  readonly replicas: Replicas;
  readonly leaders: Leaders;
  readonly forwarder: Forwarder;
  /** Schedules an early report to PM. */
  readonly reporter: { soon(): void };
}

export class MembershipReconciler {
  private readonly memberships: Memberships;
  private readonly removals: Removals;
  private readonly survivors: Survivors;
  private readonly slotChanges: SlotChanges;

  constructor({ env, node, replicas, leaders, forwarder, reporter }: MembershipReconcilerParts) {
    const desired = (groupId: number): readonly MemberId[] | undefined =>
      node.publishedTopology().desired(groupId);
    const aliveMs = node.settings.slot.raft.electionTimeoutMs;
    const settled = (): void => reporter.soon();
    this.memberships = new Memberships({
      env,
      replicas,
      restless: replicas.newRestless(),
      desired,
      aliveMs,
      settled,
    });
    this.removals = new Removals({ env, node, replicas, desired, leaders, forwarder });
    this.slotChanges = new SlotChanges({
      ...{ env, replicas, engine: node.engine, checkpointer: node.checkpointer },
      topology: () => node.publishedTopology(),
      aliveMs,
    });
    this.survivors = new Survivors({ env, replicas, topology: () => node.publishedTopology() });
  }

  start(): void {
    this.memberships.start();
    this.removals.start();
    this.survivors.start();
    this.slotChanges.start();
  }

  close(): void {
    this.memberships.close();
    this.removals.close();
    this.survivors.close();
    this.slotChanges.close();
  }
}
