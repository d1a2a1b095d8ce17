/**
 * What an attempt does outside of its tables' data, such as reporting a script's calls to MONITOR. An attempt, or a part
 * of it, may be rolled back and run again, and only the last run must count.
 */
import type { Journal, Savepoint } from '../../slot/model/txn.js';

/** Beyond this, the entries so far are treated as final, so that a long script takes bounded memory. */
const BYTES_MAX = 16 << 20;
const ENTRY_BYTES = 128;

export class AttemptJournal implements Journal {
  /** It has a gap at each position that is in `undos`. */
  private reports: ((() => void) | undefined)[] = [];
  private readonly undos = new Map<number, () => void>();
  /** The size of the entries up to and including each one. */
  private totalBytes: number[] = [];
  private settled = 0;

  /** A position to roll back to. */
  get position(): number {
    return this.settled + this.reports.length;
  }

  savepoint(): Savepoint {
    const { position } = this;
    return { release: doNothing, rollBack: () => this.rollBack(position) };
  }

  whenFinal(report: () => void, bytes: number): void {
    this.reserve(bytes);
    this.reports.push(report);
  }

  onRollback(undo: () => void, bytes: number): void {
    this.reserve(bytes);
    this.undos.set(this.position, undo);
    this.reports.push(undefined);
  }

  /** The new entry is never treated as final, because it may come from a run that has only guessed what it read. */
  private reserve(bytes: number): void {
    if (this.bytes + ENTRY_BYTES + bytes > BYTES_MAX) this.commit();
    this.totalBytes.push(this.bytes + ENTRY_BYTES + bytes);
  }

  private get bytes(): number {
    return this.totalBytes.at(-1) ?? 0;
  }

  commit(): void {
    const { reports } = this;
    this.settled += reports.length;
    this.reports = [];
    this.undos.clear();
    this.totalBytes = [];
    for (const report of reports) report?.();
  }

  rollBack(position = 0): void {
    while (this.position > position && this.reports.length > 0) {
      this.totalBytes.pop();
      if (this.reports.pop() !== undefined) continue;
      this.undos.get(this.position)!();
      this.undos.delete(this.position);
    }
  }
}

function doNothing(): void {}
