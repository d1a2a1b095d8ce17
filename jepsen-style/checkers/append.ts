/**
 * Transactions that append unique values to lists and read lists whole: is there one order of them all that explains what was seen, and
 * that respects real time? The search is Elle's: no order is tried, but every pair whose order is known becomes an edge, and a circle of
 * edges is the proof that there is none.
 *
 *   written before   a list shows in which order its values came
 *   was seen by      a read saw the value of the one, and no later one
 *   was missed by    a read didn't see yet what the other appended
 *   had ended before by the clock of who recorded
 *
 * Beside that each transaction is there whole or not at all, once, and for good if it was acknowledged.
 */

export interface AppendTransaction {
  readonly label: string;
  readonly start: number;
  /** Infinity: nobody knows whether it was done. Those that were not are left out. */
  readonly end: number;
  readonly appends: readonly { readonly key: string; readonly value: string }[];
  /** As if they came after its own appends. */
  readonly reads: readonly { readonly key: string; readonly values: readonly string[] }[];
}

interface Edge {
  readonly to: Node;
  readonly reason: string;
}

interface Node {
  /** undefined: a moment, after all that ended before it. */
  readonly transaction: AppendTransaction | undefined;
  readonly edges: Edge[];
}

/** What is wrong, for a reader. The history must end with a read of every list. */
export function checkAppends(transactions: readonly AppendTransaction[]): readonly string[] {
  const nodes = new Map<AppendTransaction, Node>();
  for (const transaction of transactions) nodes.set(transaction, { transaction, edges: [] });
  const writers = new Map<string, AppendTransaction>();
  for (const one of transactions)
    for (const { key, value } of one.appends) writers.set(`${key} ${value}`, one);
  const lists = longestReads(transactions);
  const faults = [...lists].flatMap(([key, values]) => valueFaults(key, values, writers));
  faults.push(...prefixFaults(transactions, lists), ...wholeFaults(transactions, lists));
  if (faults.length > 0) return faults;
  const nodeOf = (key: string, value: string | undefined): Node | undefined =>
    value === undefined ? undefined : nodes.get(writers.get(`${key} ${value}`)!);
  for (const [key, values] of lists)
    values.forEach((value, at) => {
      link(nodeOf(key, value), nodeOf(key, values[at + 1]), `its ${value} stands in ${key} before that of`);
    });
  for (const [{ reads }, reader] of nodes) {
    for (const { key, values } of reads) {
      const [last, next] = [values.at(-1), lists.get(key)![values.length]];
      link(nodeOf(key, last), reader, `its ${last} in ${key} was seen by`);
      link(reader, nodeOf(key, next), `it missed ${next} in ${key}, by`);
    }
  }
  const moments = linkByTime([...nodes.values()]);
  const circle = findCircle([...nodes.values(), ...moments]);
  return circle === undefined ? [] : [described(circle)];
}

function longestReads(transactions: readonly AppendTransaction[]): Map<string, readonly string[]> {
  const lists = new Map<string, readonly string[]>();
  for (const { reads } of transactions)
    for (const { key, values } of reads)
      if (values.length >= (lists.get(key)?.length ?? 0)) lists.set(key, values);
  return lists;
}

function valueFaults(
  key: string,
  values: readonly string[],
  writers: ReadonlyMap<string, AppendTransaction>,
): string[] {
  const faults = values
    .filter((value) => !writers.has(`${key} ${value}`))
    .map((value) => `${key}: ${value} was refused or never asked for`);
  if (new Set(values).size < values.length) faults.push(`${key}: a value twice: ${values.join(' ')}`);
  return faults;
}

function prefixFaults(
  transactions: readonly AppendTransaction[],
  lists: ReadonlyMap<string, readonly string[]>,
): string[] {
  return transactions.flatMap(({ label, reads }) =>
    reads
      .filter(({ key, values }) => values.some((value, at) => lists.get(key)![at] !== value))
      .map(
        ({ key, values }) => `${key}: ${label} saw ${values.join(' ')}, others ${lists.get(key)!.join(' ')}`,
      ),
  );
}

function wholeFaults(
  transactions: readonly AppendTransaction[],
  lists: ReadonlyMap<string, readonly string[]>,
): string[] {
  const there = new Map([...lists].map(([key, values]) => [key, new Set(values)]));
  return transactions.flatMap(({ label, end, appends }) => {
    const missing = appends.filter(({ key, value }) => there.get(key)?.has(value) !== true);
    if (missing.length === 0 || (end === Infinity && missing.length === appends.length)) return [];
    const what = missing.map(({ key, value }) => `${value} in ${key}`).join(', ');
    return [
      missing.length === appends.length ? `${label} is lost: ${what}` : `half of ${label} is lost: ${what}`,
    ];
  });
}

