/**
 * Executes the move, drain and rebalance operations that operators request (`pm/operations/operation.ts`), a
 * few replicas at a time. It is a planner: the placement manager's reconciliation loop (`pm/planner-loop.ts`)
 * calls `next` repeatedly and commits the metadata change that it returns. A new list of moves is computed
 * when the previous one is exhausted or the set of running operations changes.
 */
import type { Env } from '../../runtime/env.js';
import type { State } from '../model.js';
import type { NodesView } from '../nodes/removal.js';
import type { SlotLoads } from '../nodes/slot-loads.js';
import type { PlannedAction, Planner } from '../planner-loop.js';
import type { Move } from './move-plan.js';
import { isOperationDone, pendingMoves, planOperationMoves, startMoves } from './move-scheduling.js';
import { isRunning, isSplitOrMergeOperation, markEnded, type Operation, withOperation } from './operation.js';

/** The minimum time between two plans, because planning visits every slot. */
const PLAN_INTERVAL_MS = 2000;

export class ReplicaMover implements Planner {
  readonly failureMessage = 'cannot move replicas yet; will retry';
  readonly isUrgent = false;
  /** The moves of the current plan that have not started yet. */
  private planned: readonly Move[] = [];
  /** The ids of the operations for which the current plan was computed. */
  private plannedFor = '';
  private plannedAtMs = 0;

  constructor(
    private readonly env: Pick<Env, 'monotonicMs' | 'wallMs'>,
    private readonly view: NodesView & { readonly loads: Pick<SlotLoads, 'hold' | 'release'> },
  ) {}

  next(state: State): PlannedAction | undefined {
    const running = replicaMoveOperations(state).filter(isRunning);
    if (running.length === 0) return void this.view.loads.release();
    if (running.some(({ kind }) => kind === 'rebalance')) this.view.loads.hold(this.env.monotonicMs());
    this.planned = pendingMoves(this.planned, state, this.view);
    if (this.isPlanDue(running)) {
      const done = running.find((operation) => isOperationDone(operation, state, this.view));
      if (done !== undefined) return this.complete(done, state);
      this.plannedFor = joinIds(running);
      this.plannedAtMs = this.env.monotonicMs();
      this.planned = planOperationMoves(running, state, this.view).moves;
    }
    const change = this.planned.length > 0 ? startMoves(this.planned, state, this.view) : undefined;
    return change && { change };
  }

  private isPlanDue(running: readonly Operation[]): boolean {
    if (joinIds(running) !== this.plannedFor) return true;
    return this.planned.length === 0 && this.env.monotonicMs() - this.plannedAtMs >= PLAN_INTERVAL_MS;
  }

  private complete(operation: Operation, { operations }: State): PlannedAction {
    const { id, kind } = operation;
    return {
      change: { operations: withOperation(operations, markEnded(operation, 'done', this.env.wallMs())) },
      successLog: ['operation completed', { id, kind }],
    };
  }
}

function joinIds(operations: readonly Operation[]): string {
  return operations.map(({ id }) => id).join();
}

function replicaMoveOperations({ operations }: State): readonly Operation[] {
  return operations.filter((operation) => !isSplitOrMergeOperation(operation));
}
