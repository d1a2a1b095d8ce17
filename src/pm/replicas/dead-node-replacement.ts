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
import { type Change, groupsOf, type State } from '../model.js';
import { countsOn, type NodesView, replacementIn, tablesDesiring } from '../nodes/removal.js';
import type { Planner, Step } from '../planner-loop.js';
import { replicasByNode } from '../replica-placement.js';
import { refuseWithoutMajority } from './quorum.js';

export class Repairs implements Planner {
  readonly waiting = 'replicas of a lost node are not made anew yet';
  readonly isUrgent = false;
  private away: { readonly nodeId: number; readonly sinceMs: number } | undefined;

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
    const change = this.nextReplacement(state, nodeId);
    const table = change?.putTable?.name;
    return change && { change, done: ['replicas of a lost node are made anew on others', { nodeId, table }] };
  }

  forget(): void {
    this.away = undefined;
  }

  /** A table that has no machine to spare doesn't hold up the others. Its refusal is thrown when only such tables are left. */
  private nextReplacement(state: State, nodeId: number): Change | undefined {
    const successor = this.findSuccessor(state, nodeId);
    let refusal: PmError | undefined;
    for (const table of tablesDesiring(state, nodeId)) {
      try {
        return replacementIn(table, state, nodeId, successor, this.view);
      } catch (why) {
        if (!(why instanceof PmError)) throw why;
        refusal ??= why;
      }
    }
    if (refusal !== undefined) throw refusal;
    return undefined;
  }

  /** The node to replace: one that has a successor, or the only one with replicas that is down, once it has been down for `afterMs`. */
  private lostNode(state: State): number | undefined {
    const nowMs = this.env.monotonicMs();
    const held = replicasByNode(groupsOf(state));
    const away = state.nodes
      .map(({ nodeId }) => nodeId)
      .filter((id) => held.has(id) && !this.view.isAlive(id));
    const lost = away.length === 1 ? away[0] : undefined;
    if (this.away !== undefined && this.away.nodeId !== lost) {
      const wasLostBefore = away.includes(this.away.nodeId) && nowMs - this.away.sinceMs >= this.afterMs / 2;
      if (!wasLostBefore) this.forget();
    }
    const succeeded = away.find((id) => this.findSuccessor(state, id) !== undefined);
    if (succeeded !== undefined || lost === undefined) return succeeded;
    this.away ??= { nodeId: lost, sinceMs: nowMs };
    return nowMs - this.away.sinceMs >= this.afterMs ? lost : undefined;
  }

  /**
   * Finds the running node that has taken over this node's name: one at the same address, or else a newer one that is alone with that name. The
   * machine was then reinstalled, so waiting is useless.
   */
  private findSuccessor({ nodes }: State, nodeId: number): number | undefined {
    const { name, host, peerPort } = nodes.find((node) => node.nodeId === nodeId)!;
    const namesakes = nodes.filter((node) => node.name === name && this.view.isAlive(node.nodeId));
    const atAddress = namesakes.find((node) => node.host === host && node.peerPort === peerPort);
    const [only] = namesakes.length === 1 ? namesakes : [];
    return atAddress?.nodeId ?? (only !== undefined && only.nodeId > nodeId ? only.nodeId : undefined);
  }
}
