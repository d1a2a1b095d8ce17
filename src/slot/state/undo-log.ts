/**
 * An undo log with nested savepoints. A rollback needs only the oldest value of each target, so the log's size depends
 * on the number of targets, and not on how often they are overwritten.
 */

/** A shorter log is not searched for duplicates, so that a small transaction allocates no set. */
const COMPACTED_RECORDS_MIN = 64;

export class UndoLog<Undo> {
  private records: Undo[] = [];
  /** The number of records before each open savepoint. */
  private readonly starts: number[] = [];
  private recordsMax = COMPACTED_RECORDS_MIN;

  constructor(private readonly targetOf: (record: Undo) => string) {}

  get isOpen(): boolean {
    return this.starts.length > 0;
  }

  /** Returns the savepoint's depth, which identifies it until it ends. Ending it also ends all later ones. */
  open(): number {
    return this.starts.push(this.records.length) - 1;
  }

  /** A savepoint must be open. */
  add(record: Undo): void {
    if (this.records.push(record) > this.recordsMax) this.compact();
  }

  /** Ends a savepoint. Its records now belong to the enclosing one, if there is one. */
  merge(depth: number): void {
    while (this.starts.length > depth) this.starts.pop();
    if (depth > 0) return;
    while (this.records.length > 0) this.records.pop();
    this.recordsMax = COMPACTED_RECORDS_MIN;
  }

  /** Returns the records of an open savepoint, oldest first. */
  recordsSince(depth: number): Undo[] {
    return this.records.slice(this.starts[depth]);
  }

  /** Ends a savepoint, and removes and returns its records, oldest first. */
  close(depth: number): Undo[] {
    const records = this.records.splice(this.starts[depth]!);
    this.merge(depth);
    return records;
  }

  private compact(): void {
    const { records, starts } = this;
    this.records = [];
    starts.forEach((start, depth) => {
      const targets = new Set<string>();
      starts[depth] = this.records.length;
      for (const record of records.slice(start, starts[depth + 1]))
        if (targets.size < targets.add(this.targetOf(record)).size) this.records.push(record);
    });
    this.recordsMax = Math.max(COMPACTED_RECORDS_MIN, 2 * this.records.length);
  }
}
