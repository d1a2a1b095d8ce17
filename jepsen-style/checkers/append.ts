/**
 * Strict serializability checker for list-append transactions, based on Elle (Kingsbury and Alvaro, 2020).
 *
 * Transactions append unique values to lists and read entire lists. Instead of searching for a serial order,
 * the checker builds a dependency graph. A cycle proves that no serial order is consistent with both the
 * reads and real time. There are four kinds of edges:
 * - Write-write: a list shows the order in which its values were appended.
 * - Write-read: a read saw a transaction's value as the last element.
 * - Read-write: a read did not see a value that another transaction appended.
 * - Real time: one transaction ended before the other started, by the recorder's clock.
 *
 * The checker also verifies that each transaction is applied atomically and at most once, and that no
 * acknowledged transaction is lost.
 */

export interface AppendTransaction {
  readonly label: string;
  readonly start: number;
  /** Infinity if the outcome is unknown. Transactions that definitely failed are not part of the history. */
  readonly end: number;
  readonly appends: readonly { readonly key: string; readonly value: string }[];
  /** Reads are treated as happening after the transaction's own appends. */
  readonly reads: readonly { readonly key: string; readonly values: readonly string[] }[];
}

interface Edge {
  readonly to: Node;
  readonly reason: string;
}

interface Node {
  /** Undefined for a time node, which follows all transactions that ended before that point in time. */
  readonly transaction: AppendTransaction | undefined;
  readonly edges: Edge[];
}

/** Returns a description of each violation. The history must end with a read of every list. */
export function checkAppends(transactions: readonly AppendTransaction[]): readonly string[] {
  const nodes = new Map<AppendTransaction, Node>();
  for (const transaction of transactions) nodes.set(transaction, { transaction, edges: [] });
  const writers = new Map<string, AppendTransaction>();
  for (const transaction of transactions)
    for (const { key, value } of transaction.appends) writers.set(`${key} ${value}`, transaction);
  const lists = longestReads(transactions);
  const violations = [...lists].flatMap(([key, values]) => valueViolations(key, values, writers));
  violations.push(...prefixViolations(transactions, lists), ...atomicityViolations(transactions, lists));
  if (violations.length > 0) return violations;
  const nodeOf = (key: string, value: string | undefined): Node | undefined =>
    value === undefined ? undefined : nodes.get(writers.get(`${key} ${value}`)!);
  for (const [key, values] of lists)
    values.forEach((value, at) => {
      link(nodeOf(key, value), nodeOf(key, values[at + 1]), `its ${value} precedes in ${key} the value of`);
    });
  for (const [{ reads }, reader] of nodes) {
    for (const { key, values } of reads) {
      const [last, next] = [values.at(-1), lists.get(key)![values.length]];
      link(nodeOf(key, last), reader, `its ${last} in ${key} was seen by`);
      link(reader, nodeOf(key, next), `it missed ${next} in ${key}, appended by`);
    }
  }
  const timeNodes = linkByTime([...nodes.values()]);
  const cycle = findCycle([...nodes.values(), ...timeNodes]);
  return cycle === undefined ? [] : [formatCycle(cycle)];
}

function longestReads(transactions: readonly AppendTransaction[]): Map<string, readonly string[]> {
  const lists = new Map<string, readonly string[]>();
  for (const { reads } of transactions)
    for (const { key, values } of reads)
      if (values.length >= (lists.get(key)?.length ?? 0)) lists.set(key, values);
  return lists;
}

function valueViolations(
  key: string,
  values: readonly string[],
  writers: ReadonlyMap<string, AppendTransaction>,
): string[] {
  const violations = values
    .filter((value) => !writers.has(`${key} ${value}`))
    .map((value) => `${key}: ${value} was rejected or never sent`);
  if (new Set(values).size < values.length) violations.push(`${key}: duplicate value: ${values.join(' ')}`);
  return violations;
}

function prefixViolations(
  transactions: readonly AppendTransaction[],
  lists: ReadonlyMap<string, readonly string[]>,
): string[] {
  return transactions.flatMap(({ label, reads }) =>
    reads
      .filter(({ key, values }) => values.some((value, at) => lists.get(key)![at] !== value))
      .map(
        ({ key, values }) =>
          `${key}: ${label} saw ${values.join(' ')}, others saw ${lists.get(key)!.join(' ')}`,
      ),
  );
}

function atomicityViolations(
  transactions: readonly AppendTransaction[],
  lists: ReadonlyMap<string, readonly string[]>,
): string[] {
  const present = new Map([...lists].map(([key, values]) => [key, new Set(values)]));
  return transactions.flatMap(({ label, end, appends }) => {
    const missing = appends.filter(({ key, value }) => present.get(key)?.has(value) !== true);
    if (missing.length === 0 || (end === Infinity && missing.length === appends.length)) return [];
    const what = missing.map(({ key, value }) => `${value} in ${key}`).join(', ');
    return [
      missing.length === appends.length ? `${label} is lost: ${what}` : `${label} is partially lost: ${what}`,
    ];
  });
}

