/**
 * A graph of operations, in which an edge means "took effect before". It starts with the edges of real time and
 * of each connection's order. A cycle proves that no serial order exists.
 *
 * Reachability is answered with vector clocks. The acknowledged operations of a connection form a chain, and a
 * later connection continues the chain of one that has ended, so a clock has one entry per concurrent client.
 */

export interface TimedEvent {
  readonly label: string;
  /** Identifies the connection. Its operations were sent in the order of `start`. */
  readonly session: string;
  readonly start: number;
  /** Infinity if the outcome is unknown. */
  readonly end: number;
}

export interface Node {
  readonly id: number;
  /** Undefined for a node that only joins edges, which avoids an edge for each pair of operations. */
  readonly event: TimedEvent | undefined;
  readonly edges: Edge[];
  /** Only acknowledged operations are part of a chain. */
  chain: number | undefined;
  /** The position in the chain, starting at 1. */
  position: number;
}

interface Edge {
  readonly to: Node;
  readonly reason: string;
}

/** The number of starting points that are tried in the search for a short cycle. */
const CYCLES_MAX = 20;
const NEVER = 2 ** 31 - 1;

export class DependencyGraph {
  /** The node of each event, in the order given. */
  readonly operations: readonly Node[];
  private readonly nodes: Node[] = [];
  private chains = 0;
  /** For each node and chain, the last position that precedes or is that node. */
  private clocks = new Int32Array();
  /** For each operation with an unknown outcome and each chain, the first position known to follow it. */
  private readonly firstSuccessors = new Map<Node, Int32Array>();

  /** The events must be sorted by their start. */
  constructor(events: readonly TimedEvent[]) {
    this.operations = events.map((event) => this.addNode(event));
    this.linkSessions();
    this.linkByTime();
  }

  addNode(event?: TimedEvent): Node {
    const node = { id: this.nodes.length, event, edges: [], chain: undefined, position: 0 };
    this.nodes.push(node);
    return node;
  }

  link(from: Node | undefined, to: Node | undefined, reason = ''): void {
    if (from !== undefined && to !== undefined && from !== to) from.edges.push({ to, reason });
  }

  /** Returns the description of a cycle. If there is none, the queries below then reflect all edges. */
  findCycle(): string | undefined {
    const { nodes } = this;
    const inDegrees = new Int32Array(nodes.length);
    for (const { edges } of nodes) for (const { to } of edges) inDegrees[to.id]!++;
    // Kahn's algorithm. The loop also visits the nodes that it appends.
    const sorted = nodes.filter(({ id }) => inDegrees[id] === 0);
    for (const { edges } of sorted)
      for (const { to } of edges) if (--inDegrees[to.id]! === 0) sorted.push(to);
    if (sorted.length < nodes.length) return describeCycle(nodes.filter(({ id }) => inDegrees[id]! > 0));
    this.computeClocks(sorted);
    this.computeFirstSuccessors(sorted);
    return undefined;
  }

  /** Returns the position of the chain's last operation before the node, or 0. */
  lastBefore(node: Node, chain: number): number {
    return node.chain === chain ? node.position - 1 : this.clocks[node.id * this.chains + chain]!;
  }

  /** Returns true if the first operation is known to precede the second. */
  precedes(first: Node, second: Node): boolean {
    if (first.chain !== undefined) return first.position <= this.lastBefore(second, first.chain);
    const offset = second.id * this.chains;
    return this.firstSuccessors
      .get(first)!
      .some((position, chain) => position <= this.clocks[offset + chain]!);
  }

  /** Returns true if every acknowledged operation that precedes `from` precedes `to` as well. */
  isImplied(from: Node, to: Node): boolean {
    const { clocks, chains } = this;
    for (let chain = 0; chain < chains; chain++)
      if (clocks[from.id * chains + chain]! > clocks[to.id * chains + chain]!) return false;
    return true;
  }

