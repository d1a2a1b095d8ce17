/**
 * Implements `talus node replace` and `talus node remove` in the placement manager (PM): reassigns a node's
 * replicas to other nodes, and removes a node from the cluster. `pm/nodes/removal.ts` computes the metadata
 * changes.
 */

import type { NodeInfo } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import type { Catalog } from '../catalog.js';
import { PmError } from '../errors.js';
import { allGroups, type State } from '../model.js';
import { replicasByNode } from '../replica-placement.js';
import { rejectIfQuorumLost } from '../replicas/quorum.js';
import type { StaleMetadataGuard } from '../stale-metadata-guard.js';
import { findNodeByNameOrId, type LivenessPreference } from './node-lookup.js';
import type { NodeRegistry } from './registry.js';
import { dependsOnNode, planNextReplacement, planNodeRemoval } from './removal.js';

export interface Replacement {
  readonly node: NodeInfo;
  /** The number of slots in which another member replaces this node. */
  readonly slots: number;
}

export class NodeChanges {
  constructor(
    private readonly env: Env,
    private readonly catalog: Catalog,
    private readonly nodeRegistry: NodeRegistry,
    private readonly metadataGuard: Pick<StaleMetadataGuard, 'check'>,
  ) {}

  /**
   * Reassigns the replicas of a node, identified by name or id. They go to the node `replacementRef` where
   * possible, and otherwise to nodes that PM chooses. `replacementRef` may be empty.
   */
  async replace(nodeRef: string, replacementRef: string): Promise<Replacement> {
    await this.metadataGuard.check();
    const node = this.findNode(nodeRef, 'down');
    const { nodeId } = node;
    const replacement = replacementRef === '' ? undefined : this.findNode(replacementRef, 'alive');
    if (replacement !== undefined) this.validateReplacement(replacement, nodeId);
    rejectIfQuorumLost(this.catalog.requireState(), this.nodeRegistry, (group) =>
      dependsOnNode(group, nodeId, this.nodeRegistry),
    );
    const count = (state: State): number => replicasByNode(allGroups(state)).get(nodeId) ?? 0;
    const slots = count(this.catalog.state!);
    // Each commit changes one table, and stays in effect if a later one fails.
    for (let remaining = slots; remaining > 0;) {
      const state = await this.catalog.commit((current) =>
        planNextReplacement(current, nodeId, replacement?.nodeId, this.nodeRegistry),
      );
      remaining = count(state);
    }
    this.env.log.info("reassigned a node's replicas to other nodes", { nodeId, slots });
    return { node, slots };
  }

  /** Permanently removes the node. Its tombstone makes PM reject the node if it comes back. */
  async remove(nodeRef: string): Promise<NodeInfo> {
    // To a newly elected PM, live nodes appear to be down until they have reported. `check` waits for their
    // reports.
    await this.metadataGuard.check();
    const node = this.findNode(nodeRef, 'down');
    await this.catalog.commit((state) => planNodeRemoval(state, node, this.nodeRegistry, this.env.wallMs()));
    this.nodeRegistry.forget(node.nodeId);
    this.env.log.info('node removed', { nodeId: node.nodeId, name: node.name });
    return node;
  }

  /**
   * Finds a node by id or name. `preference` only chooses among nodes with the same name, so the result may
   * be either alive or down.
   */
  findNode(nodeRef: string, preference: LivenessPreference): NodeInfo {
    return findNodeByNameOrId(this.catalog.requireState(), nodeRef, preference, (nodeId) =>
      this.nodeRegistry.isAlive(nodeId),
    );
  }

  private validateReplacement(replacement: NodeInfo, nodeId: number): void {
    const label = `node ${replacement.nodeId} (${replacement.name})`;
    if (replacement.nodeId === nodeId)
      throw new PmError('INVALID_ARGUMENT', `${label} cannot replace itself`);
    if (this.catalog.requireState().nodes.some((node) => node.nodeId === replacement.nodeId && node.draining))
      throw new PmError('FAILED_PRECONDITION', `${label} is draining and cannot receive replicas`);
    if (this.nodeRegistry.isAlive(replacement.nodeId)) return;
    throw new PmError('FAILED_PRECONDITION', `${label} is down and cannot receive replicas`);
  }
}
