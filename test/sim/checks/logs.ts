/**
 * Checks Raft's log invariants on all replicas after each event. The cost is proportional to the number of
 * new entries.
 * - Log matching: each entry has a hash of itself and all earlier entries. The first replica to hold an
 *   (index, term) pair determines that hash.
 * - Leader append-only: a leader never truncates its log, and only commits entries of its own term by
 *   counting replicas. No replica truncates an entry that it knew to be committed.
 * - State machine safety: all replicas commit the same entry at each index.
 * - Leader completeness: a new leader has every entry that was committed in an earlier term.
 * - Within one process lifetime, the term, commit index and applied index never decrease, a vote never
 *   changes within its term, and applied <= commit. For an async group this refers to Raft's applied index,
 *   because the leader's state may run ahead and be rolled back.
 */
import { crc32c } from '@node-rs/crc32';
import type { NodeSlot } from '../../../src/node/node-slot.js';
import type { RaftLog } from '../../../src/raft/log.js';
import type { Entry } from '../../../src/raft/message.js';
import { mayStartAfterSplit, raftState, settledIndex } from './peek.js';
import type { Reporter } from './reporter.js';

interface Committed {
  readonly hash: number;
  /** The term of the first replica that knew the entry to be committed. */
  readonly inTerm: number;
}

/** Placeholder hash for the entries before a split. */
const SPLIT_HASH = 1;

/** The log of one group, merged over all replicas and restarts. */
class GroupLog {
  /** For each index, maps an entry's term to the hash of the log up to that entry. */
  private readonly prefixes: Map<number, number>[] = [];
  /** By index - 1. */
  readonly committed: Committed[] = [];
  /** The highest index whose commit a second replica, or a restarted one, has learned of. */
  sharedTo = 0;

  hashAt(index: number, term: number): number | undefined {
    return index === 0 ? 0 : this.prefixes[index]?.get(term);
  }

  /** Records an entry's hash. Returns false if a different hash is known for the same index and term. */
  holds({ index, term }: Entry, hash: number): boolean {
    this.prefixes[index] ??= new Map();
    const known = this.prefixes[index].get(term);
    if (known === undefined) this.prefixes[index].set(term, hash);
    return known === undefined || known === hash;
  }

  /** Initializes the log of a group that a split created. Earlier entries belong to another group's log. */
  startAtSplit(index: number, term: number): void {
    if (this.committed.length > 0) return;
    this.committed.push(...Array.from({ length: index }, () => ({ hash: SPLIT_HASH, inTerm: term })));
    this.prefixes[index] = new Map([[term, SPLIT_HASH]]);
  }

  /** Returns the last index that was committed before `term`. */
  endBefore(term: number): number {
    let index = this.committed.length;
    while (index > 0 && this.committed[index - 1]!.inTerm >= term) index--;
    return index;
  }
}

/** The last observed state of one replica in one process lifetime. */
interface ReplicaState {
  term: number;
  votedFor: number;
  commit: number;
  applied: number;
  wasLeader: boolean;
  lastIndex: number;
  lastEntry: Entry | undefined;
  /** Hash and term of each log entry by index, starting at `firstSeen`. */
  readonly hashes: number[];
  readonly terms: number[];
  readonly firstSeen: number;
}

export interface LogEvents {
  /** Called when this replica is the first to know that an entry is committed. */
  committed(slot: NodeSlot, index: number, term: number): void;
  /** Called when a replica is first observed after a start. */
  opened(slot: NodeSlot): void;
}

export class Logs {
  private readonly groups = new Map<number, GroupLog>();
  private readonly seen = new WeakMap<NodeSlot, ReplicaState>();

  constructor(
    private readonly reporter: Reporter,
    private readonly events: LogEvents,
  ) {}

  observe(slot: NodeSlot): void {
    const { log, term, votedFor } = raftState(slot);
    const seen = this.seenOf(slot, log);
    if (seen === undefined) return;
    this.checkMonotonic(slot, seen, log);
    if (log.lastIndex !== seen.lastIndex || log.entry(log.lastIndex) !== seen.lastEntry)
      this.logChanged(slot, seen, log);
    if (log.commitIndex > seen.commit) this.commitMoved(slot, seen, log);
    const leads = slot.isLeader;
    if (leads && !(seen.wasLeader && seen.term === term)) this.checkComplete(slot, log, term);
    Object.assign(seen, {
      term,
      votedFor,
      commit: log.commitIndex,
      applied: settledIndex(slot),
      wasLeader: leads,
    });
  }

