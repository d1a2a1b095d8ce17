/**
 * Checks which writes an async table loses, and that nodes report those losses.
 * - Every acknowledged write appears in a leader's log. The writes that are never committed form a suffix of
 *   that leader's entries in its term.
 * - A former leader counts exactly those of its own writes that a new leader truncated from its log. After a
 *   snapshot, the count may be less precise.
 *
 * The other checkers in this directory cover quorum tables.
 */
import type { Node } from '../../../src/node/node.js';
import type { NodeSlot } from '../../../src/node/node-slot.js';
import type { RaftLog } from '../../../src/raft/log.js';
import type { Entry } from '../../../src/raft/message.js';
import { decodeEntry } from '../../../src/slot/model/log-entry.js';
import { bodyToCommands } from '../../../src/slot/model/request-body-codec.js';
import { parseUniqueValue } from '../async-workload.js';
import type { Outcome } from '../history.js';
import { raftState } from './peek.js';
import type { Reporter } from './reporter.js';
import { batchOfStep } from './txn-batches.js';

/** The values that the leader of one term of a group logged, by index. */
interface Leadership {
  readonly memberId: number;
  readonly values: Map<number, readonly string[]>;
}

/** Losses during one process lifetime, including those of replicas that were removed since. */
interface Losses {
  writes: number;
  uncertain: number;
}

/** State of one replica during one process lifetime. */
interface ReplicaState {
  /** Uncommitted entries in the log that this replica proposed. */
  tracked: readonly Entry[];
  /** This replica's entries that were truncated but could still be committed, by `index/term`. */
  readonly truncated: Map<string, Entry>;
  lastEntry: Entry | undefined;
  commit: number;
}

export class LostWrites {
  /** By `group/term`. */
  private readonly leaderships = new Map<string, Leadership>();
  private readonly acknowledged = new Set<string>();
  private readonly rejected = new Set<string>();
  /** The groups whose leader has logged its part of a transaction, by the transaction's id. */
  private readonly groupsWithPart = new Map<string, Set<number>>();
  /** The values of transactions on several slots, once each leader has logged its part. */
  private readonly loggedInParts = new Set<string>();
  private readonly seen = new WeakMap<NodeSlot, ReplicaState>();
  private readonly losses = new Map<number, Losses>();

  constructor(
    private readonly reporter: Reporter,
    /** Returns the term of the committed entry at an index, or undefined if none is known. */
    private readonly committedTerm: (groupId: number, index: number) => number | undefined,
  ) {}

  settled(values: readonly string[], outcome: Outcome): void {
    for (const value of values) {
      if (outcome === 'done') this.acknowledged.add(value);
      if (outcome === 'refused') this.rejected.add(value);
    }
  }

  observe(ownerId: number, slot: NodeSlot): void {
    if (!slot.descriptor.isAsync) return;
    const { log, term } = raftState(slot);
    const seen = this.seenOf(slot);
    const lastEntry = log.entry(log.lastIndex);
    if (seen.lastEntry === lastEntry && seen.commit === log.commitIndex) return;
    if (slot.isLeader) this.recordLeaderEntries(slot, log, term);
    this.detectTruncation(ownerId, seen, log);
    seen.tracked = log.uncommitted().filter((entry) => this.isOwn(slot, entry));
    seen.lastEntry = lastEntry;
    seen.commit = log.commitIndex;
  }

  /**
   * Checks the node's count of lost writes. Call this only after the outcome of all its entries is decided.
   */
  checkCounts(ownerId: number, node: Node): void {
    const { writes: lost, uncertain } = this.lossesOf(ownerId);
    const { writes } = node.replicas.lostWriteStats;
    if (writes < lost || writes > lost + uncertain)
      this.reporter.fail(
        `process ${ownerId} reports ${writes} lost writes, but ${lost} were lost and ${uncertain} are uncertain`,
      );
    if (lost > 0) this.reporter.counted('lost async writes reported', lost);
  }