  /** An operation with an unknown outcome may take effect at any later time, so no edge starts from it. */
  private linkSessions(): void {
    const lastOfChains: Node[] = [];
    for (const session of Map.groupBy(this.operations, ({ event }) => event!.session).values()) {
      const free = lastOfChains.findIndex(({ event }) => event!.end < session[0]!.event!.start);
      const chain = free < 0 ? lastOfChains.length : free;
      let previous: Node | undefined;
      for (const node of session) {
        this.link(previous, node, 'its connection then sent');
        if (node.event!.end === Infinity) continue;
        node.chain = chain;
        node.position = (lastOfChains[chain]?.position ?? 0) + 1;
        lastOfChains[chain] = node;
        previous = node;
      }
    }
    this.chains = lastOfChains.length;
  }

  /** Adds a path of joining nodes, each of which follows all operations that had ended by some time. */
  private linkByTime(): void {
    const ended = this.operations
      .filter(({ event }) => event!.end !== Infinity)
      .sort((a, b) => a.event!.end - b.event!.end);
    let latest: Node | undefined;
    let at = 0;
    for (const node of this.operations) {
      const hasEnded = (): boolean => at < ended.length && ended[at]!.event!.end < node.event!.start;
      if (hasEnded()) {
        const next = this.addNode();
        this.link(latest, next);
        latest = next;
        while (hasEnded()) this.link(ended[at++], latest, 'it had ended before');
      }
      this.link(latest, node);
    }
  }

  private computeClocks(sorted: readonly Node[]): void {
    const { chains } = this;
    const clocks = new Int32Array(sorted.length * chains);
    for (const { id, chain, position, edges } of sorted) {
      if (chain !== undefined) clocks[id * chains + chain] = position;
      for (const { to } of edges)
        for (let at = 0; at < chains; at++)
          clocks[to.id * chains + at] = Math.max(clocks[to.id * chains + at]!, clocks[id * chains + at]!);
    }
    this.clocks = clocks;
  }

  private computeFirstSuccessors(sorted: readonly Node[]): void {
    for (const node of sorted.filter(({ event }) => event?.end === Infinity).reverse()) {
      const first = new Int32Array(this.chains).fill(NEVER);
      for (const { to } of node.edges) {
        if (to.chain !== undefined) first[to.chain] = Math.min(first[to.chain]!, to.position);
        for (const [chain, position] of this.firstSuccessors.get(to)?.entries() ?? [])
          first[chain] = Math.min(first[chain]!, position);
      }
      this.firstSuccessors.set(node, first);
    }
  }
}

/** Describes a short cycle among the nodes that a topological sort has left over. */
function describeCycle(remaining: readonly Node[]): string {
  const cycle = anyCycle(remaining)
    .filter(({ event }) => event !== undefined)
    .slice(0, CYCLES_MAX)
    .map(shortestCycleThrough)
    .reduce((best, other) => (other.length < best.length ? other : best));
  const steps = cycle.flatMap(({ to, reason }) => [reason && `  ${reason}`, to.event?.label ?? '']);
  const lines = [cycle.at(-1)!.to.event!.label, ...steps].filter((line) => line !== '');
  return `no order explains these operations:\n${lines.join('\n')}`;
}

/** Every remaining node has a remaining predecessor, so walking backward must reach a cycle. */
function anyCycle(remaining: readonly Node[]): readonly Node[] {
  const predecessors = new Map<Node, Node>();
  for (const node of remaining) for (const { to } of node.edges) predecessors.getOrInsert(to, node);
  const path = new Set<Node>();
  let at = remaining[0]!;
  for (; !path.has(at); at = predecessors.get(at)!) path.add(at);
  const walked = [...path];
  return walked.slice(walked.indexOf(at));
}

function shortestCycleThrough(start: Node): readonly Edge[] {
  const arrivals = new Map<Node, { readonly from: Node; readonly edge: Edge }>();
  const queue = [start];
  for (let at = 0; !arrivals.has(start); at++) {
    const from = queue[at]!;
    for (const edge of from.edges) {
      if (arrivals.has(edge.to)) continue;
      arrivals.set(edge.to, { from, edge });
      queue.push(edge.to);
    }
  }
  const edges: Edge[] = [];
  let node = start;
  do {
    const { from, edge } = arrivals.get(node)!;
    edges.push(edge);
    node = from;
  } while (node !== start);
  return edges.reverse();
}
