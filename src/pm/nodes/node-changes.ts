/**
 * What operators do to nodes: give a node's replicas to others, and take it out of the cluster. removal.ts decides.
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
  /** Slots that get another member in this node's place. */
  readonly slots: number;
}

export class NodeChanges {
  constructor(
    private readonly env: Env,
    private readonly catalog: Catalog,
    private readonly nodeRegistry: NodeRegistry,
    private readonly metadataGuard: Pick<StaleMetadataGuard, 'check'>,
  ) {}

  /** Moves the replicas of node `word` (a name or an id) to node `replacementRef` where possible, else to nodes that PM picks. `replacementRef` may be empty. */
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
    for (let remaining = slots; remaining > 0; ) {
      const state = await this.catalog.commit((current) =>
        planNextReplacement(current, nodeId, replacement?.nodeId, this.nodeRegistry),
      );
      remaining = count(state);
    }
    this.env.log.info("reassigned a node's replicas to other nodes", { nodeId, slots });
    return { node, slots };
  }

  /** Removes the node for good. Its tombstone makes PM refuse it should it come back. */
  async remove(nodeRef: string): Promise<NodeInfo> {
    // To a newly elected PM, living nodes look down until they have reported: `check` waits for their reports.
    await this.metadataGuard.check();
    const node = this.findNode(nodeRef, 'down');
    await this.catalog.commit((state) => planNodeRemoval(state, node, this.nodeRegistry, this.env.wallMs()));
    this.nodeRegistry.forget(node.nodeId);
    this.env.log.info('node removed', { nodeId: node.nodeId, name: node.name });
    return node;
  }

  /** Finds a node by its id or name. `meant` only chooses among nodes that share the name: the node need not be alive, or down. */
  findNode(nodeRef: string, preference: LivenessPreference): NodeInfo {
    return findNodeByNameOrId(this.catalog.requireState(), nodeRef, preference, (nodeId) =>
      this.nodeRegistry.isAlive(nodeId),
    );
  }

  private validateReplacement(replacement: NodeInfo, nodeId: number): void {
    const label = `node ${replacement.nodeId} (${replacement.name})`;
    if (replacement.nodeId === nodeId)
      throw new PmError('INVALID_ARGUMENT', `${label} cannot replace itself`);
    if (this.nodeRegistry.isAlive(replacement.nodeId)) return;
    throw new PmError('FAILED_PRECONDITION', `${label} is down and cannot receive replicas`);
  }
}