function link(from: Node | undefined, to: Node | undefined, reason: string): void {
  if (from !== undefined && to !== undefined && from !== to) from.edges.push({ to, reason });
}

/** A chain of moments, one for each end, in place of an edge for each pair. */
function linkByTime(nodes: readonly Node[]): readonly Node[] {
  const starts = [...nodes].sort((a, b) => a.transaction!.start - b.transaction!.start);
  const ended = nodes.filter(({ transaction }) => transaction!.end !== Infinity);
  ended.sort((a, b) => a.transaction!.end - b.transaction!.end);
  const moments: Node[] = [];
  let at = 0;
  for (const node of ended) {
    for (; starts[at] !== undefined && starts[at]!.transaction!.start < node.transaction!.end; at++)
      link(moments.at(-1), starts[at], '');
    const moment: Node = { transaction: undefined, edges: [] };
    link(moments.at(-1), moment, '');
    link(node, moment, 'it had ended before');
    moments.push(moment);
  }
  for (const node of starts.slice(at)) link(moments.at(-1), node, '');
  return moments;
}

/** Takes away, again and again, whom nothing leads to; if some are left, walking back from any of them ends in a circle. */
function findCircle(nodes: readonly Node[]): readonly Edge[] | undefined {
  const ways = new Map<Node, number>(nodes.map((node) => [node, 0]));
  for (const { edges } of nodes) for (const { to } of edges) ways.set(to, ways.get(to)! + 1);
  const free = nodes.filter((node) => ways.get(node) === 0);
  for (let node = free.pop(); node !== undefined; node = free.pop()) {
    ways.delete(node);
    for (const { to } of node.edges) {
      ways.set(to, ways.get(to)! - 1);
      if (ways.get(to) === 0) free.push(to);
    }
  }
  return ways.size === 0 ? undefined : shortestCircle(someCircle(ways), ways);
}

/** Each of these has one before it: who walks back comes to where they were. */
function someCircle(among: ReadonlyMap<Node, number>): readonly Node[] {
  const before = new Map<Node, Node>();
  for (const node of among.keys()) for (const { to } of node.edges) if (among.has(to)) before.set(to, node);
  const way = new Set<Node>();
  let [at] = among.keys();
  for (; !way.has(at!); at = before.get(at!)) way.add(at!);
  const walked = [...way];
  return walked.slice(walked.indexOf(at!));
}

/** The shortest of those through some of these, which are all on one: it is read more easily. */
function shortestCircle(starts: readonly Node[], among: ReadonlyMap<Node, number>): readonly Edge[] {
  const circles = starts
    .filter(({ transaction }) => transaction !== undefined)
    .slice(0, CIRCLES_MAX)
    .map((start) => circleThrough(start, among)!);
  return circles.reduce((best, circle) => (circle.length < best.length ? circle : best));
}

const CIRCLES_MAX = 50;

function circleThrough(start: Node, among: ReadonlyMap<Node, number>): readonly Edge[] | undefined {
  const cameBy = new Map<Node, { readonly from: Node; readonly edge: Edge }>();
  const queue = [start];
  // A queue that is walked through, since taking its first away would move all others.
  for (const from of queue) {
    for (const edge of from.edges) {
      if (!among.has(edge.to) || cameBy.has(edge.to)) continue;
      cameBy.set(edge.to, { from, edge });
      if (edge.to === start) return wayTo(start, cameBy);
      queue.push(edge.to);
    }
  }
  return undefined;
}

function wayTo(
  start: Node,
  cameBy: ReadonlyMap<Node, { readonly from: Node; readonly edge: Edge }>,
): readonly Edge[] {
  const edges: Edge[] = [];
  let at = start;
  do {
    const { from, edge } = cameBy.get(at)!;
    edges.unshift(edge);
    at = from;
  } while (at !== start);
  return edges;
}

function described(circle: readonly Edge[]): string {
  const steps = circle.flatMap(({ to, reason }) => [reason && `  ${reason}`, to.transaction?.label ?? '']);
  const lines = [circle.at(-1)!.to.transaction!.label, ...steps].filter((line) => line !== '');
  return `no order explains these transactions:\n${lines.join('\n')}`;
}
