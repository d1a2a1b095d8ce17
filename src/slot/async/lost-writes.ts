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
import type { LogPlace } from '../apply/applier.js';
import { nameOf } from '../model/key-encoding.js';
import { decodeEntry } from '../model/log-entry.js';
import type { Group } from '../model/request-body.js';

export interface LostWriteCount {
  /** Commands, answered or not. */
  readonly writes: number;
  /** Keys that those commands name, each counted once. */
  readonly keys: number;
  /** Commands of unknown fate. */
  readonly doubtfulWrites: number;
}

/** The parts of the log that are used here. */
export interface CutLog {
  uncommitted(): readonly BinlogEntry[];
  holds(index: number, term: number): boolean;
}

export class LostWrites {
  /** Own entries that were cut and are not decided, by `index/term`. */
  private readonly pending = new Map<string, BinlogEntry>();

  constructor(
    private ownTerms: readonly number[],
    private readonly keysOf: (group: Group) => readonly Buffer[],
    private readonly counted: (count: LostWriteCount) => void,
  ) {}

  /** Called when this replica is elected in `term`. Returns its own terms that still matter, to be saved: those that the uncommitted log has. */
  lead(term: number, uncommitted: readonly BinlogEntry[]): readonly number[] {
    const alive = new Set(uncommitted.map((entry) => entry.term));
    this.ownTerms = [...this.ownTerms.filter((own) => alive.has(own) && own !== term), term];
    return this.ownTerms;
  }

  cut(entries: readonly BinlogEntry[]): void {
    for (const entry of this.own(entries)) this.pending.set(`${entry.index}/${entry.term}`, entry);
  }

  /** Decides about entries once everything up to `settled` is committed. */
  decide(settled: LogPlace, log: CutLog): void {
    if (this.pending.size === 0) return;
    const lost: BinlogEntry[] = [];
    for (const [name, entry] of this.pending) {
      if (entry.index > settled.index && entry.term >= settled.term) continue;
      this.pending.delete(name);
      if (!log.holds(entry.index, entry.term)) lost.push(entry);
    }
    this.report(lost, []);
  }

  /** A snapshot at this place is about to replace the log. */
  replaced(place: LogPlace, log: CutLog): void {
    const continues = log.holds(place.index, place.term);
    const lost: BinlogEntry[] = [];
    const doubtful: BinlogEntry[] = [];
    for (const [name, entry] of this.pending) {
      if (entry.index > place.index) continue;
      this.pending.delete(name);
      if (entry.index < place.index) doubtful.push(entry);
      else if (entry.term !== place.term) lost.push(entry);
    }
    for (const entry of continues ? [] : this.own(log.uncommitted())) {
      // The snapshot ends with another leader's entry, so own entries from that index on are lost.
      if (entry.index >= place.index) lost.push(entry);
      else doubtful.push(entry);
    }
    this.report(lost, doubtful);
  }

  private own(entries: readonly BinlogEntry[]): BinlogEntry[] {
    return entries.filter(({ kind, term }) => kind === 'command' && this.ownTerms.includes(term));
  }

  private report(lost: readonly BinlogEntry[], doubtful: readonly BinlogEntry[]): void {
    const groups = groupsOf(lost);
    const writes = commandsIn(groups);
    const doubtfulWrites = commandsIn(groupsOf(doubtful));
    if (writes === 0 && doubtfulWrites === 0) return;
    const keys = new Set(groups.flatMap((group) => this.keysOf(group).map(nameOf)));
    this.counted({ writes, keys: keys.size, doubtfulWrites });
  }
}

function groupsOf(entries: readonly BinlogEntry[]): readonly Group[] {
  return entries.flatMap(({ data }) => decodeEntry(data).groups);
}

function commandsIn(groups: readonly Group[]): number {
  return groups.reduce((sum, group) => sum + (group.kind === 'step' ? 1 : group.commands.length), 0);
}