function link(from: Node | undefined, to: Node | undefined, reason: string): void {
  if (from !== undefined && to !== undefined && from !== to) from.edges.push({ to, reason });
}

/**
 * Adds the real-time edges. A chain of time nodes, one per transaction end, avoids an edge for each pair of
 * transactions.
 */
function linkByTime(nodes: readonly Node[]): readonly Node[] {
  const starts = [...nodes].sort((a, b) => a.transaction!.start - b.transaction!.start);
  const ended = nodes.filter(({ transaction }) => transaction!.end !== Infinity);
  ended.sort((a, b) => a.transaction!.end - b.transaction!.end);
  const timeNodes: Node[] = [];
  let at = 0;
  for (const node of ended) {
    for (; starts[at] !== undefined && starts[at]!.transaction!.start < node.transaction!.end; at++)
      link(timeNodes.at(-1), starts[at], '');
    const timeNode: Node = { transaction: undefined, edges: [] };
    link(timeNodes.at(-1), timeNode, '');
    link(node, timeNode, 'it had ended before');
    timeNodes.push(timeNode);
  }
  for (const node of starts.slice(at)) link(timeNodes.at(-1), node, '');
  return timeNodes;
}

/**
 * Repeatedly removes nodes without incoming edges (Kahn's algorithm). If any nodes remain, the graph has a
 * cycle.
 */
function findCycle(nodes: readonly Node[]): readonly Edge[] | undefined {
  const inDegrees = new Map<Node, number>(nodes.map((node) => [node, 0]));
  for (const { edges } of nodes) for (const { to } of edges) inDegrees.set(to, inDegrees.get(to)! + 1);
  const free = nodes.filter((node) => inDegrees.get(node) === 0);
  for (let node = free.pop(); node !== undefined; node = free.pop()) {
    inDegrees.delete(node);
    for (const { to } of node.edges) {
      inDegrees.set(to, inDegrees.get(to)! - 1);
      if (inDegrees.get(to) === 0) free.push(to);
    }
  }
  return inDegrees.size === 0 ? undefined : shortestCycle(anyCycle(inDegrees), inDegrees);
}

/** Every remaining node has a predecessor, so walking backward from any node must reach a cycle. */
function anyCycle(among: ReadonlyMap<Node, number>): readonly Node[] {
  const before = new Map<Node, Node>();
  for (const node of among.keys()) for (const { to } of node.edges) if (among.has(to)) before.set(to, node);
  const path = new Set<Node>();
  let [at] = among.keys();
  for (; !path.has(at!); at = before.get(at!)) path.add(at!);
  const walked = [...path];
  return walked.slice(walked.indexOf(at!));
}

/** Returns the shortest cycle through one of the first `starts`, because a short cycle is easier to read. */
function shortestCycle(starts: readonly Node[], among: ReadonlyMap<Node, number>): readonly Edge[] {
  const cycles = starts
    .filter(({ transaction }) => transaction !== undefined)
    .slice(0, CYCLES_MAX)
    .map((start) => cycleThrough(start, among)!);
  return cycles.reduce((best, cycle) => (cycle.length < best.length ? cycle : best));
}

const CYCLES_MAX = 50;

function cycleThrough(start: Node, among: ReadonlyMap<Node, number>): readonly Edge[] | undefined {
  const predecessors = new Map<Node, { readonly from: Node; readonly edge: Edge }>();
  const queue = [start];
  // Iterate over the queue instead of calling `shift`, which takes linear time.
  for (const from of queue) {
    for (const edge of from.edges) {
      if (!among.has(edge.to) || predecessors.has(edge.to)) continue;
      predecessors.set(edge.to, { from, edge });
      if (edge.to === start) return pathTo(start, predecessors);
      queue.push(edge.to);
    }
  }
  return undefined;
}

function pathTo(
  start: Node,
  predecessors: ReadonlyMap<Node, { readonly from: Node; readonly edge: Edge }>,
): readonly Edge[] {
  const edges: Edge[] = [];
  let at = start;
  do {
    const { from, edge } = predecessors.get(at)!;
    edges.unshift(edge);
    at = from;
  } while (at !== start);
  return edges;
}

function formatCycle(cycle: readonly Edge[]): string {
  const steps = cycle.flatMap(({ to, reason }) => [reason && `  ${reason}`, to.transaction?.label ?? '']);
  const lines = [cycle.at(-1)!.to.transaction!.label, ...steps].filter((line) => line !== '');
  return `no order explains these transactions:\n${lines.join('\n')}`;
}
