/**
 * The reconciliation loop of the placement manager (PM), through which the PM leader makes all automatic
 * metadata changes. In each round, every planner proposes its next change, and the loop commits it.
 *
 * The planners run in this order:
 * - `pm/replicas/rebuild-corrupt.ts` replaces corrupt replicas.
 * - `pm/replicas/dead-node-replacement.ts` replaces the replicas of dead nodes.
 * - `pm/slots/split-merge-planner.ts` advances splits and merges that are in progress.
 * - `pm/replicas/up-replicate.ts` adds missing replicas.
 * - `pm/replicas/sole-replica.ts` keeps the only replica of a slot that returns to its node.
 * - `pm/slots/auto-split.ts` chooses slots to split or merge.
 * - `pm/operations/replica-mover.ts` performs the replica moves that operators requested.
 *
 * A planner decides from the metadata and the nodes' reports, and is called again inside the commit with the
 * latest metadata. A PM that crashes therefore leaves nothing partially applied, and the next leader simply
 * plans from the current state. Each planner commits at most one change per round, so that it cannot starve
 * the others.
 *
 * A planner that violates an invariant is disabled, but the process keeps running. The planner has changed
 * nothing, and with the built-in PM each new leader would plan from the same state and crash in turn.
 */

import type { Env } from '../runtime/env.js';
import { InvariantError } from '../util/assert.js';
import type { Catalog } from './catalog.js';
import type { Change, State } from './model.js';
import type { StaleMetadataGuard } from './stale-metadata-guard.js';

export interface PlannedAction {
  readonly change: Change;
  /** The message and fields to log once the change is committed. */
  readonly successLog?: readonly [text: string, fields: Readonly<Record<string, unknown>>];
}

export interface Planner {
  /** The message to log when the planner's change fails. */
  readonly failureMessage: string;
  /**
   * True if clients or lost replicas are waiting for this planner. An urgent planner runs after every node
   * report, not just once per second.
   */
  readonly isUrgent: boolean;
  /**
   * Returns the next change, or undefined if there is nothing to do now. Throws a `PmError` if a change is
   * needed but is not possible yet.
   */
  next(state: State): PlannedAction | undefined;
  /**
   * Called while this PM is not the leader. The planner discards its observations, which would be stale by
   * the time this PM leads again.
   */
  reset?(): void;
}

export class PlannerLoop {
  private isBusy = false;
  /**
   * The last failure of each planner. A failure is logged only once, although the change is retried in every
   * round.
   */
  private readonly failures = new Map<Planner, string>();
  /** Planners that were disabled because they violated an invariant. */
  private readonly disabled = new Set<Planner>();

  constructor(
    private readonly env: Pick<Env, 'log'>,
    private readonly catalog: Pick<Catalog, 'commit' | 'state'>,
    private readonly metadataGuard: Pick<StaleMetadataGuard, 'hasNodeReports'>,
    /** The planners, in the order in which they run. */
    private readonly planners: readonly Planner[],
  ) {}

  /**
   * Runs all planners. Called once per second, or less often in an idle cluster (`pm/scan-schedule.ts`).
   * `isLeading` is true if this PM may change the metadata.
   */
  tick(isLeading: boolean): void {
    if (isLeading) this.startRound(this.planners);
    else for (const planner of this.planners) planner.reset?.();
  }

  /** Runs the urgent planners. Called after each node report. */
  onReport(isLeading: boolean): void {
    if (isLeading) this.startRound(this.planners.filter(({ isUrgent }) => isUrgent));
  }

  private startRound(planners: readonly Planner[]): void {
    // Until all nodes have reported, most of them appear to be down.
    if (this.isBusy || !this.metadataGuard.hasNodeReports) return;
    const pending = planners.filter((planner) => this.hasWork(planner));
    if (pending.length === 0) return;
    this.isBusy = true;
    void this.runRound(pending).finally(() => {
      this.isBusy = false;
    });
  }

  private hasWork(planner: Planner): boolean {
    const { state } = this.catalog;
    try {
      return state !== undefined && !this.disabled.has(planner) && planner.next(state) !== undefined;
    } catch (error) {
      this.handleError(planner, error);
      return false;
    }
  }

  private async runRound(planners: readonly Planner[]): Promise<void> {
    for (const planner of planners)
      await this.commitNext(planner).then(
        () => this.noteFailure(planner, ''),
        (error: unknown) => this.handleError(planner, error),
      );
  }

  private async commitNext(planner: Planner): Promise<void> {
    let action: PlannedAction | undefined;
    await this.catalog.commit((state) => {
      action = planner.next(state);
      return action?.change;
    });
    if (action?.successLog !== undefined) this.env.log.info(...action.successLog);
  }

  private handleError(planner: Planner, error: unknown): void {
    if (!(error instanceof InvariantError)) return this.noteFailure(planner, String(error));
    this.disabled.add(planner);
    this.env.log.error('planner failed and was disabled', {
      waiting: planner.failureMessage,
      why: error.stack,
    });
  }

  private noteFailure(planner: Planner, reason: string): void {
    if (reason !== '' && reason !== this.failures.get(planner))
      this.env.log.warn(planner.failureMessage, { why: reason });
    this.failures.set(planner, reason);
  }
}
