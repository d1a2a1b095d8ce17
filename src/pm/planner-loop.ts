/**
 * Changes that the leading PM makes by itself, in one loop: each planner in its turn names the next change that it wants, which is then committed.
 *
 * The planners, in their order: pm/replicas/rebuild-corrupt.ts (damaged members), pm/replicas/dead-node-replacement.ts (replicas of lost nodes), pm/slots/split-merge-planner.ts (splits and
 * merges under way), pm/replicas/up-replicate.ts (missing copies), pm/slots/auto-split.ts (which slots to split or merge), pm/operations/replica-mover.ts (operators' moves of copies).
 *
 * A planner decides on the state and on what the nodes report, and is asked again inside the commit, on the newest state. So a PM that dies leaves
 * nothing half done: the next one plans from the present state. Each planner gets one change per round, so that none holds up the others.
 *
 * A planner whose invariant breaks is not asked again. The process keeps running: the planner has changed nothing, and where nodes carry the manager,
 * each new leader would plan from the same state and stop in turn.
 */

import type { Env } from '../runtime/env.js';
import { InvariantError } from '../util/assert.js';
import type { Catalog } from './catalog.js';
import type { Change, State } from './model.js';
import type { StaleMetadataGuard } from './stale-metadata-guard.js';

export interface PlannedAction {
  readonly change: Change;
  /** For the log, once the change is committed. */
  readonly successLog?: readonly [text: string, fields: Readonly<Record<string, unknown>>];
}

export interface Planner {
  /** Log message when the planner's change fails. */
  readonly failureMessage: string;
  /** Whether clients or lost copies wait for it: it is then asked at each report of a node, not only once a second. */
  readonly isUrgent: boolean;
  /** The next change; undefined when nothing is to be done now. A PmError says why it can't be done yet. */
  next(state: State): PlannedAction | undefined;
  /** Called while this PM doesn't lead. The planner drops its observations: they would be stale when this PM leads again. */
  reset?(): void;
}

export class PlannerLoop {
  private isBusy = false;
  /** Each planner's last failure. It is logged once, and the change is tried again in each round. */
  private readonly failures = new Map<Planner, string>();
  /** Planners whose invariant broke. */
  private readonly disabled = new Set<Planner>();

  constructor(
    private readonly env: Pick<Env, 'log'>,
    private readonly catalog: Pick<Catalog, 'commit' | 'state'>,
    private readonly metadataGuard: Pick<StaleMetadataGuard, 'hasNodeReports' | 'check'>,
    /** The planners, in the order in which they are asked. */
    private readonly planners: readonly Planner[],
  ) {}

  /** Called once a second. `isLeading`: this PM may change the metadata. */
  tick(isLeading: boolean): void {
    if (isLeading) this.startRound(this.planners);
    else for (const planner of this.planners) planner.reset?.();
  }

  /** Called when a node has reported. */
  onReport(isLeading: boolean): void {
    if (isLeading) this.startRound(this.planners.filter(({ isUrgent }) => isUrgent));
  }

  private startRound(planners: readonly Planner[]): void {
    // Until all nodes have reported, most seem to be down.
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
    await this.metadataGuard.check();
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
