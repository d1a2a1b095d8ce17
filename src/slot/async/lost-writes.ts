/**
 * Counts the writes that an async group has lost while this replica led it: entries of its own terms that another leader's replaced.
 *
 * An entry that is cut off this log may come back, if a member that has it becomes leader. Its fate is known once an entry is committed at
 * its index, or one of a later term before it, since terms only grow along a log. It is counted then, and only once. After a snapshot its
 * fate may stay unknown, because the entries that the snapshot replaces can't be inspected.
 *
 * An entry's term shows which leader wrote it. This replica's terms are in the binlog (`led`), so that it also counts after a restart, as
 * far as its disk kept the entries. Not counted: entries lost with the page cache or the disk, and those that were cut and still undecided
 * when the process ended.
 */
import type { BinlogEntry } from '../../storage/binlog/binlog.js';
import type { LogPosition } from '../apply/applier.js';
import { toKeyName } from '../model/key-encoding.js';
import { decodeEntry } from '../model/log-entry.js';
import type { RequestBody } from '../model/request-body.js';

export interface LostWriteCount {
  /** Commands, answered or not. */
  readonly writes: number;
  /** Keys that those commands name, each counted once. */
  readonly keys: number;
  /** Commands of unknown fate. */
  readonly uncertainWrites: number;
}

/** The parts of the log that are used here. */
export interface RaftLogView {
  uncommitted(): readonly BinlogEntry[];
  containsEntry(index: number, term: number): boolean;
}

export class LostWrites {
  /** Own entries that were cut and are not decided, by `index/term`. */
  private readonly pending = new Map<string, BinlogEntry>();

  constructor(
    private ownTerms: readonly number[],
    private readonly keysOfBody: (body: RequestBody) => readonly Buffer[],
    private readonly onLost: (count: LostWriteCount) => void,
  ) {}

  /** Called when this replica is elected in `term`. Returns its own terms that still matter, to be saved: those that the uncommitted log has. */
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

  /** Decides about entries once everything up to `settled` is committed. */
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

  /** A snapshot at this place is about to replace the log. */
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
      // The snapshot ends with another leader's entry, so own entries from that index on are lost.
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

function countCommands(bodies: readonly RequestBody[]): number {
  return bodies.reduce((sum, body) => sum + (body.kind === 'step' ? 1 : body.commands.length), 0);
}