  /**
   * Returns the highest index that a read on this replica must reflect. That is the commit index, except for entries
   * that a group's only member has committed in its current term, and of which no other replica knows.
   */
  visibleTo(slot: NodeSlot): number {
    const group = this.groupOf(slot);
    const { term, configuration } = slot.status;
    const { voters, votersOutgoing, learners } = configuration;
    if (voters.length + votersOutgoing.length + learners.length > 1) return group.committed.length;
    return Math.max(group.sharedTo, group.endBefore(term));
  }

  /** Returns the highest index of the group that is known to be committed. */
  committedTo(groupId: number): number {
    return this.groups.get(groupId)?.committed.length ?? 0;
  }

  private groupOf({ descriptor: { groupId } }: NodeSlot): GroupLog {
    let group = this.groups.get(groupId);
    if (group === undefined) {
      group = new GroupLog();
      this.groups.set(groupId, group);
    }
    return group;
  }

  /**
   * Returns undefined if the entries before the replica's oldest cached entry were never observed. The
   * replica cannot be checked in that case.
   */
  private seenOf(slot: NodeSlot, log: RaftLog): ReplicaState | undefined {
    const before = this.seen.get(slot);
    if (before !== undefined) return before;
    const firstSeen = Math.min(log.firstCachedIndex - 1, log.lastIndex);
    const term = firstSeen === 0 ? 0 : log.term(firstSeen);
    if (mayStartAfterSplit(slot) && term) this.groupOf(slot).startAtSplit(firstSeen, term);
    const hash = term === undefined ? undefined : this.groupOf(slot).hashAt(firstSeen, term);
    if (hash === undefined) {
      this.reporter.counted('replica opened with an unobserved log');
      return undefined;
    }
    const seen: ReplicaState = {
      term: 0,
      votedFor: 0,
      commit: firstSeen,
      applied: 0,
      wasLeader: false,
      lastIndex: firstSeen,
      lastEntry: undefined,
      hashes: [],
      terms: [],
      firstSeen,
    };
    seen.hashes[firstSeen] = hash;
    seen.terms[firstSeen] = term!;
    this.seen.set(slot, seen);
    this.events.opened(slot);
    return seen;
  }

  private checkMonotonic(slot: NodeSlot, seen: ReplicaState, log: RaftLog): void {
    const { term, votedFor } = raftState(slot);
    const applied = settledIndex(slot);
    const isVoteKept = term !== seen.term || seen.votedFor === 0 || votedFor === seen.votedFor;
    const decreased =
      (term < seen.term && 'the term') ||
      (log.commitIndex < seen.commit && 'the commit index') ||
      (applied < seen.applied && 'the applied index') ||
      (!isVoteKept && 'the vote');
    if (decreased !== false) this.fail(slot, `${decreased} went backward`);
    if (applied > log.commitIndex)
      this.fail(slot, `applied ${applied}, but the commit index is ${log.commitIndex}`);
  }

  private logChanged(slot: NodeSlot, seen: ReplicaState, log: RaftLog): void {
    const group = this.groupOf(slot);
    const unchangedTo = this.unchangedUpTo(seen, log);
    if (unchangedTo < seen.lastIndex) this.checkTruncation(slot, seen, unchangedTo);
    // The entry at the snapshot's index may have been a different, uncommitted entry of an earlier term.
    const { compactedIndex, compactedTerm } = log;
    const another =
      compactedIndex === unchangedTo &&
      unchangedTo > seen.firstSeen &&
      seen.terms[unchangedTo] !== compactedTerm;
    if (mayStartAfterSplit(slot)) group.startAtSplit(compactedIndex, compactedTerm);
    if (compactedIndex > unchangedTo || another) this.recordSnapshot(slot, seen, log);
    for (let index = Math.max(unchangedTo, log.compactedIndex) + 1; index <= log.lastIndex; index++) {
      const entry = log.entry(index)!;
      const hash = chainHash(seen.hashes[index - 1]!, entry);
      seen.hashes[index] = hash;
      seen.terms[index] = entry.term;
      if (!group.holds(entry, hash))
        this.fail(slot, `entry ${index} of term ${entry.term} has a different prefix on another replica`);
    }
    seen.lastIndex = log.lastIndex;
    seen.lastEntry = log.entry(log.lastIndex);
  }

