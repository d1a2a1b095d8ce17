/**
 * The leader balancing algorithm. It decides which Raft groups should transfer their leadership, and to which
 * nodes, so that every node leads about the same number of groups, both per table and overall.
 * `pm/home-nodes.ts` calls it with one entry for all the slots that are led together. It performs no I/O.
 *
 * Leadership can only move to a node that has a replica, so relieving an overloaded node may take a chain of
 * transfers: A hands one group to B, and B hands another group to C. This is modeled as a graph whose
 * vertices are the nodes, with an edge from u to v if u leads a group that v could lead. The shortest path
 * from a node to one that leads at least two fewer groups improves the balance with the fewest transfers.
 * When no such path remains, the assignment is optimal.
 *
 * Each table is balanced first. The totals over all tables are then balanced, using only edges that do not
 * make any table less balanced.
 */

export interface GroupLeadership {
  readonly groupId: number;
  readonly tableId: number;
  readonly leaderNodeId: number;
  /**
   * The nodes that may lead the group: the current leader, and the nodes whose replicas could take over now.
   */
  readonly targetNodeIds: readonly number[];
}

/**
 * Returns a map from group id to the node that should become the group's leader. Groups that keep their
 * leader are omitted. Planning stops after the path that reaches `movesMax`, so a caller that performs a few
 * transfers at a time does not pay for planning thousands.
 */
export function balanceLeaders(
  groups: readonly GroupLeadership[],
  movesMax = Number.POSITIVE_INFINITY,
): ReadonlyMap<number, number> {
  const assignment = new LeaderAssignment(groups, movesMax);
  const byTable = Map.groupBy(groups, ({ tableId }) => tableId);
  for (const tableId of assignment.tableIds())
    assignment.balance(byTable.get(tableId)!, assignment.countsForTable(tableId));
  assignment.balance(groups, assignment.overall, (group, to) => assignment.keepsTableBalanced(group, to));
  return assignment.moves();
}

type Counts = Map<number, number>;

type MoveFilter = (group: GroupLeadership, to: number) => boolean;

interface Edge {
  readonly group: GroupLeadership;
  readonly to: number;
}

/** The assignment being planned: the leader of each group, and the number of groups that each node leads. */
class LeaderAssignment {
  private readonly leaderOf = new Map<number, number>();
  private readonly byTable = new Map<number, Counts>();
  readonly overall: Counts = new Map();

  constructor(
    private readonly groups: readonly GroupLeadership[],
    private movesLeft: number,
  ) {
    for (const group of groups) {
      const counts = this.byTable.getOrInsertComputed(group.tableId, () => new Map<number, number>());
      for (const nodeId of group.targetNodeIds) {
        add(counts, nodeId, 0);
        add(this.overall, nodeId, 0);
      }
      this.leaderOf.set(group.groupId, group.leaderNodeId);
      add(counts, group.leaderNodeId, 1);
      add(this.overall, group.leaderNodeId, 1);
    }
  }

  tableIds(): readonly number[] {
    return [...this.byTable.keys()].sort((a, b) => a - b);
  }

  countsForTable(tableId: number): Counts {
    return this.byTable.get(tableId)!;
  }

  /**
   * Balances `counts` as far as possible by moving the given groups. Without `allowed`, a group may move to
   * any of its target nodes.
   */
  balance(movable: readonly GroupLeadership[], counts: Counts, allowed?: MoveFilter): void {
    const groupsLed = new Map([...counts.keys()].map((nodeId) => [nodeId, new Set<GroupLeadership>()]));
    for (const group of movable) groupsLed.get(this.leaderOf.get(group.groupId)!)!.add(group);
    // A search may visit every node, but a move changes the edges of only two nodes. All other edges stay
    // cached for the next search.
    const edgeCache = new Map<number, readonly Edge[]>();
    const edgesOf = (from: number): readonly Edge[] => {
      if (!edgeCache.has(from)) edgeCache.set(from, this.edges(from, groupsLed.get(from)!, allowed));
      return edgeCache.get(from)!;
    };
    for (
      let path = this.nextPath(counts, edgesOf);
      path !== undefined;
      path = this.nextPath(counts, edgesOf)
    ) {
      for (const { group, to } of path) {
        const from = this.leaderOf.get(group.groupId)!;
        groupsLed.get(from)!.delete(group);
        groupsLed.get(to)!.add(group);
        edgeCache.delete(from);
        edgeCache.delete(to);
        this.move(group, to);
      }
      // A move may have changed the result of `allowed` for any node.
      if (allowed !== undefined) edgeCache.clear();
    }
  }

