/**
 * Sends the address of the placement manager (PM) to nodes of this cluster that have no session with it.
 * After PM has been moved, or recovered on another machine, the nodes' configuration still has the old
 * address. A node that has a session with another PM keeps that session, unless the other PM's metadata is
 * older.
 */
import { latestAtEachAddress } from '../../cluster/addresses.js';
import type { NodeInfo } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import type { ClusterRecord, State } from '../model.js';
import type { NodeRegistry } from './registry.js';

/** The address is sent once a node has been missing for this long, and then repeatedly at this interval. */
const RESEND_INTERVAL_MS = 5000;
const NODES_PER_TICK_MAX = 16;

export class MissingNodes {
  private readonly dueMs = new Map<number, number>();

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    private readonly nodeRegistry: Pick<NodeRegistry, 'isAlive'>,
    /** Sends the address to one node. Rejects if the node is unreachable. */
    private readonly sendAddress: (node: NodeInfo, cluster: ClusterRecord) => Promise<void>,
  ) {}

  /** Called on every PM tick. `state` is undefined while this PM is not the leader. */
  tick(state: State | undefined): void {
    if (state === undefined) return this.dueMs.clear();
    const nowMs = this.env.monotonicMs();
    const missing = latestAtEachAddress(state.nodes).filter(
      ({ nodeId }) => !this.nodeRegistry.isAlive(nodeId),
    );
    const ids = new Set(missing.map(({ nodeId }) => nodeId));
    for (const nodeId of this.dueMs.keys()) if (!ids.has(nodeId)) this.dueMs.delete(nodeId);
    for (const nodeId of ids) if (!this.dueMs.has(nodeId)) this.dueMs.set(nodeId, nowMs + RESEND_INTERVAL_MS);
    const due = missing.filter(({ nodeId }) => this.dueMs.get(nodeId)! <= nowMs).slice(0, NODES_PER_TICK_MAX);
    for (const node of due) {
      this.dueMs.set(node.nodeId, nowMs + RESEND_INTERVAL_MS);
      // The call fails if the node is down.
      void this.sendAddress(node, state.cluster).catch(() => {});
    }
  }
}
