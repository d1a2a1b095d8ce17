/**
 * The planner that replaces dead nodes. The placement manager's reconciliation loop (`pm/planner-loop.ts`)
 * calls `next` repeatedly and commits the metadata change that it returns. A node that stays down for
 * `replace-after-seconds` is considered dead, and its replicas are rebuilt on other nodes, as with `talus
 * node replace` (`pm/nodes/removal.ts`). Its record is kept, so the node can receive replicas again if it
 * does come back.
 *
 * Only one node is replaced at a time, and none while nodes on several machines are down. Such failures
 * suggest a network partition or a site outage, which moving all the data would make worse. The exception is a
 * node with a successor, a running node that has taken over its name after a reinstall. Such a node is
 * replaced immediately.
 *
 * The timer starts when the current leader of the placement managers first sees the node down while all other
 * machines are up, so a newly elected leader waits the full time again. The timer also restarts if a node on
 * another machine goes down before half of the time has passed.
 */
import type { Env } from '../../runtime/env.js';
import { PmError } from '../errors.js';
import { allGroups, type Change, type State } from '../model.js';
import { dependsOnNode, type NodesView, planReplacementInTable, tablesPlacedOn } from '../nodes/removal.js';
import type { PlannedAction, Planner } from '../planner-loop.js';
import { countMachines, replicasByNode } from '../replica-placement.js';
import { rejectIfQuorumLost } from './quorum.js';

export class DeadNodeReplacer implements Planner {
  readonly failureMessage = 'cannot replace the replicas of a dead node yet; will retry';
  readonly isUrgent = false;
  /** When the replacement timer of each node that is down was started, by node id. */
  private readonly downSinceMs = new Map<number, number>();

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
    this.downSinceMs.clear();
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
   * Returns the node to replace. This is a node that has a successor, or else a node with replicas that has
   * been down for `replaceAfterMs`, provided that all such nodes that are down share one machine.
   */
  private findDeadNode(state: State): number | undefined {
    const nowMs = this.env.monotonicMs();
    const replicasPerNode = replicasByNode(allGroups(state));
    const downNodes = state.nodes.filter(
      ({ nodeId }) => replicasPerNode.has(nodeId) && !this.view.isAlive(nodeId),
    );
    const downNodeIds = downNodes.map(({ nodeId }) => nodeId);
    const isSingleFailure = countMachines(downNodes) === 1;
    for (const [nodeId, sinceMs] of this.downSinceMs) {
      const keepsTimer = isSingleFailure || nowMs - sinceMs >= this.replaceAfterMs / 2;
      if (!keepsTimer || !downNodeIds.includes(nodeId)) this.downSinceMs.delete(nodeId);
    }
    const supersededNodeId = downNodeIds.find((id) => this.findSuccessor(state, id) !== undefined);
    if (supersededNodeId !== undefined || !isSingleFailure) return supersededNodeId;
    for (const nodeId of downNodeIds) if (!this.downSinceMs.has(nodeId)) this.downSinceMs.set(nodeId, nowMs);
    return downNodeIds.find((nodeId) => nowMs - this.downSinceMs.get(nodeId)! >= this.replaceAfterMs);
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
