/**
 * Carries out move, drain and rebalance operations (operation.ts), a few copies at a time. It plans again when the last plan is used up, or the
 * running operations change.
 */
import type { Env } from '../../runtime/env.js';
import type { State } from '../model.js';
import type { NodesView } from '../nodes/removal.js';
import type { SlotLoads } from '../nodes/slot-loads.js';
import type { Planner, Step } from '../planner-loop.js';
import type { Move } from './move-plan.js';
import { beginMoves, isDone, movesFor, notBegun } from './move-scheduling.js';
import { ended, isOfSlots, isRunning, type Operation, withOperation } from './operation.js';

/** Shortest time between two plans, as each looks at every slot. */
const PLAN_EVERY_MS = 2000;

export class Mover implements Planner {
  readonly waiting = 'copies are not moved yet';
  readonly isUrgent = false;
  private planned: readonly Move[] = [];
  /** Ids of the operations that the plan is for. */
  private plannedFor = '';
  private plannedAtMs = 0;

  constructor(
    private readonly env: Pick<Env, 'monotonicMs' | 'wallMs'>,
    private readonly view: NodesView & { readonly loads: Pick<SlotLoads, 'hold' | 'release'> },
  ) {}

  next(state: State): Step | undefined {
    const running = movesOf(state).filter(isRunning);
    if (running.length === 0) return void this.view.loads.release();
    if (running.some(({ kind }) => kind === 'rebalance')) this.view.loads.hold(this.env.monotonicMs());
    this.planned = notBegun(this.planned, state, this.view);
    if (this.isPlanDue(running)) {
      const done = running.find((operation) => isDone(operation, state, this.view));
      if (done !== undefined) return this.endOf(done, state);
      this.plannedFor = idsOf(running);
      this.plannedAtMs = this.env.monotonicMs();
      this.planned = movesFor(running, state, this.view).moves;
    }
    const change = this.planned.length > 0 ? beginMoves(this.planned, state, this.view) : undefined;
    return change && { change };
  }

  private isPlanDue(running: readonly Operation[]): boolean {
    if (idsOf(running) !== this.plannedFor) return true;
    return this.planned.length === 0 && this.env.monotonicMs() - this.plannedAtMs >= PLAN_EVERY_MS;
  }

  private endOf(operation: Operation, { operations }: State): Step {
    const { id, kind } = operation;
    return {
      change: { operations: withOperation(operations, ended(operation, 'done', this.env.wallMs())) },
      done: ['operation done', { id, kind }],
    };
  }
}

function idsOf(operations: readonly Operation[]): string {
  return operations.map(({ id }) => id).join();
}

function movesOf({ operations }: State): readonly Operation[] {
  return operations.filter((one) => !isOfSlots(one));
}
