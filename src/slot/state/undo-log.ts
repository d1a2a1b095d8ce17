/**
 * An undo log with nested savepoints. A rollback needs only the oldest value of each target, so the log's size depends
 * on the number of targets, and not on how often they are overwritten.
 */

/** The first records of a savepoint are not checked for duplicates, so that a small command allocates no set. */
const UNCHECKED_RECORDS = 8;

interface OpenSavepoint {
  readonly start: number;
  targets: Set<string> | undefined;
}

export class UndoLog<Undo> {
  private readonly records: Undo[] = [];
  private readonly savepoints: OpenSavepoint[] = [];

  constructor(private readonly targetOf: (record: Undo) => string) {}

  /** Returns the savepoint's depth, which identifies it until it ends. Ending it also ends all later ones. */
  open(): number {
    return this.savepoints.push({ start: this.records.length, targets: undefined }) - 1;
  }

  add(record: Undo): void {
    const savepoint = this.savepoints.at(-1);
    if (savepoint === undefined) return;
    if (this.records.length - savepoint.start >= UNCHECKED_RECORDS) {
      const target = this.targetOf(record);
      savepoint.targets ??= new Set();
      if (savepoint.targets.has(target)) return;
      savepoint.targets.add(target);
    }
    this.records.push(record);
  }

  /**
   * Ends a savepoint, and returns its records, oldest first. The caller either undoes them in reverse order, or adds
   * them again for the enclosing savepoint.
   */
  close(depth: number): Undo[] {
    const { start } = this.savepoints[depth]!;
    while (this.savepoints.length > depth) this.savepoints.pop();
    return this.records.splice(start);
  }
}
