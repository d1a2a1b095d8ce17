/**
 * Checks that a history is strictly serializable, and that each connection's operations took effect in the order
 * sent. Like Elle (Kingsbury and Alvaro, 2020), it looks for a cycle of dependencies instead of searching for a
 * serial order. Every edge is certain, so a correct history is never rejected.
 *
 * An operation that reads and then writes a key, as an append does, shows which version it replaced. Such
 * versions form a *run*, which starts with a blind write or the key's initial state. Runs cannot interleave: if
 * any operation on one run precedes any on another, then the whole run precedes the other. Each edge that this
 * rule adds can reveal more, so it is applied in rounds. A round takes time in proportion to the number of
 * accesses, for a given number of concurrent clients.
 *
 * A read of a missing key counts once only one deletion, or the initial state, can explain it.
 */
import { DependencyGraph, type Node } from './dependency-graph.js';
import { exists, type Step, type Transaction, type Version, Versions, Violation } from './versions.js';

/** Later rounds add almost no edges. */
const ROUNDS_MAX = 4;
/** The number of times that the graph is built, each time with more reads of missing keys explained. */
const PASSES_MAX = 3;

/** For each operation and key, the version in which the operation found the key missing. */
type Explanations = Map<Transaction, Map<string, Version>>;

/**
 * Returns a description of the first violation, or undefined if there is none. To reveal lost writes, the history
 * must end with a read of every key.
 */
export function findViolation(transactions: readonly Transaction[]): string | undefined {
  const history = transactions.toSorted((a, b) => a.start - b.start);
  const executed = history.filter(({ isRejected }) => !isRejected);
  const explanations: Explanations = new Map();
  try {
    const versions = new Versions(history);
    for (let pass = 0; pass < PASSES_MAX; pass++) {
      const analysis = new Analysis(executed, versions, explanations);
      analysis.orderRuns();
      if (!analysis.explainMissingKeys()) break;
    }
    return undefined;
  } catch (error) {
    if (error instanceof Violation) return error.message;
    throw error;
  }
}

interface Run {
  readonly first: Version;
  readonly last: Version;
  /** Follows every operation on the run. */
  readonly end: Node;
  readonly laterRuns: Set<Run>;
}

/** The version in which an operation left a key. */
interface Visit {
  readonly node: Node;
  readonly version: Version;
}

interface KeyVisits {
  /** The visits of each chain, in its order. */
  readonly byChain: Map<number, Visit[]>;
  /** The visits of operations that took effect, but were not acknowledged. */
  readonly unacknowledged: Visit[];
}

class Analysis {
  private readonly graph: DependencyGraph;
  private readonly nodes = new Map<Transaction | undefined, Node>();
  private readonly readers = new Map<Version, Node[]>();
  private readonly successors = new Map<Version, Version>();
  private readonly blindWrites: Version[] = [];
  private readonly runs = new Map<Version, Run>();
  private readonly visits = new Map<string, KeyVisits>();
  private readonly unexplained: { readonly reader: Transaction; readonly key: string }[] = [];

  constructor(
    history: readonly Transaction[],
    private readonly versions: Versions,
    private readonly explanations: Explanations,
  ) {
    this.graph = new DependencyGraph(history);
    for (const [at, transaction] of history.entries())
      this.nodes.set(transaction, this.graph.operations[at]!);
    for (const transaction of history)
      if (transaction.end !== Infinity || versions.observed.has(transaction)) this.addSteps(transaction);
    for (const [version, readers] of this.readers) this.linkReaders(version, readers);
    for (const [old, next] of this.successors) {
      const reason = `its ${old.name} in ${old.key} was followed by ${next.name} of`;
      this.graph.link(this.nodes.get(old.writer), this.nodes.get(next.writer), reason);
    }
    for (const key of this.visits.keys()) this.addRun(this.initialOf(key));
    for (const version of this.blindWrites)
      this.orderRun(this.runs.get(this.initialOf(version.key))!, this.addRun(version));
  }

  /** Throws a `Violation` if the dependencies form a cycle. */
  orderRuns(): void {
    for (let round = 0; ; round++) {
      const cycle = this.graph.findCycle();
      if (cycle !== undefined) throw new Violation(cycle);
      if (round === ROUNDS_MAX) return;
      let isChanged = false;
      for (const { byChain, unacknowledged } of this.visits.values())
        for (const visits of [...byChain.values(), unacknowledged])
          for (const visit of visits) isChanged = this.orderRunsBefore(visit) || isChanged;
      if (!isChanged) return;
    }
  }

  /** Returns true if it has found the version that another read of a missing key saw. */
  explainMissingKeys(): boolean {
    let isChanged = false;
    for (const { reader, key } of this.unexplained) {
      const node = this.nodes.get(reader)!;
      const present = this.visitsBefore(node, key).filter(({ version }) => exists(version));
      const [version, other] = this.versions.absentVersionsOf(key).filter(({ writer }) => {
        const deletion = this.nodes.get(writer);
        if (deletion === undefined) return present.length === 0;
        if (deletion === node || this.graph.precedes(node, deletion)) return false;
        return !present.some((visit) => visit.node === deletion || this.graph.precedes(deletion, visit.node));
      });
      if (version === undefined) {
        const earlier = present.map((visit) => `${visit.version.name} after ${visit.node.event!.label}`);
        throw new Violation(`${reader.label} did not find ${key}, but it held ${earlier.join(', and ')}`);
      }
      if (other !== undefined) continue;
      this.explanations.getOrInsertComputed(reader, () => new Map()).set(key, version);
      if (version.writer !== undefined) this.versions.observed.add(version.writer);
      isChanged = true;
    }
    return isChanged;
  }

