/**
 * Spreads leadership: which groups should get another leader, and on which node, so that nodes lead about equally many, of each table and overall.
 * Pure. leader-balancer.ts uses it for running groups, and pm/operations/move-plan.ts for the first leaders of a new table.
 *
 * Leadership can go only where a replica is, so the way from a full node to an empty one may lead over others: A hands a group to B, and B another
 * one to C. Nodes are the vertices of a graph, "u leads a group that v could lead" the edges; a shortest path from a node to one that leads at least
 * two fewer improves the spread with the fewest transfers. When no such path is left, nothing better exists. Each table is evened first. Then the
 * totals over all tables are evened, along edges that leave each table as even as it was.
 */
import { groupBy } from '../util/group-by.js';

export interface GroupLeadership {
  readonly groupId: number;
  readonly tableId: number;
  readonly leaderNodeId: number;
  /** Nodes that may lead the group: its leader's, and those whose replicas could take over now. */
  readonly targetNodeIds: readonly number[];
}

/** Like `balanceLeaders`, but with preferred nodes: they get and keep every group that they can lead, and only the other groups are spread. */
export function placeLeaders(
  groups: readonly GroupLeadership[],
  isPreferred: (nodeId: number) => boolean,
  movesMax = Number.POSITIVE_INFINITY,
): ReadonlyMap<number, number> {
  const moves = new Map<number, number>();
  const remaining: GroupLeadership[] = [];
  for (const group of groups) {
    const preferred = group.targetNodeIds.find(isPreferred);
    if (preferred === undefined) remaining.push(group);
    else if (!isPreferred(group.leaderNodeId) && moves.size < movesMax) moves.set(group.groupId, preferred);
  }
  return new Map([...moves, ...balanceLeaders(remaining, movesMax - moves.size)]);
}

/**
 * Group -> node that should lead it instead; groups that should stay are absent. Stops after the path that reaches
 * `movesMax`: a caller that acts on a few at a time need not pay for a plan of thousands.
 */
export function balanceLeaders(
  groups: readonly GroupLeadership[],
  movesMax = Number.POSITIVE_INFINITY,
): ReadonlyMap<number, number> {
  const assignment = new LeaderAssignment(groups, movesMax);
  const byTable = groupBy(groups, ({ tableId }) => tableId);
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

/** The plan so far: the leader of each group, and how many groups each node leads. */
class LeaderAssignment {
  private readonly leaderOf = new Map<number, number>();
  private readonly byTable = new Map<number, Counts>();
  readonly overall: Counts = new Map();

  constructor(
    private readonly groups: readonly GroupLeadership[],
    private movesLeft: number,
  ) {
    for (const group of groups) {
      const counts = this.byTable.get(group.tableId) ?? new Map<number, number>();
      this.byTable.set(group.tableId, counts);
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

  /** Makes `counts` as even as moves of these groups can. Without `allowed` a group may move to any of its targets. */
  balance(movable: readonly GroupLeadership[], counts: Counts, allowed?: MoveFilter): void {
    const groupsLed = new Map([...counts.keys()].map((nodeId) => [nodeId, new Set<GroupLeadership>()]));
    for (const group of movable) groupsLed.get(this.leaderOf.get(group.groupId)!)!.add(group);
    // A search may visit every node, and a move changes the edges of only two nodes: all other edges are cached for the next search.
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
      // What is allowed may have changed for any node.
      if (allowed !== undefined) edgeCache.clear();
    }
  }

  /** A path that makes `counts` more even; undefined when there is none. */
  private nextPath(counts: Counts, edgesOf: (from: number) => readonly Edge[]): readonly Edge[] | undefined {
    if (this.movesLeft <= 0) return undefined;
    // The node that leads most gives up groups first.
    const sources = [...counts.keys()].sort((a, b) => counts.get(b)! - counts.get(a)! || a - b);
    if (sources.length === 0 || counts.get(sources[0]!)! - counts.get(sources.at(-1)!)! < 2) return undefined;
    // Nodes that a failed search from a fuller node has reached are skipped: no path from them can succeed either.
    const reached = new Set<number>();
    for (const source of sources) {
      if (reached.has(source)) continue;
      const path = shortestPath(edgesOf, source, counts, reached);
      if (path !== undefined) return path;
    }
    return undefined;
  }

  /** True when the table's spread does not grow by moving `group`. */
  keepsTableBalanced(group: GroupLeadership, to: number): boolean {
    const counts = this.countsForTable(group.tableId);
    return counts.get(to)! < counts.get(this.leaderOf.get(group.groupId)!)!;
  }

  moves(): ReadonlyMap<number, number> {
    const moved = this.groups.filter((group) => this.leaderOf.get(group.groupId) !== group.leaderNodeId);
    return new Map(moved.map((group) => [group.groupId, this.leaderOf.get(group.groupId)!]));
  }

  /** A node's outgoing edges, sorted by target, one for each target. A group that has moved already is preferred: it costs no further transfer. */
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
 * The shortest path from `source` to a node that leads at least two groups fewer. Among equally short ones the one to the node
 * that leads fewest, so that nothing is moved twice; then the one to the smaller id.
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
