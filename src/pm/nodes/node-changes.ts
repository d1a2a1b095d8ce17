/**
 * What operators do to nodes: give a node's replicas to others, and take it out of the cluster. removal.ts decides.
 */

import type { NodeInfo } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import type { Catalog } from '../catalog.js';
import { PmError } from '../errors.js';
import { groupsOf, type State } from '../model.js';
import { replicasByNode } from '../replica-placement.js';
import { refuseWithoutMajority } from '../replicas/quorum.js';
import type { NewestMetadata } from '../stale-metadata-guard.js';
import { type Meant, nodeNamed } from './node-lookup.js';
import type { NodeRegistry } from './registry.js';
import { countsOn, removalOf, replacementOf } from './removal.js';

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
    private readonly metadata: Pick<NewestMetadata, 'check'>,
  ) {}

  /** Moves the replicas of node `word` (a name or an id) to node `byWord` where possible, else to nodes that PM picks. `byWord` may be empty. */
  async replace(word: string, byWord: string): Promise<Replacement> {
    await this.metadata.check();
    const node = this.node(word, 'down');
    const { nodeId } = node;
    const by = byWord === '' ? undefined : this.node(byWord, 'alive');
    if (by !== undefined) this.refuseUnable(by, nodeId);
    refuseWithoutMajority(this.catalog.reached(), this.nodeRegistry, (group) =>
      countsOn(group, nodeId, this.nodeRegistry),
    );
    const count = (state: State): number => replicasByNode(groupsOf(state)).get(nodeId) ?? 0;
    const slots = count(this.catalog.state!);
    // Each commit changes one table, and stays in effect if a later one fails.
    for (let left = slots; left > 0; ) {
      const state = await this.catalog.commit((now) =>
        replacementOf(now, nodeId, by?.nodeId, this.nodeRegistry),
      );
      left = count(state);
    }
    this.env.log.info('replicas of a node go to others', { nodeId, slots });
    return { node, slots };
  }

  /** Removes the node for good. Its tombstone makes PM refuse it should it come back. */
  async remove(word: string): Promise<NodeInfo> {
    // To a newly elected PM, living nodes look down until they have reported: `check` waits for their reports.
    await this.metadata.check();
    const node = this.node(word, 'down');
    await this.catalog.commit((state) => removalOf(state, node, this.nodeRegistry, this.env.wallMs()));
    this.nodeRegistry.forget(node.nodeId);
    this.env.log.info('node removed', { nodeId: node.nodeId, name: node.name });
    return node;
  }

  /** Finds a node by its id or name. `meant` only chooses among nodes that share the name: the node need not be alive, or down. */
  node(word: string, meant: Meant): NodeInfo {
    return nodeNamed(this.catalog.reached(), word, meant, (nodeId) => this.nodeRegistry.isAlive(nodeId));
  }

  private refuseUnable(by: NodeInfo, nodeId: number): void {
    const who = `node ${by.nodeId} (${by.name})`;
    if (by.nodeId === nodeId) throw new PmError('INVALID_ARGUMENT', `${who} can't take its own place`);
    if (this.nodeRegistry.isAlive(by.nodeId)) return;
    throw new PmError('FAILED_PRECONDITION', `${who} is down: it can't take replicas`);
  }
}
