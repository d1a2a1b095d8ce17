/**
 * Loads the undeclared keys of a batch's scripts together. Scripts run one after another, so each would otherwise wait
 * for its own round trips to another node or to the disk. Once one has waited, the rest are *rehearsed*: they run
 * without waiting, and are rolled back. A rehearsed script may write wrong values, but never malformed ones, because the
 * next one reads them.
 */
import { lookupCommand } from '../../commands/core/command-table.js';
import type { Env } from '../../runtime/env.js';
import type { TableCommand } from '../routing/dist-txn.js';
import type { Execution } from './execution.js';
import { Blocked, Refused } from './participant.js';
import type { PendingTxn } from './pending-txn.js';

/** A script may find its next key in the one that it has missed, so one rehearsal is not always enough. */
const REHEARSALS_MAX = 3;
/** The later scripts of a long batch will not run in it anyway. */
const REHEARSAL_MS_MAX = 15;

export class Rehearsal {
  spentMs = 0;
  private remaining: number;
  private seenLoads = 0;

  /** `txns` are the batch's requests that have not finished, starting with the current one. */
  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    private readonly execution: Execution,
    private readonly txns: readonly PendingTxn[],
    isEnabled: boolean,
  ) {
    this.remaining = isEnabled ? REHEARSALS_MAX : 0;
  }

  get isDue(): boolean {
    return this.remaining > 0 && this.execution.loadCount > this.seenLoads;
  }

  /** Starts at this unit of the current request. */
  async run(firstUnit: number): Promise<void> {
    const startMs = this.env.monotonicMs();
    const scripts = () => this.scriptsFrom(firstUnit, startMs + REHEARSAL_MS_MAX);
    this.remaining--;
    try {
      // Rehearsing a single script saves no round trip.
      if (!scripts().drop(1).next().done) await this.execution.rehearse(scripts());
    } catch (error) {
      // The script that needs such a key finds that out for itself.
      if (!(error instanceof Blocked || error instanceof Refused)) throw error;
      this.remaining = 0;
    }
    this.seenLoads = this.execution.loadCount;
    this.spentMs += this.env.monotonicMs() - startMs;
  }

  private *scriptsFrom(firstUnit: number, endMs: number): Generator<readonly [TableCommand, PendingTxn]> {
    for (const [at, txn] of this.txns.entries())
      for (const unit of txn.units.values().drop(at === 0 ? firstUnit : 0))
        for (const command of unit) {
          if (txn.tables !== '' || lookupCommand(command.argv)?.scripts?.kind !== 'call') continue;
          if (this.env.monotonicMs() > endMs) return;
          yield [command, txn];
        }
  }
}
