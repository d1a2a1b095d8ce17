/**
 * Cross-checks the clients' writes against the Raft logs, using the unique value in each write.
 *
 * An acknowledged write must be committed and applied by the time its reply reaches the client. No write may
 * be logged twice, because a write is retried only if it is known not to be in the log. A rejected write must never be
 * logged.
 *
 * A transaction logs only its final changes, so its writes count as logged once all the parts of its batch are.
 */
import type { InternalCommand } from '../../../src/slot/model/internal-commands.js';
import type { CommandEntry } from '../../../src/slot/model/log-entry.js';
import type { Outcome } from '../history.js';
import type { Reporter } from './reporter.js';
import { batchOfStep, hasRunWithoutEffect } from './txn-batches.js';

/** Matches the values that `Workload` generates: a session name, a dot or dash, and a number. */
const UNIQUE_VALUE = /^c\d+s\d+[.-]\d+/;

export class Ledger {
  private readonly partCounts = new Map<string, number>();
  private readonly logged = new Set<string>();
  private readonly rejected = new Set<string>();

  constructor(private readonly reporter: Reporter) {}

  /** Called when the first replica applies an entry. */
  applied(entry: CommandEntry): void {
    for (const body of entry.bodies) {
      if (body.kind === 'step') this.stepApplied(body.command);
      else
        for (const argv of body.commands)
          for (const value of uniqueValuesOf(argv.map(latin1))) this.recordLogged(value);
    }
  }

  private stepApplied(command: InternalCommand): void {
    const batch = batchOfStep(command);
    if (batch === undefined) return;
    const count = (this.partCounts.get(batch.txnId) ?? 0) + 1;
    this.partCounts.set(batch.txnId, count);
    if (count !== batch.partCount) return;
    for (const value of new Set(batch.commands.flatMap((words) => [...uniqueValuesOf(words)])))
      this.recordLogged(value);
  }

  /** Called when a client learns the outcome of a command. */
  settled(argv: readonly string[], outcome: Outcome): void {
    if (outcome === 'unknown') return;
    for (const value of uniqueValuesOf(argv)) {
      const logged = this.logged.has(value);
      if (outcome === 'refused') this.rejected.add(value);
      if (outcome === 'refused' && logged) this.reporter.fail(`${value} was rejected, but is in the log`);
      if (outcome === 'done' && !logged && !hasRunWithoutEffect(argv))
        this.reporter.fail(`${value} was acknowledged, but is not in the log`);
    }
  }

  private recordLogged(value: string): void {
    if (this.logged.has(value)) this.reporter.fail(`${value} is in the log twice`);
    if (this.rejected.has(value)) this.reporter.fail(`${value} was rejected, but was logged later`);
    this.logged.add(value);
  }
}

/** Returns the unique values that start any of a command's arguments. */
function uniqueValuesOf(argv: readonly string[]): ReadonlySet<string> {
  const values = new Set<string>();
  for (const argument of argv.slice(1)) {
    const value = UNIQUE_VALUE.exec(argument)?.[0];
    if (value !== undefined) values.add(value);
  }
  return values;
}

function latin1(bytes: Buffer): string {
  return bytes.toString('latin1');
}
