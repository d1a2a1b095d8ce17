/**
 * The routing state that all session queues on a node share (`node/routing/session-queue.ts`): the local
 * slots, the forwarder to other nodes, and the leader cache.
 */

import type { Env } from '../../runtime/env.js';
import type { Interval } from '../../slot/model/position.js';
import type { RouterSettings } from '../config/settings.js';
import type { Tracer } from '../stats/tracer.js';
import type { TopologyView } from '../topology/topology-view.js';
import { AsyncCommits } from './async-commits.js';
import type { Forwarder, LocalSlots } from './forwarder.js';
import { KeysScanQueue } from './keys-scan.js';
import type { LeaderCache } from './leader-cache.js';

/** The node whose clients' commands are routed. */
export interface RoutingNode {
  readonly nodeId: number;
  /**
   * Returns the topology used for routing. It is only a hint, because it includes splits and merges that
   * slots have reported but the placement manager has not published yet.
   */
  topology(): Pick<TopologyView, 'epoch' | 'layout' | 'featureLevel' | 'tableById' | 'expectedRange'>;
  /** Returns the topology exactly as the placement manager has published it. */
  publishedTopology(): Pick<TopologyView, 'isGroupGone'>;
  /**
   * Records the key range that a group reported when it rejected a request sent in `epoch`
   * (`node/topology/routing-topology.ts`).
   */
  rangeReported(groupId: number, range: Interval, epoch: number): void;
}

export class Router {
  readonly keysScans: KeysScanQueue;
  readonly asyncCommits: AsyncCommits;

  constructor(
    readonly env: Env,
    readonly node: RoutingNode,
    readonly local: LocalSlots,
    readonly forwarder: Forwarder,
    readonly leaders: LeaderCache,
    readonly settings: RouterSettings,
    readonly tracer?: Tracer,
  ) {
    this.keysScans = new KeysScanQueue(forwarder.scheduler);
    this.asyncCommits = new AsyncCommits(env, forwarder);
  }

  get nodeId(): number {
    return this.node.nodeId;
  }

  /** Returns whether the group no longer exists because another group has taken over its keys. */
  isGroupGone(groupId: number): boolean {
    return this.node.publishedTopology().isGroupGone(groupId);
  }
}
