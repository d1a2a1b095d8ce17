/** What the queues of all sessions on a node share (session-queue.ts): its own slots, the way to other nodes, and the leaders that it knows. */

import type { Env } from '../../runtime/env.js';
import type { Interval } from '../../slot/model/position.js';
import type { RouterSettings } from '../config/settings.js';
import type { Tracer } from '../stats/tracer.js';
import type { TopologyView } from '../topology/topology-view.js';
import type { Forwarder, LocalSlots } from './forwarder.js';
import { KeysScanQueue } from './keys-scan.js';
import type { LeaderCache } from './leader-cache.js';

/** The node whose clients' commands are routed. */
export interface RoutingNode {
  readonly nodeId: number;
  topology(): Pick<TopologyView, 'epoch' | 'layout' | 'tableById' | 'expectedRange'>;
  publishedTopology(): Pick<TopologyView, 'isGroupGone'>;
  /** Reports the range with which a group rejected a request that was sent in this epoch (node/topology/routing-topology.ts). */
  rangeReported(groupId: number, range: Interval, epoch: number): void;
}

export class Router {
  readonly keysScans = new KeysScanQueue();

  constructor(
    readonly env: Env,
    readonly node: RoutingNode,
    readonly local: LocalSlots,
    readonly forwarder: Forwarder,
    readonly leaders: LeaderCache,
    readonly settings: RouterSettings,
    readonly tracer?: Tracer,
  ) {}

  get nodeId(): number {
    return this.node.nodeId;
  }

  /** Whether the group no longer exists, because another one has taken over its keys. */
  isGroupGone(groupId: number): boolean {
    return this.node.publishedTopology().isGroupGone(groupId);
  }
}