  /**
   * Returns the last index up to which the log is unchanged. An entry with the same index and term counts as
   * replaced if it is a different object.
   */
  private unchangedUpTo(seen: ReplicaState, log: RaftLog): number {
    let unchangedTo = Math.min(seen.lastIndex, log.lastIndex);
    const last = unchangedTo === seen.lastIndex ? log.entry(unchangedTo) : undefined;
    if (
      last !== undefined &&
      seen.lastEntry !== undefined &&
      last !== seen.lastEntry &&
      unchangedTo > seen.firstSeen
    )
      unchangedTo--;
    while (
      unchangedTo > seen.firstSeen &&
      unchangedTo > log.compactedIndex &&
      log.term(unchangedTo) !== seen.terms[unchangedTo]
    )
      unchangedTo--;
    return unchangedTo;
  }

  /** Records that a snapshot replaced the log. A snapshot covers only committed entries, so their hash is known. */
  private recordSnapshot(
    slot: NodeSlot,
    seen: ReplicaState,
    { compactedIndex, compactedTerm }: RaftLog,
  ): void {
    const committed = this.groupOf(slot).committed[compactedIndex - 1];
    if (committed === undefined) this.fail(slot, `a snapshot covers the uncommitted entry ${compactedIndex}`);
    seen.hashes[compactedIndex] = committed?.hash ?? 0;
    seen.terms[compactedIndex] = compactedTerm;
  }

  private checkTruncation(slot: NodeSlot, seen: ReplicaState, unchangedTo: number): void {
    this.reporter.counted('log conflict truncated');
    const { term } = raftState(slot);
    if (seen.wasLeader && seen.term === term)
      this.fail(slot, `a leader truncated its own log after ${unchangedTo}`);
    if (unchangedTo < seen.commit)
      this.fail(
        slot,
        `the log was truncated after ${unchangedTo}, but the last index committed was ${seen.commit}`,
      );
  }

  private commitMoved(slot: NodeSlot, seen: ReplicaState, log: RaftLog): void {
    const group = this.groupOf(slot);
    const { committed } = group;
    const to = log.commitIndex;
    if (seen.commit < committed.length)
      group.sharedTo = Math.max(group.sharedTo, Math.min(to, committed.length));
    const { term: inTerm } = raftState(slot);
    for (let index = committed.length + 1; index <= to; index++) {
      committed.push({ hash: seen.hashes[index]!, inTerm });
      if (seen.terms[index]! < inTerm) this.reporter.counted('old entry committed by a newer leader');
      this.events.committed(slot, index, seen.terms[index]!);
    }
    if (seen.wasLeader && seen.term === inTerm && seen.terms[to] !== inTerm)
      this.fail(slot, `a leader of term ${inTerm} commits up to ${to}, an entry of term ${seen.terms[to]}`);
    if (committed[to - 1]!.hash !== seen.hashes[to])
      this.fail(slot, `entry ${to} differs from the entry committed on another replica`);
  }

  private checkComplete(slot: NodeSlot, log: RaftLog, term: number): void {
    const group = this.groupOf(slot);
    const end = group.endBefore(term);
    const seen = this.seen.get(slot)!;
    const hash = end <= seen.firstSeen ? undefined : seen.hashes[end];
    if (end > log.lastIndex || (hash !== undefined && hash !== group.committed[end - 1]!.hash))
      this.fail(slot, `leads term ${term} without entry ${end}, which was committed before`);
  }

  private fail(slot: NodeSlot, reason: string): void {
    this.reporter.fail(`group ${slot.descriptor.groupId}, member ${slot.descriptor.memberId}: ${reason}`);
  }
}

const KINDS = { empty: 1, command: 2, configuration: 3 } as const;

function chainHash(previous: number, { term, kind, data }: Entry): number {
  return crc32c(data, (previous ^ Math.imul(term, 0x9e3779b1) ^ KINDS[kind]) >>> 0);
}
