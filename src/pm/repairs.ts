/**
 * A node that stays down for `replace-after-seconds` counts as lost: its replicas are put on others, as `talus node replace` does (node-removal.ts).
 * Its record stays, so if it does come back it can take replicas again.
 *
 * One node at a time, and none while several are down: that looks like a network partition, or a site without power, and moving all data about would
 * make it worse. The time counts from when this PM, while leading, first saw the node down, so a new leading PM waits the whole time again.
 */
import type { Env } from '../env.js';
import { groupsOf, type State } from './model.js';
import { countsOn, type NodesView, replacementOf } from './node-removal.js';
import { replicasByNode } from './plan.js';
import type { Planner, Step } from './planning.js';
import { refuseWithoutMajority } from './quorum.js';

export class Repairs implements Planner {
  readonly waiting = 'replicas of a lost node are not made anew yet';
  readonly isUrgent = false;
  private readonly awaySinceMs = new Map<number, number>();

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    /** How long a node must be down. 0: never replace it. */
    private readonly afterMs: number,
    private readonly view: NodesView,
  ) {}

  next(state: State): Step | undefined {
    const nodeId = this.afterMs === 0 ? undefined : this.lostNode(state);
    if (nodeId === undefined) return undefined;
    refuseWithoutMajority(state, this.view, (group) => countsOn(group, nodeId, this.view));
    const change = replacementOf(state, nodeId, undefined, this.view);
    const table = change?.putTable?.name;
    return change && { change, done: ['replicas of a lost node are made anew on others', { nodeId, table }] };
  }

  forget(): void {
    this.awaySinceMs.clear();
  }

  /** The node to replace: the only one with replicas that is down, once it has been down for `afterMs` or has a successor. */
  private lostNode(state: State): number | undefined {
    const nowMs = this.env.monotonicMs();
    const held = replicasByNode(groupsOf(state));
    const away = state.nodes
      .map(({ nodeId }) => nodeId)
      .filter((id) => held.has(id) && !this.view.isAlive(id));
    for (const nodeId of this.awaySinceMs.keys()) if (!away.includes(nodeId)) this.awaySinceMs.delete(nodeId);
    for (const nodeId of away) if (!this.awaySinceMs.has(nodeId)) this.awaySinceMs.set(nodeId, nowMs);
    const [lost, another] = away;
    if (lost === undefined || another !== undefined) return undefined;
    const isDue = nowMs - this.awaySinceMs.get(lost)! >= this.afterMs;
    return isDue || this.hasSuccessor(state, lost) ? lost : undefined;
  }

  /** Whether a living node has the same name and address. The process was then restarted without its data, so waiting is useless. */
  private hasSuccessor({ nodes }: State, nodeId: number): boolean {
    const { name, host, peerPort } = nodes.find((node) => node.nodeId === nodeId)!;
    return nodes.some(
      (node) =>
        node.name === name &&
        node.host === host &&
        node.peerPort === peerPort &&
        this.view.isAlive(node.nodeId),
    );
  }
}