  /** Checks the acknowledged writes at the end of a run, when nothing more can be committed. */
  checkLosses(): void {
    const left = this.acknowledged.difference(this.loggedInParts);
    for (const [groupAndTerm, { values }] of this.leaderships) {
      const [groupId, term] = groupAndTerm.split('/').map(Number) as [number, number];
      let lostFrom: number | undefined;
      for (const [index, list] of [...values].sort(([a], [b]) => a - b)) {
        const isCommitted = this.committedTerm(groupId, index) === term;
        if (!isCommitted) lostFrom ??= index;
        if (isCommitted && lostFrom !== undefined)
          this.reporter.fail(
            `group ${groupId}: entry ${index} of term ${term} is committed, but entry ${lostFrom} is lost`,
          );
        for (const value of list) this.checkValue(value, isCommitted, left);
      }
    }
    for (const value of left) this.reporter.fail(`${value} was acknowledged, but is in no leader's log`);
  }

  private checkValue(value: string, isCommitted: boolean, left: Set<string>): void {
    if (isCommitted && this.rejected.has(value))
      this.reporter.fail(`${value} was rejected, but is in the log`);
    if (left.delete(value) && !isCommitted) this.reporter.counted('acknowledged async writes lost');
  }

  private seenOf(slot: NodeSlot): ReplicaState {
    let seen = this.seen.get(slot);
    if (seen === undefined) {
      seen = { tracked: [], truncated: new Map(), lastEntry: undefined, commit: -1 };
      this.seen.set(slot, seen);
    }
    return seen;
  }

  private lossesOf(ownerId: number): Losses {
    let losses = this.losses.get(ownerId);
    if (losses === undefined) {
      losses = { writes: 0, uncertain: 0 };
      this.losses.set(ownerId, losses);
    }
    return losses;
  }

  private recordLeaderEntries(
    { descriptor: { groupId, memberId } }: NodeSlot,
    log: RaftLog,
    term: number,
  ): void {
    let leadership = this.leaderships.get(`${groupId}/${term}`);
    if (leadership === undefined) {
      leadership = { memberId, values: new Map() };
      this.leaderships.set(`${groupId}/${term}`, leadership);
    }
    for (const entry of log.uncommitted()) {
      if (entry.term !== term || entry.kind !== 'command') continue;
      leadership.values.set(entry.index, valuesOf(entry));
      for (const { txnId, commands, partCount } of batchesOf(entry)) {
        const groups = this.groupsWithPart.getOrInsert(txnId, new Set()).add(groupId);
        if (partCount > 1 && groups.size === partCount)
          for (const value of valuesIn(commands)) this.loggedInParts.add(value);
      }
    }
  }

  private isOwn({ descriptor: { groupId, memberId } }: NodeSlot, { term, kind }: Entry): boolean {
    return kind === 'command' && this.leaderships.get(`${groupId}/${term}`)?.memberId === memberId;
  }

  private detectTruncation(ownerId: number, seen: ReplicaState, log: RaftLog): void {
    const losses = this.lossesOf(ownerId);
    for (const entry of seen.tracked) {
      if (!log.matches(entry.index, entry.term)) seen.truncated.set(`${entry.index}/${entry.term}`, entry);
    }
    const commitTerm = log.term(log.commitIndex)!;
    for (const [name, entry] of seen.truncated) {
      const { index, term } = entry;
      if (index < log.compactedIndex) losses.uncertain += commandsOf(entry).length;
      else if (index > log.commitIndex && term >= commitTerm) continue;
      else if (!log.matches(index, term)) losses.writes += commandsOf(entry).length;
      seen.truncated.delete(name);
    }
  }
}

function commandsOf({ data }: Entry): readonly (readonly Buffer[])[] {
  return decodeEntry(data).bodies.flatMap(bodyToCommands);
}

function valuesOf(entry: Entry): readonly string[] {
  const commands = commandsOf(entry).map((argv) => argv.map((word) => word.toString('latin1')));
  const batched = batchesOf(entry).flatMap(({ commands, partCount }) => (partCount === 1 ? commands : []));
  return valuesIn([...commands, ...batched]);
}

function batchesOf({ data }: Entry): readonly NonNullable<ReturnType<typeof batchOfStep>>[] {
  return decodeEntry(data).bodies.flatMap(
    (body) => (body.kind === 'step' && batchOfStep(body.command)) || [],
  );
}

function valuesIn(commands: readonly (readonly string[])[]): readonly string[] {
  return commands.flatMap((words) => words.slice(1).flatMap((word) => parseUniqueValue(word) ?? []));
}
