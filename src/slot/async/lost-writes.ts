/**
 * Counts the writes that an async group lost while this replica was its leader: entries from this replica's
 * terms that another leader overwrote.
 *
 * An async group is a Raft group whose leader acknowledges a write before a quorum has it, so a leader change
 * can lose acknowledged writes. The counts tell the operator how much was lost.
 *
 * An entry that is truncated from this log can still return, if a member that has it becomes leader. Its
 * outcome is known once an entry commits at its index, or an entry of a later term commits before it (terms
 * never decrease along a log). The entry is counted at that point, exactly once. After a snapshot the outcome
 * may remain unknown, because the entries that the snapshot replaces cannot be inspected.
 *
 * An entry's term identifies the leader that wrote it. This replica's leader terms are stored in the binlog
 * (`led` records), so counting continues after a restart for the entries that reached the disk. Two kinds of
 * entries are not counted: those lost with the page cache or the disk, and those that were truncated but
 * still undecided when the process exited.
 */
import type { BinlogEntry } from '../../storage/binlog/binlog.js';
import type { LogPosition } from '../apply/applier.js';
import { toKeyName } from '../model/key-encoding.js';
import { decodeEntry } from '../model/log-entry.js';
import type { RequestBody } from '../model/request-body.js';

export interface LostWriteCount {
  /** Number of lost commands, whether or not they were acknowledged. */
  readonly writes: number;
  /** Number of distinct keys in those commands. */
  readonly keys: number;
  /** Number of commands whose outcome cannot be determined. */
  readonly uncertainWrites: number;
}

/** The parts of the Raft log that this file uses. */
export interface RaftLogView {
  uncommitted(): readonly BinlogEntry[];
  containsEntry(index: number, term: number): boolean;
}

export class LostWrites {
  /** This replica's entries that were truncated and whose outcome is not known yet, keyed by `index/term`. */
  private readonly pending = new Map<string, BinlogEntry>();

  constructor(
    private ownTerms: readonly number[],
    private readonly keysOfBody: (body: RequestBody) => readonly Buffer[],
    private readonly onLost: (count: LostWriteCount) => void,
  ) {}

  /**
   * Called when this replica is elected in `term`. Returns the leader terms to persist: the new term, and
   * earlier ones that still have uncommitted entries.
   */
  becomeLeader(term: number, uncommitted: readonly BinlogEntry[]): readonly number[] {
    const uncommittedTerms = new Set(uncommitted.map((entry) => entry.term));
    this.ownTerms = [
      ...this.ownTerms.filter((ownTerm) => uncommittedTerms.has(ownTerm) && ownTerm !== term),
      term,
    ];
    return this.ownTerms;
  }

  onTruncated(entries: readonly BinlogEntry[]): void {
    for (const entry of this.ownEntries(entries)) this.pending.set(`${entry.index}/${entry.term}`, entry);
  }

  /** Determines the outcome of truncated entries, given that everything up to `settled` is committed. */
  resolve(settled: LogPosition, log: RaftLogView): void {
    if (this.pending.size === 0) return;
    const lost: BinlogEntry[] = [];
    for (const [name, entry] of this.pending) {
      if (entry.index > settled.index && entry.term >= settled.term) continue;
      this.pending.delete(name);
      if (!log.containsEntry(entry.index, entry.term)) lost.push(entry);
    }
    this.report(lost, []);
  }

  /** Called when a snapshot that ends at `position` is about to replace the log. */
  onSnapshot(position: LogPosition, log: RaftLogView): void {
    const logMatchesSnapshot = log.containsEntry(position.index, position.term);
    const lost: BinlogEntry[] = [];
    const uncertain: BinlogEntry[] = [];
    for (const [name, entry] of this.pending) {
      if (entry.index > position.index) continue;
      this.pending.delete(name);
      if (entry.index < position.index) uncertain.push(entry);
      else if (entry.term !== position.term) lost.push(entry);
    }
    for (const entry of logMatchesSnapshot ? [] : this.ownEntries(log.uncommitted())) {
      // The snapshot ends with another leader's entry, so this replica's entries from that index on are lost.
      if (entry.index >= position.index) lost.push(entry);
      else uncertain.push(entry);
    }
    this.report(lost, uncertain);
  }

  private ownEntries(entries: readonly BinlogEntry[]): BinlogEntry[] {
    return entries.filter(({ kind, term }) => kind === 'command' && this.ownTerms.includes(term));
  }

  private report(lost: readonly BinlogEntry[], uncertain: readonly BinlogEntry[]): void {
    const bodies = bodiesOf(lost);
    const writes = countCommands(bodies);
    const uncertainWrites = countCommands(bodiesOf(uncertain));
    if (writes === 0 && uncertainWrites === 0) return;
    const keys = new Set(bodies.flatMap((body) => this.keysOfBody(body).map(toKeyName)));
    this.onLost({ writes, keys: keys.size, uncertainWrites });
  }
}

function bodiesOf(entries: readonly BinlogEntry[]): readonly RequestBody[] {
  return entries.flatMap(({ data }) => decodeEntry(data).bodies);
}

/** Counts the commands in these request bodies. A `'step'` body holds one internal command. */
function countCommands(bodies: readonly RequestBody[]): number {
  return bodies.reduce((sum, body) => sum + (body.kind === 'step' ? 1 : body.commands.length), 0);
}
