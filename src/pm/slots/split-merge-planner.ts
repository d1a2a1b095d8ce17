/**
 * The planner that drives the splits and merges of slots (shards) to completion, a few at a time. It handles
 * both those that operators request (`pm/operations/operation.ts`) and automatic ones
 * (`pm/slots/auto-split.ts`). The placement manager's reconciliation loop (`pm/planner-loop.ts`) calls `next`
 * repeatedly and commits the metadata change that it returns.
 *
 * The slots' leaders perform the pending splits (`cuts`) and merges that a table lists. This planner records
 * their completion, which gives all nodes a new topology, and starts further ones until an operator's request
 * is met.
 */

import { splittingOrMergingGroups } from '../../cluster/changing-groups.js';
import type { TableInfo } from '../../cluster/topology.js';
import type { Env } from '../../runtime/env.js';
import { applyChange, type Change, type State } from '../model.js';
import type { NodeRegistry } from '../nodes/registry.js';
import { isRunning, isSplitOrMergeOperation, markEnded, withOperation } from '../operations/operation.js';
import type { PlannedAction, Planner } from '../planner-loop.js';
import type { AutoSplitter } from './auto-split.js';
import {
  addMerges,
  cancelImpossibleMerge,
  chooseMerges,
  colocateMergeReplicas,
  completeFinishedMerges,
} from './merges.js';
import { findSlotWithOtherRange } from './missed-changes.js';
import { remainingSlotChanges } from './split-merge-progress.js';
import { addSplits, chooseSplits, completeFinishedSplits, type LeadersView } from './splits.js';

export class SplitMergePlanner implements Planner {
  readonly failureMessage = 'cannot advance slot splits or merges yet; will retry';
  readonly isUrgent = true;
  /**
   * The last state that was found to have no splits or merges. `next` runs after every node report, and this
   * avoids scanning all tables each time.
   */
  private idleState: State | undefined;

  constructor(
    private readonly env: Pick<Env, 'wallMs'>,
    private readonly nodeRegistry: NodeRegistry,
    private readonly autoSplitter: AutoSplitter,
  ) {}

  next(state: State): PlannedAction | undefined {
    if (state === this.idleState || !hasSplitsOrMerges(state)) {
      this.idleState = state;
      return undefined;
    }
    this.autoSplitter.noteChanges(state);
    const progress = this.advancePending(state);
    const change = progress ? this.withNext(progress, state) : this.advanceOperations(state);
    return change && { change };
  }

  /**
   * Starts the table's next splits or merges in the same commit as `progress`, which saves one topology
   * update to every node.
   */
  private withNext(progress: Change, state: State): Change {
    const next = this.advanceOperations(applyChange(state, state.cluster, progress));
    return next?.putTable !== undefined && next.putTable.tableId === progress.putTable?.tableId
      ? next
      : progress;
  }

  /**
   * Returns the next change for the splits and merges in progress. It records a completed one, cancels an
   * impossible merge, or moves replicas in preparation for a merge.
   */
  private advancePending(state: State): Change | undefined {
    const { nodeRegistry } = this;
    return (
      completeFinishedSplits(state, nodeRegistry) ??
      completeFinishedMerges(state, nodeRegistry) ??
      cancelImpossibleMerge(state, nodeRegistry, this.env.wallMs()) ??
      colocateMergeReplicas(state, nodeRegistry)
    );
  }

  private advanceOperations(state: State): Change | undefined {
    for (const operation of state.operations.filter(isRunning)) {
      if (!isSplitOrMergeOperation(operation)) continue;
      const table = state.tables.find(({ tableId }) => tableId === operation.tableId);
      if (table === undefined || remainingSlotChanges(operation, table) === 0)
        return {
          operations: withOperation(state.operations, markEnded(operation, 'done', this.env.wallMs())),
        };
      const change =
        operation.kind === 'slots'
          ? stepTowardSlotCount(state, table, operation.slots!, this.nodeRegistry)
          : undefined;
      if (change !== undefined && findSlotWithOtherRange(table, this.nodeRegistry) === undefined)
        return change;
    }
    return undefined;
  }
}

function hasSplitsOrMerges({ tables, operations }: State): boolean {
  return (
    tables.some((table) => splittingOrMergingGroups(table).size > 0) ||
    operations.some((operation) => isRunning(operation) && isSplitOrMergeOperation(operation))
  );
}

/**
 * Starts splits if the table has too few slots, or merges if it has too many. Splits and merges never run at
 * the same time.
 */
function stepTowardSlotCount(
  state: State,
  table: TableInfo,
  wanted: number,
  view: LeadersView,
): Change | undefined {
  const { cuts: pendingSplits = [], merges = [] } = table;
  const newSplits = merges.length === 0 ? chooseSplits(table, wanted, view) : [];
  if (newSplits.length > 0) return addSplits(state, table, newSplits);
  const newMerges = pendingSplits.length === 0 ? chooseMerges(table, wanted, view) : [];
  return newMerges.length > 0 ? addMerges(table, newMerges) : undefined;
}
