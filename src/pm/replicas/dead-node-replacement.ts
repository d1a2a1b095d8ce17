/**
 * A node that stays down for `replace-after-seconds` counts as lost: its replicas are put on others, as `talus node replace` does (nodes/removal.ts).
 * Its record stays, so if it does come back it can take replicas again.
 *
 * One node at a time, and none while several are down: that looks like a network partition, or a site without power, and moving all data about would
 * make it worse. The time counts from when this PM, while leading, first saw the node as the only one down, so a new leading PM waits the whole time
 * again. The count also starts over if a second node goes down, unless half of the time has passed by then.
 */
import type { Env } from '../../runtime/env.js';
import { PmError } from '../errors.js';
import { allGroups, type Change, type State } from '../model.js';
import { dependsOnNode, type NodesView, planReplacementInTable, tablesPlacedOn } from '../nodes/removal.js';
import type { PlannedAction, Planner } from '../planner-loop.js';
import { replicasByNode } from '../replica-placement.js';
import { rejectIfQuorumLost } from './quorum.js';

export class DeadNodeReplacer implements Planner {
  readonly failureMessage = 'cannot replace the replicas of a dead node yet; will retry';
  readonly isUrgent = false;
  private downNode: { readonly nodeId: number; readonly sinceMs: number } | undefined;

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    /** How long a node must be down. 0: never replace it. */
    private readonly replaceAfterMs: number,
    private readonly view: NodesView,
  ) {}

  next(state: State): PlannedAction | undefined {
    const nodeId = this.replaceAfterMs === 0 ? undefined : this.findDeadNode(state);
    if (nodeId === undefined) return undefined;
    rejectIfQuorumLost(state, this.view, (group) => dependsOnNode(group, nodeId, this.view));
    const change = this.nextReplacement(state, nodeId);
    const table = change?.putTable?.name;
    return (
      change && {
        change,
        successLog: ['rebuilding the replicas of a dead node on other nodes', { nodeId, table }],
      }
    );
  }

  reset(): void {
    this.downNode = undefined;
  }

  /** A table that has no machine to spare doesn't hold up the others. Its refusal is thrown when only such tables are left. */
  private nextReplacement(state: State, nodeId: number): Change | undefined {
    const successor = this.findSuccessor(state, nodeId);
    let rejection: PmError | undefined;
    for (const table of tablesPlacedOn(state, nodeId)) {
      try {
        return planReplacementInTable(table, state, nodeId, successor, this.view);
      } catch (error) {
        if (!(error instanceof PmError)) throw error;
        rejection ??= error;
      }
    }
    if (rejection !== undefined) throw rejection;
    return undefined;
  }

  /** The node to replace: one that has a successor, or the only one with replicas that is down, once it has been down for `replaceAfterMs`. */
  private findDeadNode(state: State): number | undefined {
    const nowMs = this.env.monotonicMs();
    const replicasPerNode = replicasByNode(allGroups(state));
    const downNodeIds = state.nodes
      .map(({ nodeId }) => nodeId)
      .filter((id) => replicasPerNode.has(id) && !this.view.isAlive(id));
    const onlyDownNodeId = downNodeIds.length === 1 ? downNodeIds[0] : undefined;
    if (this.downNode !== undefined && this.downNode.nodeId !== onlyDownNodeId) {
      const keepsTimer =
        downNodeIds.includes(this.downNode.nodeId) &&
        nowMs - this.downNode.sinceMs >= this.replaceAfterMs / 2;
      if (!keepsTimer) this.reset();
    }
    const supersededNodeId = downNodeIds.find((id) => this.findSuccessor(state, id) !== undefined);
    if (supersededNodeId !== undefined || onlyDownNodeId === undefined) return supersededNodeId;
    this.downNode ??= { nodeId: onlyDownNodeId, sinceMs: nowMs };
    return nowMs - this.downNode.sinceMs >= this.replaceAfterMs ? onlyDownNodeId : undefined;
  }

  /**
   * Finds the running node that has taken over this node's name: one at the same address, or else a newer one that is alone with that name. The
   * machine was then reinstalled, so waiting is useless.
   */
  private findSuccessor({ nodes }: State, nodeId: number): number | undefined {
    const { name, host, peerPort } = nodes.find((node) => node.nodeId === nodeId)!;
    const sameName = nodes.filter((node) => node.name === name && this.view.isAlive(node.nodeId));
    const atAddress = sameName.find((node) => node.host === host && node.peerPort === peerPort);
    const [only] = sameName.length === 1 ? sameName : [];
    return atAddress?.nodeId ?? (only !== undefined && only.nodeId > nodeId ? only.nodeId : undefined);
  }
}