  /** Returns a path of transfers that makes `counts` more balanced, or undefined if there is none. */
  private nextPath(counts: Counts, edgesOf: (from: number) => readonly Edge[]): readonly Edge[] | undefined {
    if (this.movesLeft <= 0) return undefined;
    // Start with the node that leads the most groups.
    const sources = [...counts.keys()].sort((a, b) => counts.get(b)! - counts.get(a)! || a - b);
    if (sources.length === 0 || counts.get(sources[0]!)! - counts.get(sources.at(-1)!)! < 2) return undefined;
    // Skip nodes that a failed search from a more loaded node has already reached, because a search from them
    // would fail too.
    const reached = new Set<number>();
    for (const source of sources) {
      if (reached.has(source)) continue;
      const path = shortestPath(edgesOf, source, counts, reached);
      if (path !== undefined) return path;
    }
    return undefined;
  }

  /** Returns whether `group` can move to the node `to` without making its table less balanced. */
  keepsTableBalanced(group: GroupLeadership, to: number): boolean {
    const counts = this.countsForTable(group.tableId);
    return counts.get(to)! < counts.get(this.leaderOf.get(group.groupId)!)!;
  }

  moves(): ReadonlyMap<number, number> {
    const moved = this.groups.filter((group) => this.leaderOf.get(group.groupId) !== group.leaderNodeId);
    return new Map(moved.map((group) => [group.groupId, this.leaderOf.get(group.groupId)!]));
  }

  /**
   * Returns a node's outgoing edges, one per target node, sorted by target. Prefers groups that have already
   * moved, because moving them again costs no additional transfer.
   */
  private edges(from: number, groupsLed: Iterable<GroupLeadership>, allowed?: MoveFilter): readonly Edge[] {
    const out = new Map<number, Edge>();
    for (const group of groupsLed) {
      for (const to of group.targetNodeIds) {
        if (to === from || allowed?.(group, to) === false) continue;
        const existing = out.get(to);
        if (existing === undefined || (from !== group.leaderNodeId && !this.hasMoved(existing.group))) {
          out.set(to, { group, to });
        }
      }
    }
    return [...out.values()].sort((a, b) => a.to - b.to);
  }

  private hasMoved(group: GroupLeadership): boolean {
    return this.leaderOf.get(group.groupId) !== group.leaderNodeId;
  }

  private move(group: GroupLeadership, to: number): void {
    this.movesLeft -= 1;
    const from = this.leaderOf.get(group.groupId)!;
    this.leaderOf.set(group.groupId, to);
    for (const counts of [this.countsForTable(group.tableId), this.overall]) {
      add(counts, from, -1);
      add(counts, to, 1);
    }
  }
}

/**
 * Returns the shortest path from `source` to a node that leads at least two fewer groups. Ties go to the node
 * that leads the fewest groups, so that no group has to move twice, and then to the smaller node id.
 */
function shortestPath(
  edgesOf: (from: number) => readonly Edge[],
  source: number,
  counts: Counts,
  reached: Set<number>,
): readonly Edge[] | undefined {
  reached.add(source);
  let level: readonly (readonly Edge[])[] = [[]];
  while (level.length > 0) {
    const next: (readonly Edge[])[] = [];
    for (const path of level)
      for (const edge of edgesOf(path.at(-1)?.to ?? source)) {
        if (reached.has(edge.to)) continue;
        reached.add(edge.to);
        next.push([...path, edge]);
      }
    level = next;
    const goals = level.filter((path) => counts.get(destination(path))! <= counts.get(source)! - 2);
    if (goals.length > 0) {
      return goals.reduce((best, path) =>
        counts.get(destination(path))! < counts.get(destination(best))! ? path : best,
      );
    }
  }
  return undefined;
}

function destination(path: readonly Edge[]): number {
  return path.at(-1)!.to;
}

function add(counts: Counts, nodeId: number, amount: number): void {
  counts.set(nodeId, (counts.get(nodeId) ?? 0) + amount);
}