  private initialOf(key: string): Version {
    return this.versions.absentVersionsOf(key)[0]!;
  }

  private addSteps(transaction: Transaction): void {
    const node = this.nodes.get(transaction)!;
    /** Null stands for a missing key whose version is not known. */
    const current = new Map<string, Version | null>();
    for (const step of this.versions.stepsOf(transaction)) {
      const before = current.get(step.key);
      if (step.kind === 'write') {
        this.addWrite(step.version, before);
        current.set(step.key, step.version);
      } else if (before === undefined) current.set(step.key, this.addRead(transaction, step));
      else if (step.version !== (before !== null && exists(before) ? before : null)) {
        const [found, expected] = [step.version, before].map((version) => version?.name ?? 'nothing');
        throw new Violation(`${transaction.label} saw ${found} in ${step.key} directly after ${expected}`);
      }
    }
    for (const [key, version] of current) {
      const visits = this.visits.getOrInsertComputed(key, () => ({ byChain: new Map(), unacknowledged: [] }));
      if (version === null) continue;
      if (node.chain === undefined) visits.unacknowledged.push({ node, version });
      else visits.byChain.getOrInsert(node.chain, []).push({ node, version });
    }
  }

  /** Records the first access of an operation to a key, and returns the version if it is known. */
  private addRead(reader: Transaction, { key, version: seen }: Step): Version | null {
    const absent = this.versions.absentVersionsOf(key);
    const version = seen ?? (absent.length === 1 ? absent[0] : this.explanations.get(reader)?.get(key));
    if (version === undefined) this.unexplained.push({ reader, key });
    else if (version.writer === reader)
      throw new Violation(`${reader.label} saw ${version.name} in ${key}, which it wrote later`);
    else this.readers.getOrInsert(version, []).push(this.nodes.get(reader)!);
    return version ?? null;
  }

  private addWrite(version: Version, replaced: Version | null | undefined): void {
    if (!replaced) {
      this.blindWrites.push(version);
      return;
    }
    const other = this.successors.getOrInsert(replaced, version);
    if (other === version) return;
    const writers = `${other.writer!.label} and ${version.writer!.label}`;
    throw new Violation(`lost update: both ${writers} directly followed ${replaced.name} in ${version.key}`);
  }

  private linkReaders(version: Version, readers: readonly Node[]): void {
    const { key, name, writer } = version;
    const next = this.successors.get(version);
    const wasSeen = `${name} in ${key} was seen by`;
    const missed = `it missed ${next?.name} in ${key}, written by`;
    for (const reader of readers) {
      this.graph.link(this.nodes.get(writer), reader, wasSeen);
      if (next !== undefined) this.graph.link(reader, this.nodes.get(next.writer), missed);
    }
  }

  private addRun(first: Version): Run {
    const members = [first];
    for (const member of members) if (this.successors.has(member)) members.push(this.successors.get(member)!);
    const last = members.at(-1)!;
    const run = { first, last, end: this.graph.addNode(), laterRuns: new Set<Run>() };
    for (const member of members) this.runs.set(member, run);
    const reason = `it left ${last.name} in ${last.key},`;
    for (const node of [this.nodes.get(last.writer), ...(this.readers.get(last) ?? [])])
      this.graph.link(node, run.end, reason);
    return run;
  }

  private orderRun(earlier: Run, later: Run, because = ''): void {
    earlier.laterRuns.add(later);
    const reason = `which is older than ${later.first.name}${because}, written by`;
    this.graph.link(earlier.end, this.nodes.get(later.first.writer), reason);
  }

  /** Orders the runs that were visited before this visit. Returns true if that added an edge. */
  private orderRunsBefore({ node, version }: Visit): boolean {
    const run = this.runs.get(version)!;
    const firstWriter = this.nodes.get(run.first.writer);
    // The initial run already precedes all others.
    if (firstWriter === undefined) return false;
    let isChanged = false;
    for (const visit of this.visitsBefore(node, version.key)) {
      const earlier = this.runs.get(visit.version)!;
      if (earlier === run || earlier.laterRuns.has(run)) continue;
      if (earlier.last.writer?.end !== Infinity && this.graph.isImplied(earlier.end, firstWriter)) continue;
      this.orderRun(earlier, run, ` (${visit.node.event!.label} precedes ${node.event!.label})`);
      isChanged = true;
    }
    return isChanged;
  }

  /** Returns the key's visits that precede the node, but only the last one of each chain. */
  private visitsBefore(node: Node, key: string): Visit[] {
    const { byChain, unacknowledged } = this.visits.get(key)!;
    const found = unacknowledged.filter((visit) => this.graph.precedes(visit.node, node));
    for (const [chain, visits] of byChain) {
      const count = countUpTo(visits, this.graph.lastBefore(node, chain));
      if (count > 0) found.push(visits[count - 1]!);
    }
    return found;
  }
}

/** Returns the number of a chain's visits up to the position, by binary search. */
function countUpTo(visits: readonly Visit[], position: number): number {
  let [low, high] = [0, visits.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (visits[middle]!.node.position <= position) low = middle + 1;
    else high = middle;
  }
  return low;
}
