/**
 * Starts and stops the background loops that maintain a node's Raft groups:
 *
 * - Membership changes in the groups that this node leads (`node/replicas/membership-changer.ts`).
 * - Garbage collection of replicas that are no longer desired (`node/replicas/replica-gc.ts`).
 * - Unsafe recovery that an operator has requested (`node/replicas/unsafe-recovery.ts`).
 * - Splits and merges (`node/splits/split-merge-scheduler.ts`).
 */

import type { MemberId } from '../../raft/message.js';
import type { Env } from '../../runtime/env.js';
import type { Checkpointer } from '../../slot/checkpoint/checkpointer.js';
import type { ViewableEngine } from '../../storage/engine/read-view.js';
import type { NodeSettings } from '../config/settings.js';
import type { NodeSlot } from '../node-slot.js';
import type { Forwarder } from '../routing/forwarder.js';
import type { LeaderCache } from '../routing/leader-cache.js';
import { SplitMergeScheduler } from '../splits/split-merge-scheduler.js';
import type { TopologyView } from '../topology/topology-view.js';
import { MembershipChanger } from './membership-changer.js';
import { ReplicaGc } from './replica-gc.js';
import type { Replicas } from './replicas.js';
import { UnsafeRecovery } from './unsafe-recovery.js';

export interface GroupMaintenanceDeps {
  readonly env: Env;
  readonly node: {
    readonly nodeId: number;
    readonly settings: NodeSettings;
    readonly engine: ViewableEngine;
    readonly checkpointer: Checkpointer;
    readonly checker: { haveFollowersApplied(slot: NodeSlot): boolean };
    publishedTopology(): TopologyView;
    members(groupId: number): readonly number[];
  };
  readonly replicas: Replicas;
  readonly leaders: LeaderCache;
  readonly forwarder: Forwarder;
  /** Schedules an early report to the placement manager. */
  readonly reporter: { slotChanged(): void };
}

export class GroupMaintenance {
  private readonly membershipChanger: MembershipChanger;
  private readonly replicaGc: ReplicaGc;
  private readonly unsafeRecovery: UnsafeRecovery;
  private readonly splitMergeScheduler: SplitMergeScheduler;

  constructor({ env, node, replicas, leaders, forwarder, reporter }: GroupMaintenanceDeps) {
    const desired = (groupId: number): readonly MemberId[] | undefined =>
      node.publishedTopology().desired(groupId);
    const aliveMs = node.settings.slot.raft.electionTimeoutMs;
    const onSettled = (): void => reporter.slotChanged();
    this.membershipChanger = new MembershipChanger({
      env,
      activeReplicas: replicas.trackActiveReplicas(),
      desired,
      aliveMs,
      onSettled,
    });
    this.replicaGc = new ReplicaGc({ env, node, replicas, desired, leaders, forwarder });
    this.splitMergeScheduler = new SplitMergeScheduler({
      env,
      replicas,
      topology: () => node.publishedTopology(),
      aliveMs,
      haveFollowersApplied: (slot) => node.checker.haveFollowersApplied(slot),
    });
    this.unsafeRecovery = new UnsafeRecovery({ env, replicas, topology: () => node.publishedTopology() });
  }

  start(): void {
    this.membershipChanger.start();
    this.replicaGc.start();
    this.unsafeRecovery.start();
    this.splitMergeScheduler.start();
  }

  close(): void {
    this.membershipChanger.close();
    this.replicaGc.close();
    this.unsafeRecovery.close();
    this.splitMergeScheduler.close();
  }
}
