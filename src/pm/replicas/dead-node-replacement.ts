/**
 * The planner that replaces dead nodes. The placement manager's reconciliation loop (`pm/planner-loop.ts`)
 * calls `next` repeatedly and commits the metadata change that it returns. A node that stays down for
 * `replace-after-seconds` is considered dead, and its replicas are rebuilt on other nodes, as with `talus
 * node replace` (`pm/nodes/removal.ts`). Its record is kept, so the node can receive replicas again if it
 * does come back.
 *
 * Only one node is replaced at a time, and none while several are down. Several failures suggest a network
 * partition or a site outage, which moving all the data would make worse. The exception is a node with a
 * successor, a running node that has taken over its name after a reinstall. Such a node is replaced
 * immediately.
 *
 * The timer starts when the current leader of the placement managers first sees the node as the only one
 * down, so a newly elected leader waits the full time again. The timer also restarts if a second node goes
 * down before half of the time has passed.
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
    /** How long a node must be down before it is replaced. 0 disables replacement. */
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

  /**
   * Returns the replacement for the next table. A table without a spare machine does not block the others.
   * Its error is thrown only when no other tables are left.
   */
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

  /**
   * Returns the node to replace. This is a node that has a successor, or else the only node with replicas
   * that is down, once it has been down for `replaceAfterMs`.
   */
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
   * Finds the running node that has taken over this node's name: one at the same address, or else a newer
   * node that is the only live one with that name. Such a successor means that the machine was reinstalled,
   * so there is no point in waiting.
   */
  private findSuccessor({ nodes }: State, nodeId: number): number | undefined {
    const { name, host, peerPort } = nodes.find((node) => node.nodeId === nodeId)!;
    const sameName = nodes.filter((node) => node.name === name && this.view.isAlive(node.nodeId));
    const atAddress = sameName.find((node) => node.host === host && node.peerPort === peerPort);
    const [only] = sameName.length === 1 ? sameName : [];
    return atAddress?.nodeId ?? (only !== undefined && only.nodeId > nodeId ? only.nodeId : undefined);
  }
}
