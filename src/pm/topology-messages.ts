/**
 * Encodes the topology updates that `pm/services/placement.ts` sends to the nodes. Most nodes have the same
 * previous topology, so the last message is cached.
 */

import type { Topology } from '../cluster/topology.js';
import { diffTopology } from '../cluster/topology-change.js';
import type { SessionResponse } from '../rpc/placement/placement-wire.js';
import { encodeTopologyChange } from '../rpc/placement/topology-change-wire.js';
import { encodeTopology } from '../rpc/placement/topology-wire.js';

interface CachedMessage {
  readonly before: Topology | undefined;
  readonly after: Topology;
  readonly message: SessionResponse;
}

export class TopologyMessages {
  private last: CachedMessage | undefined;

  /**
   * Returns a delta from `before`, the topology that the node already has. If `before` is undefined, returns
   * the full topology.
   */
  messageFor(before: Topology | undefined, after: Topology): SessionResponse {
    const { last } = this;
    if (last?.before === before && last?.after === after) return last.message;
    const message =
      before === undefined
        ? { topology: encodeTopology(after) }
        : { change: encodeTopologyChange(diffTopology(before, after)) };
    this.last = { before, after, message };
    return message;
  }
}
